//go:build long

package doctor

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

const page = "../../docs/troubleshooting/doctor.md"

// TestPage types the commands of docs/troubleshooting/doctor.md into a terminal.
func TestPage(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	r := typist.NewReader(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}))
	r.Excerpts = true
	r.Follow(t, page, "doctor")
}

// documentedPermissions examines the key store with only the permissions that the page lists.
func documentedPermissions(t *testing.T, i *keywardtest.Installation) {
	policy := keywardtest.Blocks(t, page, "permissions", "json")[0].Text
	_, variables := user(t, i, "examiner", policy)
	k, status := examine(t, i, variables...)
	if status != 0 {
		t.Errorf("status %d, %v, %+v", status, ids(k), k.Unknown)
	}
	for _, u := range k.Unknown {
		if u.Link != "keys" {
			t.Errorf("%+v", u)
		}
	}
}
