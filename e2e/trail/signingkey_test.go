//go:build long

package trail

import (
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"

	"keyward/internal/keywardtest"
)

// TestReplacedTrailKey lets AWS's tool verify digests of two keys, and a later one that a copy from before has signed.
func TestReplacedTrailKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "data"), Args: []string{"--empty"}})
	i.Shell(dir, "keyward admin list-accounts", "")
	i.Stop()
	i.Shell(dir, "cp -a data copy", "")
	i.Up()
	if out := i.Shell(dir, "fails keyward admin replace-secrets 2>&1", ""); !strings.Contains(out, "Nothing was replaced: the root key was never rotated") {
		t.Errorf("without a rotation: %s", out)
	}
	if out := i.Shell(dir, "keyward admin replace-secrets --without-rotation 2>&1", ""); !strings.Contains(out, "The root key was not rotated first") {
		t.Errorf("with the flag: %s", out)
	}
	validate := func(files *keywardtest.Installation, start time.Time) string {
		server := httptest.NewServer(&objectStore{objects: map[string]storedObject{}})
		defer server.Close()
		s3 := "export AWS_ENDPOINT_URL_S3=" + server.URL + "\n"
		files.Shell(dir, s3+"keyward admin list-accounts; keyward admin trail deliver; keyward admin trail upload", "")
		return i.Shell(dir, s3+"aws cloudtrail validate-logs --trail-arn arn:aws:cloudtrail:us-east-1:111122223333:trail/keyward "+
			"--start-time "+start.UTC().Format(time.RFC3339)+" 2>&1 || true", "")
	}
	if out := validate(i, time.Now().Add(-time.Hour)); !strings.Contains(out, "2/2 digest files valid") {
		t.Errorf("both keys: %s", out)
	}
	i.Shell(dir, "keyward admin trail keys >keys; keyward admin trail verify; keyward admin trail verify --keys keys", "")

	var later time.Time
	i.Await("the old key's end", func() bool {
		later = time.Now().Truncate(time.Second)
		out, err := cloudtrail.NewFromConfig(i.Config()).ListPublicKeys(t.Context(), &cloudtrail.ListPublicKeysInput{StartTime: &later})
		return err == nil && len(out.PublicKeyList) == 1
	})
	thief := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "copy")})
	if out := validate(thief, later); !strings.Contains(out, "INVALID: public key not found") {
		t.Errorf("a later digest of the old key: %s", out)
	}
	if out := i.Shell(dir, "fails keyward admin trail verify --trail copy/trail", ""); !strings.Contains(out, "forged: signed with the key") {
		t.Errorf("a later digest of the old key: %s", out)
	}
}
