//go:build long

package backup

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
	"keyward/internal/operator"
)

// deny puts a proxy before the server, which answers some requests with an error.
func (d *destination) deny(server *s3test.Server, code string, matches func(*http.Request) bool) {
	forward := httputil.NewSingleHostReverseProxy(must.Get(url.Parse(server.Endpoint)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if matches(r) {
			w.WriteHeader(http.StatusForbidden)
			_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			return
		}

		r.Header.Set("Accept-Encoding", "identity,rewritten") // the server verifies the signature
		forward.ServeHTTP(w, r)
	}))
	d.t.Cleanup(proxy.Close)

	d.storage.S3Config = d.dir + "/proxy.env"
	d.sh("umask 077; { cat " + server.ConfigFile + "; echo AWS_ENDPOINT_URL=" + proxy.URL + "; } >proxy.env")
}

func isAboutVersions(r *http.Request) bool { return strings.Contains(r.URL.RawQuery, "version") }

// locate returns the exit status of "admin locate-key", and the files that have the key.
func (d *destination) locate(key string) (status int, files []string) {
	d.t.Helper()
	var result struct {
		Status int
		Places []operator.KeyPlace
	}
	out := d.sh("status=0; keyward admin locate-key --json " + key + " --s3-config " + d.storage.S3Config +
		` >report || status=$?; jq ".status = $status" report`)
	must.Do(d.t, json.Unmarshal([]byte(out), &result))

	for _, p := range result.Places {
		if p.Kind == operator.PlaceBackupFile && p.Finding == operator.Has {
			file, _, _ := strings.Cut(p.ID, "?")
			files = append(files, file)
		}
	}
	slices.Sort(files)
	return result.Status, files
}

func TestObjectVersions(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	d := newDestination(startExposure(t, "--empty"), server)
	key := *apitest.CreateKey(t, d.Installation)
	const label = `{ keyward doctor --production --json || true; } |
		jq -r '.. | objects | select(.name == "versions" and .optional).label'`

	written := []string{d.sh(d.backupCommand())}
	d.sh(`keyward admin restore --check --json --as-of "$(date -Ins)" ` + d.to + d.flags() +
		" | jq -e .leftBehind.hidden.unknown")

	d.deny(server, "AccessDenied", isAboutVersions)
	if status, _ := d.locate(key); status != 0 || d.sh(label) != "remark" {
		t.Errorf("without versioning, locate-key exits with %d, and the doctor has %q", status, d.sh(label))
	}

	server.EnableVersioning()
	for range 3 {
		written = append(written, d.sh(d.backupCommand()))
	}
	if status, _ := d.locate(key); status != 75 || d.sh(label) != "unchecked" {
		t.Errorf("with hidden versions, locate-key exits with %d, and the doctor has %q", status, d.sh(label))
	}

	const nothingHidden = ` | jq -e '.leftBehind.hidden | .lost == [] and .unknown == null'`
	d.sh("keyward admin restore --check --json " + d.to + d.flags() + nothingHidden)
	if status := d.check(d.to + ` --as-of "$(date -Iseconds)"`).Status; status != 1 {
		t.Errorf("--as-of exits with %d although it cannot list versions", status)
	}

	d.storage.S3Config = server.ReadOnlyConfigFile
	d.sh("keyward admin restore --check --json " + d.to + d.flags() + nothingHidden)
	if status, files := d.locate(key); status != 0 || !slices.Equal(files, written) {
		t.Errorf("locate-key exits with %d and finds %v, want %v", status, files, written)
	}

	for _, args := range []string{
		d.to + " --as-of=", d.to + " --as-of 2999-01-01T00:00Z", ". --as-of 2026-01-01T00:00Z",
	} {
		d.sh("status=0; keyward admin restore --check " + args + d.flags() + " || status=$?; test $status = 2")
	}
}

func TestArchivedBackups(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	d := newDestination(startExposure(t, "--empty"), server)
	wantStatus := func(want int, archived ...string) {
		t.Helper()
		d.deny(server, "InvalidObjectState", func(r *http.Request) bool {
			return r.Method == http.MethodGet && slices.Contains(archived, d.to+"/"+path.Base(r.URL.Path))
		})
		if got := d.check(d.to); got.Status != want {
			t.Errorf("with %v archived: %+v, want status %d", archived, got, want)
		}
		d.storage.S3Config = server.ConfigFile
	}

	named := d.sh("keyward admin backup --to " + d.to + "/before-upgrade.kwb" + d.flags())
	older := d.sh(d.backupCommand())
	newer := d.sh(d.backupCommand())
	wantStatus(0, named, older)
	wantStatus(1, newer)

	d.Installation = d.restore(d.to)
	restored := d.sh(d.backupCommand())
	wantStatus(0, named, older, newer)

	d.Installation = startExposure(t, "--empty").Installation // it has none of their keys
	d.sh(d.backupCommand() + "; " + d.backupCommand())
	wantStatus(1, named, older, newer, restored)
}

func TestLocateKeyNoticesFailedList(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	server.EnableVersioning()
	d := newDestination(startExposure(t, "--empty"), server)
	key := *apitest.CreateKey(t, d.Installation)
	d.sh(d.backupCommand())

	// The bucket stops listing anything once the search has found the current files.
	var failing atomic.Bool
	d.deny(server, "AccessDenied", func(r *http.Request) bool {
		failing.CompareAndSwap(false, isAboutVersions(r))
		return failing.Load() && r.URL.RawQuery != ""
	})
	if status, files := d.locate(key); status != 75 || len(files) == 0 {
		t.Errorf("without a list of versions, locate-key exits with %d and finds %v", status, files)
	}
}
