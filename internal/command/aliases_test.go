package command

import (
	"strings"
	"testing"
)

// An alias must not bypass the confirmation that protects the installed service.
func TestAliasesKeepServiceRules(t *testing.T) {
	for _, args := range []string{
		"admin forget-machine a",
		"admin remove-hsm-host a",
		"admin locate-key a --forget-missing-files",
		"admin rotate-root-key --adopt",
		"admin rotate-root-key --enable-integrity",
	} {
		parsed, err := newParser(Env{}).Parse(strings.Fields(args))
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		if line := (commandLine{parsed}); line.needs().Discovery != DiscoverAll || !line.needs().Destructive {
			t.Errorf("%s does not follow its service rule", args)
		}
	}
}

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
	for _, command := range newParser(Env{}).Model.Leaves(true) {
		for _, flag := range command.Flags {
			if len(flag.Aliases) > 0 && flagNamed(command.Flags, "config") != nil {
				t.Errorf("%s --%s has an alias", commandPath(command), flag.Name)
			}
		}
	}
}
