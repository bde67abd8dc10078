package command

import (
	"testing"

	"keyward/internal/command/cli"
)

func TestAliasesComplete(t *testing.T) {
	for typed, want := range map[string]string{
		"admin hsm-h":                "hsm-hosts\n",
		"admin mach":                 "machines\n",
		"admin copies --mi":          "--missing-from\n",
		"admin cluster-copies --lac": "--lacking\n",
		"admin copies --lacking -":   "",
	} {
		if got, _, _ := keyward(t, "propose "+typed); got != want {
			t.Errorf("%s: got %q, want %q", typed, got, want)
		}
	}
}

// "keyward setup" copies server settings by name, and would silently drop one that used an alias.
func TestServerSettingsHaveNoAliases(t *testing.T) {
	for _, command := range NewParser(cli.Env{}).Model.Leaves(true) {
		for _, flag := range command.Flags {
			if len(flag.Aliases) > 0 && cli.FlagNamed(command.Flags, "config") != nil {
				t.Errorf("%s --%s has an alias", cli.CommandPath(command), flag.Name)
			}
		}
	}
}
