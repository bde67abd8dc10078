package command

import (
	"slices"
	"strings"
	"testing"

	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
)

var keyward = commandtest.Runner(Run)

func TestHintsAtAdmin(t *testing.T) {
	for line, want := range map[string]string{
		"backup":          "keyward admin backup",
		"backup --help":   "keyward admin backup",
		"restore a.kwb":   "keyward admin restore",
		"seal add":        "keyward admin seal add",
		"status":          "keyward doctor",
		"nonsense":        "keyward --help",
		"up --seed a --b": "keyward up --help",
	} {
		if _, stderr, status := keyward(t, line); status != 2 || !strings.HasSuffix(stderr, "hint: "+want+"\n") {
			t.Errorf("%s gives status %d and %s", line, status, stderr)
		}
	}
}

func TestGroupsShowTheirHelp(t *testing.T) {
	groups := []string{"admin", "cloudhsm-cli user", "cloudhsm-cli quorum token-sign"}
	for _, command := range NewParser(cli.Env{}).Model.Leaves(false) {
		if group := command.Parent; group.Parent != nil && group.DefaultCmd == nil {
			groups = append(groups, cli.CommandPath(group))
		}
	}

	slices.Sort(groups)
	for _, group := range slices.Compact(groups) {
		help, _, _ := keyward(t, group+" --help")
		if stdout, stderr, status := keyward(t, group); status != 2 || stdout != "" || stderr != help {
			t.Errorf("%s: want status 2 and the help on standard error, got %d:\n%s", group, status, stderr)
		}
	}
}

func TestUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"admin restore-keys --key A B":             "commas, as in --key A,B\n",
		"key-store delete-orphans Store --key=A B": "commas, as in --key A,B\n",
		"admin restore-keys --label A B":           "repeat the flag for each value, and quote",
		"admin restore-keys --file my backup.kwb":  "--file; quote values",
		"admin hsm-hots":                           `did you mean "hsm-hosts"?`,
		"admin sign-in unblok":                     `did you mean "unblock"?`,
		"admin locate-key":                         "keyward: admin locate-key: specify",
		"admin cluster-copies --missing-from":      "--missing-from needs a value",
		"admin rotate-root-key --enable-integrty":  `did you mean "--enable-integrity"?`,
		"load --duration soon":                     "keyward: --duration: ",
		"load --dur":                               `did you mean "--duration"?`,
		"key-store connect":                        "hint: keyward key-store connect --help",
	} {
		if _, stderr, status := keyward(t, line); status != 2 || !strings.Contains(stderr, want) {
			t.Errorf("%s: want status 2 and %q, got %d: %s", line, want, status, stderr)
		}
	}
}

func TestLongHelpsHaveHeadings(t *testing.T) {
	const maxFlags = 12 // under one heading
	for _, command := range NewParser(cli.Env{}).Model.Leaves(true) {
		if command.Passthrough {
			continue
		}
		help, _, _ := keyward(t, cli.CommandPath(command)+" --help")
		if strings.Contains(help, "\n  --") {
			t.Errorf("the flags of %s are not in one column", cli.CommandPath(command))
		}
		for section := range strings.SplitSeq(help, ":\n") {
			if flags := strings.Count(section, "\n      --"); flags > maxFlags {
				t.Errorf("%s has %d flags under one heading: give them the tag \"group\"", cli.CommandPath(command), flags)
			}
		}
	}
}
