//go:build long

package trail

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"sync"
	"testing"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// TestBrieflyFullDisk checks that the doctor names a full disk that has room again by the time of
// the next health check. That happens whenever packing frees a journal file.
func TestBrieflyFullDisk(t *testing.T) {
	for name, operation := range map[string]string{
		"key-stores":   "TrentService.DescribeCustomKeyStores",
		"installation": "Keyward.CheckInstallation",
	} {
		t.Run(name, func(t *testing.T) {
			disk := t.TempDir()
			disktest.Mount(t, disk, 64<<20)
			i := keywardtest.Start(t, keywardtest.Options{
				Args: []string{"--empty"},
				Data: filepath.Join(disk, "data"),
			})
			t.Cleanup(i.Stop) // before the file system is unmounted

			forward := httputil.NewSingleHostReverseProxy(must.Get(url.Parse(i.Endpoint)))
			forward.Transport = &fillingTransport{t: t, disk: disk, operation: operation}
			proxy := httptest.NewServer(forward)
			defer proxy.Close()

			out := i.Shell(t.TempDir(), "export AWS_ENDPOINT_URL="+proxy.URL+"\n"+
				"unset KEYWARD_DATA\n"+
				"fails keyward doctor 2>&1", "")
			keywardtest.WantTexts(t, keywardtest.Unwrap(out), "A disk is full", "admin trail remove")
		})
	}
}

// fillingTransport sends one request at a time. The disk is full only during the calls of one
// read-only operation, and all of those fail.
type fillingTransport struct {
	t         *testing.T
	disk      string
	operation string

	mu sync.Mutex
}

func (f *fillingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if r.Header.Get("X-Amz-Target") != f.operation {
		return http.DefaultTransport.RoundTrip(r)
	}

	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}

	release := disktest.Fill(f.t, f.disk)
	defer release()

	for range 1000 { // an existing journal file may have room for some events
		attempt := r.Clone(r.Context())
		attempt.Body = io.NopCloser(bytes.NewReader(body))

		response, err := http.DefaultTransport.RoundTrip(attempt)
		if err != nil || response.StatusCode != http.StatusOK {
			return response, err
		}
		if err := response.Body.Close(); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("calls still succeed on a full disk")
}
