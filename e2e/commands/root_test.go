//go:build long

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

const (
	giveToUser  = "chown -hR 54321:54321 "
	asUser      = "setpriv --reuid 54321 --regid 54321 --clear-groups "
	noRootFiles = `find data/ ! -uid 54321 | fails grep .`
)

// userInstallation returns another user's stopped installation, in dir/data.
func userInstallation(t *testing.T, args ...string) (i *keywardtest.Installation, dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}

	dir = t.TempDir()
	i = keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "data"), Args: args})
	i.Stop()

	i.Shell(dir, `chmod 755 . ..; mkdir -m 700 private; install "$(type -p keyward)" .; `+giveToUser+"data", "")
	i.Binary = filepath.Join(dir, "keyward")
	return i, dir
}

func TestRootStartsAUsersInstallation(t *testing.T) {
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	i, dir := userInstallation(t)

	// crash starts a server with its HSMs, prints its capabilities, and kills it.
	const crash = `unset "${!AWS_@}"
		crash() {
			coproc { exec "$@"; }
			pid=$!; trap "kill $pid" EXIT
			read -r ready <&"${COPROC[0]}"
			keyward admin ready --data data --hsms --wait 1m >&2
			sed -n 's/^CapPrm:\s*0\{13\}//p' /proc/$pid/status
			kill -9 $(cat /proc/$pid/task/*/children) $pid || true
			trap - EXIT; wait
		}
		`
	for _, c := range []struct{ script, capabilities string }{
		{"crash keyward up", "000"},
		{"exec 7< <(echo 'listen: 127.0.0.1:443'); crash keyward up --config /dev/fd/7; grep -q :443 data/env", "400"},
		{"cp data/seal.key private; crash keyward up --seal-key private/seal.key", "004"},
		{"chmod 700 .; crash keyward up", "004"},
		{"crash setpriv --bounding-set -dac_read_search keyward up", "002"}, // as in Docker
		{"chmod 755 .; crash " + asUser + "keyward up", "000"},
	} {
		got := strings.TrimSpace(i.Shell(dir, crash+c.script+"\n"+noRootFiles, ""))
		if got != c.capabilities {
			t.Errorf("%s: capabilities %s, want %s", c.script, got, c.capabilities)
		}
	}

	i.Shell(dir, asUser+`ln -sf ../private/seal.key data/seal.key
		timeout 60 keyward up || status=$?; test "$status" = 1`, "")
}

func TestRootStartsAUsersNode(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	dir := t.TempDir() // closed to the user, like the seal
	options := keywardtest.Options{Machines: filepath.Join(dir, "data")}
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, options)[0]
	node.Stop()

	node.Shell(dir, giveToUser+"data", "")
	node.Up()
	node.Kill()
	node.Shell(dir, noRootFiles, "")
}

func TestRootCommandsInAUsersDirectory(t *testing.T) {
	i, dir := userInstallation(t, "--dev")
	i.Up()
	i.AwaitHSMs()

	file := must.Value(filepath.Glob(filepath.Join(i.Data, "cloudhsm-cli", "*.json")))(t)[0]
	cluster := " --cluster-id " + strings.TrimSuffix(filepath.Base(file), ".json")
	configure := "keyward cloudhsm-cli configure --label payments" + cluster
	const follow = "keyward admin trail follow --once --start oldest --position data/position --output data/out"

	for _, script := range []string{
		configure,
		follow,
		"keyward cloudhsm-cli configure-cli --disable-key-availability-check",
		"keyward admin create-account --account 222233334444",
		"keyward pkcs11 --log-file data/pkcs11.log",
		"keyward drill start one-hsm --load; keyward drill stop --json private/result; test -s private/result",
		"keyward admin create-key-store Second --to data/key-stores/Second",

		// Earlier releases have left files that belong to root.
		"chown -R 0:0 data/cloudhsm-cli; keyward cloudhsm-cli user list" + cluster + "; " + configure,
		"chown 0:0 data/position* data/out; " + follow,
		"chown -R 0:0 data/drill; fails keyward drill hint",

		"chmod 700 .; " + configure + "; " + follow + "; chmod 755 .",
	} {
		i.Shell(dir, script+"\n"+noRootFiles, "")
	}

	// Each file moves to root's directory, and a link takes its place.
	for name, command := range map[string]string{
		"cloudhsm-cli":  configure,
		"out":           follow,
		"position.lock": follow,
		"drill":         "keyward drill start one-hsm",
		"env":           "keyward admin list-accounts --data data",
	} {
		i.Shell(dir, fmt.Sprintf(`cp -r data/%[1]s private; mv data/%[1]s saved
			%[3]s ln -s "$PWD/private/%[1]s" data
			fails %[2]s
			diff -r saved private/%[1]s; rm data/%[1]s; mv saved data/%[1]s`, name, command, asUser), "")
	}

	// A link to the user's own files works, and root keeps its files elsewhere.
	i.Shell(dir, "mv data/cloudhsm-cli .; "+asUser+"ln -s ../cloudhsm-cli data; "+configure+`
		rm data/cloudhsm-cli; install -d -o 54321 home
		keyward admin create-account --account 333344445555 --env-file home/env; test -O home/env
		keyward admin transfer-admin alice --to data/alice.env
		`+noRootFiles, "")
}
