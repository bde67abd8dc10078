package target

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"keyward/internal/base/runas"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/keywardtest/must"
	"keyward/internal/systemd"
)

// newShell returns an empty shell on a host whose service runs as the current user.
func newShell(t *testing.T) (Env, findService) {
	t.Chdir(t.TempDir())
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "KEYWARD_") {
			t.Setenv(name, "")
			must.Do(t, os.Unsetenv(name))
		}
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)

	flags := daemon.SchemaOf(NewParser(cli.Env{}))("up")
	args := []string{"--data=/service", "--seal-key=/service.key"}
	service := &systemd.Service{
		Unit:    &systemd.Unit{Name: systemd.SingleHost, Settings: flags.Load(args, nil, nil)},
		Backup:  &systemd.Unit{},
		Account: runas.Account{UID: os.Geteuid()},
	}
	find := func(context.Context, string) (*systemd.Service, error) { return service, nil }
	return Env{Env: cli.Env{Getenv: os.Getenv, Stderr: io.Discard}, Target: shellTarget{}}, find
}

// neverOnService has the reasons why commands for operators do not select the service.
var neverOnService = map[string]string{
	"admin env":         "it only reads the specified file",
	"admin restore":     "its target must never be guessed; setup --restore restores the service",
	"admin seed-schema": "it needs no installation",
	"key-store sign":    "it needs no installation",
}

// TestEveryAdminCommandFindsTheService walks the command tree. TestCommandsFindTheService in
// e2e/install runs commands against a real service.
func TestEveryAdminCommandFindsTheService(t *testing.T) {
	env, find := newShell(t)
	parser := NewParser(env.Env)

	for _, leaf := range parser.Model.Leaves(false) {
		words := strings.Fields(cli.CommandPath(leaf))
		line := CommandLine{must.Get(kong.Trace(parser, words))}
		target := must.Get(chooseService(t.Context(), line, env, find))

		operates := slices.Contains([]string{"admin", "doctor", "console", "clock", "key-store"}, words[0])
		if want := operates && neverOnService[cli.CommandPath(leaf)] == ""; (target != nil) != want {
			t.Errorf("%s finds the service: %v; see neverOnService", cli.CommandPath(leaf), !want)
		}
		if target == nil {
			continue
		}

		// trail follow stays root for its output files, and opens the data only with --as-owner.
		asOwner := cli.FlagNamed(leaf.Flags, "as-owner")
		if asOwner != nil {
			asOwner.Target.SetBool(true)
		}

		target.chooseCredentials(t.Context(), line, env)
		must.Do(t, target.supplyFlags(line))
		if data := cli.FlagNamed(leaf.Flags, "data"); data == nil || data.Target.String() != "/service" {
			t.Errorf("%s does not use the service's data directory", cli.CommandPath(leaf))
		}
		if seal := cli.FlagNamed(leaf.Flags, "seal-key"); seal != nil && seal.Target.String() != "/service.key" {
			t.Errorf("%s does not use the service's seal", cli.CommandPath(leaf))
		}
		opensData := cli.FlagNamed(leaf.Flags, "database") != nil && (asOwner == nil || asOwner.Target.Bool())
		if opensData && !target.dropsRoot(line) {
			t.Errorf("%s would open the service's database as root", cli.CommandPath(leaf))
		}
	}
}

func TestOtherInstallationsTakePrecedence(t *testing.T) {
	for _, test := range []struct{ variable, directory, command string }{
		{command: "admin seal list --data other"},
		{command: "admin seal list --database postgres://other"},
		{command: "admin seal list", variable: "KEYWARD_DATA=other"},
		{command: "admin seal list", variable: "KEYWARD_SERVICE=none"},
		{command: "admin trail verify", directory: "keyward-data"},
		{command: "admin rotate-root-key", variable: "AWS_ENDPOINT_URL=http://127.0.0.1:1"},
		{command: "admin seed file --check"},
		{command: "doctor", variable: "AWS_REGION=eu-west-1"},
		{command: "doctor", variable: "AWS_ACCESS_KEY_ID=AKIAEXAMPLE"},
		{command: "up"},
	} {
		t.Run(test.command, func(t *testing.T) {
			env, find := newShell(t)
			if name, value, ok := strings.Cut(test.variable, "="); ok {
				t.Setenv(name, value)
			}
			if test.directory != "" {
				must.Do(t, os.Mkdir(test.directory, 0o700))
			}

			line := CommandLine{must.Get(NewParser(env.Env).Parse(strings.Fields(test.command)))}
			if must.Get(chooseService(t.Context(), line, env, find)) != nil {
				t.Errorf("%+v selected the service", test)
			}
		})
	}
}

func TestDestructiveCommandsRequireConfirmation(t *testing.T) {
	env, find := newShell(t)
	env.Args = []string{"admin", "recover", "--replace"}
	announce := func() error {
		line := CommandLine{must.Get(NewParser(env.Env).Parse(env.Args))}
		return must.Get(chooseService(t.Context(), line, env, find)).announce(t.Context(), line, env)
	}

	if got := cli.HintFor(announce(), nil); got != "KEYWARD_SERVICE=keyward keyward admin recover --replace" {
		t.Errorf("got the hint %q", got)
	}

	for _, command := range []string{
		"admin enclave-roots --file test.pem",
		"admin issuer-ca --issuer https://idp.example.com --file test.pem",
		"admin lost-changes --confirm 1",
		"admin seal add --new-seal-passphrase-file test.txt",
	} {
		env.Args = strings.Fields(command)
		if announce() == nil {
			t.Errorf("%s ran without confirmation", command)
		}
	}

	t.Setenv(ServiceVariable, "keyward")
	must.Do(t, announce())
}
