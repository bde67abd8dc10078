package backup

import (
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest/must"
)

func wantRequest(t *testing.T, r Restoration, request string, want bool) {
	t.Helper()

	r.Request = request
	if got, err := FindRequest(t.Context(), r); got != want || err != nil {
		t.Errorf("finding the request %q: got %t and %v, want %t", request, got, err, want)
	}
}

// TestFindRequestAfterMigration restores a file with a passphrase that later backups do not have.
func TestFindRequestAfterMigration(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	passphrase := writeFile(t, filepath.Join(t.TempDir(), "passphrase"), "correct horse battery staple")

	request := original.request()
	request.PassphraseFile = passphrase
	file := must.Value(Write(t.Context(), request))(t).Path

	target := newSite(t)
	r := target.restoration(file)
	r.PassphraseFile = passphrase
	r.Request = "one"
	must.Value(Restore(t.Context(), r))(t)

	request = target.startRestored(r).request()
	request.RestoreRequest = "two" // the request of the restore takes precedence
	must.Value(Write(t.Context(), request))(t)

	r.File = target.to
	wantRequest(t, r, "one", true)
	wantRequest(t, r, "two", false)

	r.File = original.to
	wantRequest(t, r, "one", false)
}

func TestFindRequestAfterLosingTheSeal(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	passphrase := writeFile(t, filepath.Join(t.TempDir(), "passphrase"), "correct horse battery staple")

	r := original.restoration(original.backUp())
	r.Request = "one"
	must.Value(Restore(t.Context(), r))(t)

	request := original.startRestored(r).request()
	request.PassphraseFile = passphrase
	must.Value(Write(t.Context(), request))(t)

	search := newSite(t).restoration(original.to)
	search.PassphraseFile = passphrase
	wantRequest(t, search, "one", true)
}

// TestBackupAdoptsRequest restores without a request, as 0.9.0 did.
func TestBackupAdoptsRequest(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	search := original.restoration(original.to)

	request := original.request()
	request.RestoreRequest = "one"
	file := must.Value(Write(t.Context(), request))(t).Path
	wantRequest(t, search, "one", false) // nothing has been restored yet

	r := original.restoration(file)
	must.Value(Restore(t.Context(), r))(t)
	restored := original.startRestored(r)

	request = restored.request()
	request.RestoreRequest = "one"
	must.Value(Write(t.Context(), request))(t)
	wantRequest(t, search, "one", true)

	restored.backUp() // from a pod without the request
	wantRequest(t, search, "one", true)
}
