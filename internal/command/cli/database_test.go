package cli_test

import (
	"strings"
	"testing"

	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
)

var keyward = commandtest.Runner(command.Run)

func TestEveryDatabaseCanComeFromEnv(t *testing.T) {
	for _, command := range command.NewParser(cli.Env{}).Model.Leaves(false) {
		if (cli.FlagNamed(command.Flags, "database") == nil) != (cli.FlagNamed(command.Flags, "database-from-env") == nil) {
			t.Errorf("%s needs both --database and --database-from-env: embed databaseFromEnv", cli.CommandPath(command))
		}
	}
}

func TestDatabaseFromEnv(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	url := "postgres:///keyward?host=" + dir + "/no-server"
	t.Setenv("KEYWARD_SEAL_PASSPHRASE", "a passphrase that is long enough")
	for _, c := range []struct {
		variable, line, want string
		status               int
	}{
		{url, "admin seal list", "no-server", 1},
		{url, "admin trail keys", "no-server", 1},
		{url, "admin seal list --data a", "specify only one of them", 2},
		{url, "admin restore a --database b", "specify only one of them", 2},
		{"", "admin reopen", "needs KEYWARD_DATABASE", 1},
		{"", "admin restore a", "needs KEYWARD_DATABASE", 1},
		{"", "serve", "needs KEYWARD_DATABASE", 1},
	} {
		t.Setenv("KEYWARD_DATABASE", c.variable)
		if _, stderr, status := keyward(t, c.line+" --database-from-env"); status != c.status || !strings.Contains(stderr, c.want) {
			t.Errorf("%s gives status %d and %s", c.line, status, stderr)
		}
	}
}
