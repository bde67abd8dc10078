//go:build long

package doctor

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"keyward/internal/command/drill"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// findings maps the situations of drills to the doctor's findings, where their names differ.
var findings = map[string]string{
	"acl-answers": "network-acl", "network-errors": "network-acl", "cluster-not-found": "cluster-deleted", "hsm-lost": "hsm-degraded",
	"locked-with-quorum": "user-locked-out",
}

// authors has what a step says about the deliberate act that caused a situation.
var authors = map[string]string{
	"network-cut": "user/admin revoked", "acl-answers": "user/admin set outbound rule", "disconnected": "user/admin disconnected it",
	"no-active-hsm": "user/admin deleted an HSM", "cluster-deleted": "user/admin deleted the cluster", "subnet-not-found": "user/admin deleted subnet-",
}

// TestSituations starts a drill for each situation. The doctor must name it, the commands that it prints must repair it, and the drill must
// end.
func TestSituations(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	var halves [2][]*drill.Situation
	for n, one := range ordered() {
		halves[n%2] = append(halves[n%2], one)
	}
	for _, half := range halves {
		t.Run("half", func(t *testing.T) {
			t.Parallel()
			i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
			for _, s := range half {
				t.Run(s.Name, func(t *testing.T) {
					start(t, i, s.Name)
					switch s.Name {
					case "sessions-exhausted":
						sessions(t, i, s)
					case "locked-with-quorum": // TestRules follows the doctor
						k, _ := examine(t, i)
						compare(t, k, s)
						end(t, i, "stop", s.Name)
					case "orphans":
						heal(t, i, s)
						settle(t, i)
					default:
						heal(t, i, s)
					}
				})
			}
		})
	}
}

// ordered returns all situations, in an order in which they do not disturb each other.
func ordered() []*drill.Situation {
	place := func(s *drill.Situation) int {
		switch {
		case s.Keyless: // others create keys
			return 0
		case s.Name == "subnet-not-found": // others move the store to clusters with an HSM in each subnet
			return 1
		case s.Name == "orphans": // restored clusters get them back from backups
			return 3
		default:
			return 2
		}
	}
	return slices.SortedStableFunc(slices.Values(drill.Situations), func(a, b *drill.Situation) int { return cmp.Compare(place(a), place(b)) })
}

// allPairs lets TestPairs combine all situations, which takes ten minutes.
var allPairs = flag.Bool("all-pairs", false, "combine all situations")

// TestPairs causes two situations at once. The doctor must name both, and drills end with its plan for both.
func TestPairs(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	named := []string{"one-zone user-locked-out", "one-hsm insufficient-addresses", "network-errors insufficient-hsms", "hsm-lost network-cut"}
	found := 0
	for n, a := range drill.Situations {
		for _, b := range drill.Situations[n+1:] {
			name := a.Name + " " + b.Name
			isNamed := slices.Contains(named, name)
			if !a.CombinesWith(b) || !*allPairs && !isNamed {
				continue
			}
			found++
			if !t.Run(name, func(t *testing.T) { breakAndRepair(t, i, isNamed, a, b) }) {
				return // the installation may still be broken
			}
		}
	}
	if found < len(named) {
		t.Errorf("only %d of the pairs %q can be combined", found, named)
	}
}

func breakAndRepair(t *testing.T, i *keywardtest.Installation, named bool, situations ...*drill.Situation) {
	site := openDrill(t, i)
	if err := site.Record(t.Context(), situations...); err != nil {
		t.Fatal(err)
	}
	if err := site.Cause(t.Context(), situations...); err != nil {
		t.Error(err)
	}
	if k, _ := examine(t, i); named {
		compare(t, k, situations...)
	}
	if err := site.Repair(t.Context(), situations...); err != nil {
		t.Error(err)
	}
}

func openDrill(t *testing.T, i *keywardtest.Installation) *drill.Site {
	t.Helper()
	site, err := drill.Open(drill.Config{AWS: i.DrillConfig(), Data: i.Data, Program: i.Binary, Report: func(command string) { t.Log(command) }})
	if err != nil {
		t.Fatal(err)
	}
	return site
}

// compare compares the doctor's findings with the situations that were caused.
func compare(t *testing.T, k diagnosis.KeyStore, situations ...*drill.Situation) {
	t.Helper()
	var want []string
	for _, s := range situations {
		want = append(want, cmp.Or(findings[s.Name], s.Name))
	}
	slices.Sort(want)
	if diff := gocmp.Diff(want, ids(k)); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}
}

