package apitest

import (
	"errors"
	"strings"
	"testing"

	"github.com/aws/smithy-go"
)

// ErrorCode returns the error code, or "" if err is nil.
func ErrorCode(t *testing.T, err error) string {
	t.Helper()
	if err == nil {
		return ""
	}
	refused, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		t.Fatal(err)
	}
	return refused.ErrorCode()
}

// UnlessCode returns err, or nil if its text contains code.
func UnlessCode(err error, code string) error {
	if err != nil && strings.Contains(err.Error(), code) {
		return nil
	}
	return err
}
