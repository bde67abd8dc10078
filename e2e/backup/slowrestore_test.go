//go:build long

package backup

import (
	"testing"

	"keyward/internal/keywardtest"
)

// TestSlowRestoreOffersToSkipEvents pads a full backup to 100 GB. The padding takes no space, but
// corrupts the events, so a restore succeeds only without them.
func TestSlowRestoreOffersToSkipEvents(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})

	const restore = "keyward admin restore all --passphrase-file paper --data "
	i.Shell(dir, directoryPrelude+`backup >name`, "")
	interact(t, i, dir, restore+"quick") // asks nothing

	i.Shell(dir, `truncate -s 100G "$(cat name)"`, "")
	keywardtest.WantTexts(t, i.Shell(dir, "fails "+restore+"script 2>&1", ""), "takes about 3 hours")

	interact(t, i, dir, "fails "+restore+"declined", "without the audit events?", "n")
	interact(t, i, dir, restore+"accepted", "without the audit events?", "y")
}
