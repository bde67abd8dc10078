package target

import (
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
	"keyward/internal/command/completion"
)

func TestEveryCommandDeclaresItsNeeds(t *testing.T) {
	for _, leaf := range NewParser(cli.Env{}).Model.Leaves(false) {
		if _, ok := leaf.Target.Addr().Interface().(Command); !ok {
			t.Errorf("%s needs a method Needs, or must embed target.NoDiscovery", cli.CommandPath(leaf))
		}
	}
}

// destructive lists the commands that ask before they run against a discovered service, with the flag
// that makes them ask.
var destructive = []string{
	"clock advance", "clock confirm", "key-store exec",
	"admin remove-hsm-host", "admin accept-loss", "admin accept-external-key", "admin lost-changes --confirm",
	"admin restore-keys --force", "admin records accept", "admin records remove", "admin records restore",
	"admin sign-in add", "admin sign-in remove", "admin sign-in revoke", "admin seed", "admin transfer-admin",
	"admin issuer-ca --file", "admin issuer-ca --remove", "admin enclave-roots --file", "admin enclave-roots --remove",
	"admin recover --replace", "admin backup --close", "admin locate-key --forget-missing-files", "admin mute-backup-warnings",
	"admin seal add", "admin seal remove", "admin rotate-root-key --enable-integrity", "admin replace-secrets",
	"admin trail repair --confirm", "admin trail remove --confirm", "admin trail retention --forget-exporter",
	"admin key reset-policy --force", "admin key reset-policy --policy", "admin key set-format --all",
	"admin mark-as-test",
}

func TestDestructiveCommandsSaySo(t *testing.T) {
	var found []string
	for _, leaf := range NewParser(cli.Env{}).Model.Leaves(false) {
		command, ok := leaf.Target.Addr().Interface().(Command)
		if !ok {
			continue
		}
		if command.Needs().Destructive {
			found = append(found, cli.CommandPath(leaf))
			continue
		}

		for _, flag := range leaf.Flags {
			if setFlag(flag) && command.Needs().Destructive {
				found = append(found, cli.CommandPath(leaf)+" --"+flag.Name)
			}
			flag.Target.SetZero()
		}
	}

	slices.Sort(found)
	if want := slices.Sorted(slices.Values(destructive)); !slices.Equal(found, want) {
		t.Errorf("destructive commands:\n%s\n\nwant:\n%s", strings.Join(found, "\n"), strings.Join(want, "\n"))
	}
}

// setFlag sets a switch or a text, and reports false for other flags.
func setFlag(flag *kong.Flag) bool {
	switch flag.Target.Interface().(type) {
	case bool:
		flag.Target.SetBool(true)
	case string:
		flag.Target.SetString("value")
	}
	return !flag.Target.IsZero()
}

func TestDestructiveCommandLinesAsk(t *testing.T) {
	for _, args := range []string{
		"admin remove-hsm-host a",
		"admin locate-key a --forget-missing-files",
		"admin rotate-root-key --enable-integrity",
	} {
		parsed, err := NewParser(cli.Env{}).Parse(strings.Fields(args))
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		if line := (CommandLine{parsed}); line.needs().Discovery != DiscoverAll || !line.needs().Destructive {
			t.Errorf("%s would not ask before it runs against the service", args)
		}
	}
}

func TestWaitsWorkInPods(t *testing.T) {
	wait, _ := completion.Descend(NewParser(cli.Env{}).Model.Node, []string{"wait"})
	for _, leaf := range wait.Children {
		if leaf.Target.Addr().Interface().(Command).Needs().Discovery != DiscoverPod {
			t.Errorf("%s ignores its pod", cli.CommandPath(leaf))
		}
	}
}