// heal compares the doctor's finding with the situation, and pastes the doctor's commands into a shell.
func heal(t *testing.T, i *keywardtest.Installation, s *drill.Situation) {
	t.Helper()
	login := []string{"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=admin:" + administrator(t, i)}
	k, status := examine(t, i, login...)
	compare(t, k, s)
	if broken := k.Findings[0].Severity == diagnosis.SeverityBroken; broken != (status == 1) || !broken != (status == 3) {
		t.Errorf("status %d", status)
	}
	if who := authors[s.Name]; !strings.Contains(fmt.Sprint(k.Repair), who) {
		t.Errorf("no step says %q: %+v", who, k.Repair)
	}
	if s.Name == "hsm-lost" && !strings.HasPrefix(k.Repair[0].Purpose, "Delete hsm-") {
		t.Errorf("for %v, the first step is: %s", k.Findings[0].Evidence, k.Repair[0].Purpose)
	}
	if slices.ContainsFunc(k.Repair, func(s diagnosis.Step) bool { return s.Command == "" }) {
		endProcesses(t, i) // the step is manual
	}
	paste(t, i, k.Repair)
	for _, step := range k.Repair {
		if step.Deletes { // a target that is already gone is a success
			paste(t, i, []diagnosis.Step{step})
		}
	}
	i.Await("a healthy key store", func() bool { // KMS needs a moment to log in to the HSMs again
		_, status = examine(t, i, login...)
		return status == 0
	})
	if s.Name == "acl-answers" { // the next situation shows whether the check restores the network
		i.Await("the drill to end", func() bool {
			_, status := run(t, i, nil, "drill", "check")
			return status == 0
		})
		return
	}
	end(t, i, "stop", s.Name)
}

// start starts a drill. If the test fails, the drill is stopped for the next test.
func start(t *testing.T, i *keywardtest.Installation, situation string) {
	t.Helper()
	out, status := run(t, i, nil, "drill", "start", situation)
	if status != 0 || strings.Count(out, "\n") != 1 || !strings.Contains(out, " since ") || strings.Contains(out, situation) {
		t.Fatalf("the start of %s ends with status %d and says %q", situation, status, out)
	}
	t.Cleanup(func() {
		if t.Failed() {
			i.Shell(t.TempDir(), "keyward drill stop || true", "")
		}
	})
	if out, status := run(t, i, nil, "drill", "check"); status != 1 || !strings.HasPrefix(out, "Not yet: ") {
		t.Errorf("right after the start, the check ends with status %d and says %q", status, out)
	}
}

// end ends the drill with `keyward drill check` or `keyward drill stop`.
func end(t *testing.T, i *keywardtest.Installation, command, situation string) {
	t.Helper()
	out, status := run(t, i, nil, "drill", command)
	if status != 0 || !strings.Contains(out, "Everything works again.") || !strings.Contains(out, "scenario:    "+situation+",") {
		t.Errorf("drill %s ends with status %d and says %q", command, status, out)
	}
}

// endProcesses ends what a drill has left running, as a person who finds it would.
func endProcesses(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	if err := openDrill(t, i).EndProcesses(); err != nil {
		t.Fatal(err)
	}
}

// settle lets the doctor ask for the password of the HSMs' administrator. Without it, the audit trail still says that KMS could not
// delete material.
func settle(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	i.Await("the doctor to miss the login", func() bool { // it looks at the audit trail, which refuses many lookups in a short time
		k, status := examine(t, i)
		return status == 0 && len(k.Repair) == 0 && slices.ContainsFunc(k.Unknown, diagnosis.Unknown.NeedsLogin)
	})
	shown, err := converse(t, i, map[string]string{"Password of admin (press Enter to skip): ": administrator(t, i)})
	if err != nil {
		t.Errorf("with a login: %v\n%s", err, shown)
	}
}

// paste pastes the commands of a repair into a shell, and types the administrator's password when it is asked for.
func paste(t *testing.T, i *keywardtest.Installation, steps []diagnosis.Step) {
	t.Helper()
	var commands []string
	for _, s := range steps {
		commands = append(commands, s.Command)
	}
	if _, err := i.Paste(t.TempDir(), administrator(t, i), commands...); err != nil {
		t.Error(err)
	}
}
