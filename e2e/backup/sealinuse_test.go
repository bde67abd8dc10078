//go:build long

package backup

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestRemoveSealInUse(t *testing.T) {
	t.Parallel()

	check := func(t *testing.T, i *keywardtest.Installation, place, startup string) {
		dir := t.TempDir()
		add := "keyward admin seal add " + place + " --seal-key "
		remove := "keyward admin seal remove " + place + " --seal-key second "
		restart := func() {
			i.Shell(dir, add+"second --new-seal-key "+startup, "")
			i.Stop()
			i.Up()
		}
		i.Shell(dir, add+startup+" --new-seal-key second; "+add+"second --new-seal-key third", "")

		interact(t, i, dir, "fails "+remove+"1", "[y/N]", "no")
		interact(t, i, dir, remove+"1", "[y/N]", "yes")
		interact(t, i, dir, remove+"3") // unused

		restart()
		interact(t, i, dir, remove+"4 --yes")
		restart()
		i.Shell(dir, "fails "+remove+"5; "+remove+"5 --yes", "")
		restart()
	}

	t.Run("single host", func(t *testing.T) {
		i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
		check(t, i, "", `"$KEYWARD_DATA/seal.key"`)
	})
	t.Run("node", func(t *testing.T) {
		nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})
		check(t, nodes[0], `--database "$DATABASE"`, `"$SEAL_KEY"`)
	})
}
