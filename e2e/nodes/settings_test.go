//go:build long

package nodes

import (
	"bytes"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestSettingsOfTheDatabase removes the synchronous standby of databases that a node and `keyward up` use, as Patroni does when the standby is
// lost.
func TestSettingsOfTheDatabase(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t)
	url := database.Database(t, "")
	database.Standby(t)
	users := append(keywardtest.Nodes(t, url, 1, keywardtest.Options{}),
		keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--database", database.Database(t, "")}}))
	const lost, found = "the database has no synchronous standby", "synchronous_standby_names is safe again"
	for _, user := range users {
		if strings.Contains(user.Log(), lost) {
			t.Error("keyward misses a standby that is there")
		}
	}
	for _, step := range []struct{ names, log string }{{"", lost}, {"*", found}} {
		database.Execute(t, "ALTER SYSTEM SET synchronous_standby_names = '"+step.names+"'")
		database.Execute(t, "SELECT pg_reload_conf()")
		for _, user := range users {
			user.Await("keyward to notice", func() bool { return strings.Count(user.Log(), step.log) == 1 })
		}
	}
}

// TestUnreadableSettings starts a node while the database does not answer when it is asked for its settings.
func TestUnreadableSettings(t *testing.T) {
	t.Parallel()
	proxy := postgrestest.NewProxy(t, postgrestest.Database(t, ""), func(sent []byte) ([]byte, postgrestest.Fate) {
		if bytes.Contains(sent, []byte("synchronous_standby_names")) {
			return sent, postgrestest.Lose
		}
		return sent, postgrestest.Deliver
	})
	keywardtest.Nodes(t, proxy.URL, 1, keywardtest.Options{})
}
