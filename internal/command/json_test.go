package command

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
)

// withoutJSON has the commands that neither list nor check something, and those whose output is JSON without a flag.
var withoutJSON = []string{
	"admin seed-schema", "admin trail follow", "admin trail keys", // always JSON
	"cloudhsm-cli", "key-store exec", // JSON as in AWS's tool

	"dev", "setup", "demo", "console", "login", "logout", "attest", "load", "completion", "help", "version", "pkcs11 serve",
	"admin open-session", "clock advance", "clock confirm", "drill start", "drill hint",
	"key-store connect", "key-store reset-password", "key-store delete-orphans", "key-store move", "key-store sign",
	"wait key-store", "wait cluster", "wait hsm", "wait hsms", "wait backup",
	"xks-proxy init", "xks-proxy create-key", "xks-proxy accept-key", "xks-proxy disable", "xks-proxy enable",
	"xks-proxy credential add", "xks-proxy credential remove",
	"admin create-key-store", "admin remove-hsm-host", "admin accept-loss", "admin accept-external-key", "admin restore-keys",
	"admin records accept", "admin records remove", "admin records restore", "admin create-account", "admin recover", "admin transfer-admin",
	"admin sign-in add", "admin sign-in remove", "admin sign-in revoke", "admin sign-in unblock", "admin env",
	"admin backup", "admin restore-root-key", "admin reopen", "admin mark-as-test", "admin mute-backup-warnings",
	"admin reopen-account", "admin seal add", "admin seal remove", "admin seal renew", "admin rotate-root-key", "admin replace-secrets",
	"admin trail deliver", "admin trail repair", "admin trail remove", "admin trail upload",
}

func TestListsAndChecksHaveJSON(t *testing.T) {
	for _, command := range NewParser(cli.Env{}).Model.Leaves(true) {
		if (cli.FlagNamed(command.Flags, "json") != nil) == slices.Contains(withoutJSON, cli.CommandPath(command)) {
			t.Errorf("%s must either embed jsonFlag or be in withoutJSON", cli.CommandPath(command))
		}
	}
}

// TestJSON runs the commands that need no installation. TestJSONOfCommands in e2e/commands has others.
func TestJSON(t *testing.T) {
	commandtest.WriteConfig(t, "keys: []\n")
	t.Setenv("AWS_ENDPOINT_URL", "")
	for line, want := range map[string]string{
		"drill list":                   `"runbook": "docs/troubleshooting/`,
		"admin seed k.yaml --check":    `"valid": true`,
		"admin seed none.yaml --check": `"error": "reading the seed file`,
		"admin ready --data none":      `"ready": false`,
		"device check none":            `"checks": []`,
	} {
		_, wantStderr, wantStatus := keyward(t, line)
		stdout, stderr, status := keyward(t, line+" --json")
		if json.Unmarshal([]byte(stdout), new(cli.Object)) != nil || !strings.Contains(stdout, want) || stderr != wantStderr || status != wantStatus {
			t.Errorf("%s --json gives status %d and %s%s", line, status, stdout, stderr)
		}
	}
	if _, stderr, status := keyward(t, "admin restore a --json"); status != 2 || !strings.Contains(stderr, "--json requires --check") {
		t.Errorf("status %d and %s", status, stderr)
	}
}
