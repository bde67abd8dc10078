package drill_test

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/command/drill"
)

func TestFindByErrorCode(t *testing.T) {
	for _, code := range types.ConnectionErrorCodeType("").Values() {
		s, err := drill.Find(string(code))

		if external := strings.HasPrefix(string(code), "XKS_"); external != (err != nil) {
			t.Errorf("%s: got the error %v", code, err)
		} else if !external && (s.Code != code || s.Name == "locked-with-quorum") {
			t.Errorf("%s starts the scenario %s", code, s.Name)
		}
	}

	if s, err := drill.Find(""); err == nil {
		t.Errorf("an empty name starts the scenario %s", s.Name)
	}
}
