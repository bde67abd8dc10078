package keywardtest

import (
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

// editors has the names of the tests that have called EditsRecords.
var editors sync.Map

// EditsRecords announces that a test damages or forges records. Any other test fails if keyward refuses one.
func EditsRecords(t testing.TB) { editors.Store(topLevel(t), true) }

func topLevel(t testing.TB) string { return strings.Split(t.Name(), "/")[0] }

func (i *Installation) requireNoRefusal(log string) {
	if _, edits := editors.Load(topLevel(i.T)); !edits && strings.Contains(log, "record without a valid proof") {
		i.T.Errorf("keyward has refused one of its own records:\n%s", log)
	}
}

// Records runs `keyward admin records` with this version, for the data and the seal of i. It returns all output.
func (i *Installation) Records(words ...string) (string, error) {
	args, names := slices.Concat([]string{"admin", "records"}, words), []string{"--seal-key", "--seal-passphrase-file", "--seal"}
	if i.options.command == nil {
		args = append(args, "--data", i.Data)
	} else {
		names = append(names, "--database")
	}
	flags := slices.Concat(i.options.command, i.options.Args)
	for n, flag := range flags {
		if slices.Contains(names, flag) {
			args = append(args, flag, flags[n+1])
		}
	}
	command := exec.Command(Binary(i.T), args...)
	command.Env = append(i.Env(), i.options.Env...)
	out, err := command.CombinedOutput()
	return string(out), err
}

// AcceptRecords makes keyward obey the rows that the test has edited.
func (i *Installation) AcceptRecords() {
	i.T.Helper()
	EditsRecords(i.T)
	if out, err := i.Records("accept", "--all"); err != nil {
		i.T.Fatalf("%v\n%s", err, out)
	}
}

// CheckRecords fails the test unless all records have valid proofs.
func (i *Installation) CheckRecords() {
	i.T.Helper()
	if out, err := i.Records("check"); err != nil || !strings.Contains(out, "All records passed the integrity check") {
		i.T.Errorf("checking the records: %v\n%s", err, out)
	}
}
