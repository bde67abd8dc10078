//go:build long

package endings

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

func TestMaterialWarningsFitTheLifetime(t *testing.T) {
	t.Parallel()
	material := &thing{kind: "imported-material"}
	s := &single{life: &life{t: t, dir: t.TempDir(), born: time.Now(), all: []*thing{material}}}
	s.i = keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})

	importUntil := func(key *string, age time.Duration) {
		s.importedKey = key
		material.ends = []time.Duration{age}
		s.importMaterial()
	}
	want := func(status, state string) {
		t.Helper()
		out := s.i.Shell(s.dir, `keyward clock confirm
			keyward doctor && echo status 0 || echo status $?
			curl -fsS "$AWS_ENDPOINT_URL/metrics" | grep ^keyward_ending`, "")
		keywardtest.WantTexts(t, out, status, `,kind="imported-material",state="`+state+`"}`)
	}

	weekly := s.createKey(kms.CreateKeyInput{Origin: types.OriginTypeExternal})
	importUntil(weekly, week)
	want("status 0", "later")

	s.restartAt(6 * day)
	want("status 3", "due")

	t.Log("key material that expires sooner, but is not due, does not hide the warning")
	hourly := s.createKey(kms.CreateKeyInput{Origin: types.OriginTypeExternal})
	importUntil(hourly, 6*day+time.Hour)
	want("status 3", "due")

	t.Log("the lifetime begins at the last import, not at the creation of the key")
	importUntil(weekly, week)
	want("status 0", "later")
}
