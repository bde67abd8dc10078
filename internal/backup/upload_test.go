package backup

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
)

// A real S3 server cannot be made to acknowledge an upload and then return something else.
func TestUploadIsVerified(t *testing.T) {
	for stored, want := range map[string]error{"backup": nil, "back": errDiffers, "bAckup": errDiffers} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPut {
				http.ServeContent(w, r, "", time.Time{}, strings.NewReader(stored))
			}
		}))

		config := "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=example-secret\nAWS_ENDPOINT_URL=" + server.URL
		storage := Storage{
			S3Config:    writeFile(t, filepath.Join(t.TempDir(), "s3.env"), config),
			Environment: map[string]string{},
		}
		b := must.Value(storage.Bucket("s3://backups"))(t)

		content := io.NewSectionReader(strings.NewReader("backup"), 0, int64(len("backup")))
		if _, err := store(t.Context(), b, "a.kwb", content, true); !errors.Is(err, want) {
			t.Errorf("the bucket has stored %q: %v", stored, err)
		}
		server.Close()
	}
}
