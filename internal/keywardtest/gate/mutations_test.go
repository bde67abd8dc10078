package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"keyward/internal/keywardtest/checkout"
	"keyward/internal/keywardtest/must"
)

// TestMutationsApply reads the repository's own mutations.
func TestMutationsApply(t *testing.T) {
	repository := checkout.Sources("../../..")
	table := &table{repository: repository, packages: must.Value(findTests(repository))(t)}

	for _, m := range must.Value(readMutations(repository))(t) {
		if err := table.checkMutation(m); err != nil {
			t.Errorf("%s/%s.txt:%d: %s: %v", mutationsDir, m.subject, m.line, m.name, err)
		}
	}
}

const sampleMutation = `# A comment.
mutation pin
rule A wrong PIN is rejected.
file login.go
test internal/hsm TestLogin/wrong
`

func TestApplyMutation(t *testing.T) {
	const source = "if wrong {\n\n\treturn err\n}\n"
	files := fstest.MapFS{"login.go": {Data: []byte(source)}}

	for lines, want := range map[string]string{
		"- wrong\n+ false": "if false {\n\n\treturn err\n}\n",
		"- return err":     "if wrong {\n\n\t\n}\n",
		"- {\n-\n- \treturn err\n+ {\n+ \tpanic()": "if wrong {\n\tpanic()\n}\n",
	} {
		m := must.Value(parseMutations("hsm", sampleMutation+lines))(t)[0]
		if got, err := m.apply(files); got != want {
			t.Errorf("%q: got %q, %v; want %q", lines, got, err, want)
		}
	}
}

func TestInvalidMutations(t *testing.T) {
	const valid = sampleMutation + "- wrong\n+ false\n"
	for _, test := range []struct{ old, new, want string }{
		{"mutation pin\n", "", `hsm.txt:2: unexpected line "rule`},
		{"rule A wrong PIN is rejected.\n", "", "hsm.txt:2: hsm/pin needs a rule"},
		{"- wrong\n", "", "hsm/pin needs"},
		{"- wrong", "-wrong", "hsm.txt:6: unexpected line"},
		{"+ false\n", "+ false\n- err\n", "hsm.txt:8: unexpected line"},
		{"+ false\n", "+ false\nfile other.go\n", "hsm.txt:8: unexpected line"},
		{"+ false\n", "+ false\n" + valid, "duplicate mutation pin"},
		{"login.go", "moved.go", "open moved.go"},
		{"- wrong", "- right", "0 times"},
		{"- wrong", "- err", "2 times"},
		{"TestLogin", "TestGone", "internal/hsm has no TestGone"},
		{"TestLogin", "TestLease", "TestLease is in internal/nodes, not in internal/hsm"},
	} {
		repository := sampleRepository("", fstest.MapFS{
			"login.go":                {Data: []byte("if err := wrong(); err != nil {")},
			mutationsDir + "/hsm.txt": {Data: []byte(strings.Replace(valid, test.old, test.new, 1))},
		})

		mutations, err := readMutations(repository)
		if err == nil {
			err = must.Value(readTable(repository))(t).checkMutation(mutations[0])
		}
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("with %q for %q: got %v, want %q", test.new, test.old, err, test.want)
		}
	}
}

func TestSelectMutations(t *testing.T) {
	all := []mutation{
		{subject: "seals", name: "last"},
		{subject: "seals", name: "last-usable"},
		{subject: "setup", name: "revert"},
	}

	for names, want := range map[string]string{
		"":                 "[seals/last seals/last-usable setup/revert]",
		"seals":            "[seals/last seals/last-usable]",
		"setup seals/last": "[seals/last setup/revert]",
		"setup seal":       `has no subject or mutation "seal"`,
	} {
		got := fmt.Sprint(selectMutations(all, strings.Fields(names)))
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", names, got, want)
		}
	}
}
