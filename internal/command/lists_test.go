package command

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
	"keyward/internal/keywardtest/must"
)

// readList returns the list that a command receives as a flag or argument.
func readList(t *testing.T, command, name, typed string) []string {
	t.Helper()

	parsed := must.Value(NewParser(cli.Env{}).Parse(append(strings.Fields(command), typed)))(t)

	values := parsed.Selected().Values()
	at := slices.IndexFunc(values, func(v *kong.Value) bool { return v.Name == name })
	return values[at].Target.Interface().([]string)
}

func TestListSeparators(t *testing.T) {
	for command, name := range map[string]string{
		"admin restore-keys --cluster c --key":     "key",
		"key-store delete-orphans Store --key":     "key",
		"key-store move Store --backup b --subnet": "subnet",
		"admin records remove":                     "hash",
		"xks-proxy disable":                        "key",
		"up --tls-name":                            "tls-name",
	} {
		for _, typed := range []string{"A,B", "A B", "A, B", "A\tB", " A\r\nB\n", "A\u00a0B"} {
			if got := readList(t, command, name, typed); !slices.Equal(got, []string{"A", "B"}) {
				t.Errorf("%s %q: got %q", command, typed, got)
			}
		}
	}

	if got := readList(t, "admin restore-keys --cluster c --label", "label", "A, B"); len(got) != 1 {
		t.Errorf("a label was split into %q", got)
	}
}

func TestFlagsWithCommasAreLists(t *testing.T) {
	for _, command := range NewParser(cli.Env{}).Model.Leaves(false) {
		for _, flag := range command.Flags {
			splits := flag.Target.Type() == reflect.TypeFor[[]string]() && flag.Tag.Sep == ','
			hasPairs := strings.Contains(flag.PlaceHolder, "=")
			if splits && !hasPairs && !cli.IsList(flag.Value) {
				t.Errorf(`%s --%s needs the tag list:"", or sep:"none" if a value can contain spaces`,
					cli.CommandPath(command), flag.Name)
			}
		}
	}
}
