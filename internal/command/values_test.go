package command

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/commandtest"
	"keyward/internal/command/flagvalue"
)

// input is a flag or an argument that takes a value.
type input struct {
	*kong.Value
	command []string
}

// inputsOf returns the inputs of all commands in a tree. prefix selects the tree.
func inputsOf(root *kong.Node, prefix ...string) (all []input) {
	seen := make(map[*kong.Value]bool) // commands share the flags of their parents
	for _, command := range root.Leaves(false) {
		words := slices.Concat(prefix, strings.Fields(cli.CommandPath(command)))

		values := slices.Clone(command.Positional)
		for _, flag := range slices.Concat(command.AllFlags(false)...) {
			values = append(values, flag.Value)
		}
		for _, value := range values {
			if !value.IsBool() && !seen[value] {
				all = append(all, input{value, words})
			}
			seen[value] = true
		}
	}
	return all
}

func cloudHSMInputs() []input {
	tool, configure := cloudhsmcli.Grammars()
	return slices.Concat(
		inputsOf(tool, "cloudhsm-cli"),
		inputsOf(configure, "cloudhsm-cli", "configure-cli"),
	)
}

func (in input) String() string { return strings.Join(in.command, " ") + " " + in.ShortSummary() }

// args returns a command line that gives these values to the input.
func (in input) args(texts ...string) []string {
	args := slices.Clone(in.command)
	if in.Flag == nil {
		return slices.Concat(args, slices.Repeat([]string{"1"}, in.Position), texts)
	}

	for _, text := range texts {
		args = append(args, "--"+in.Name, text)
	}
	return args
}

// elementType returns the type of a single value of the input.
func (in input) elementType() reflect.Type {
	t := in.Target.Type()
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, t.Kind()) {
		t = t.Elem()
	}
	return t
}

func TestEmptyValuesAreRejected(t *testing.T) {
	t.Parallel()

	var allowed []string
	check := func(in input, parse func([]string) error) {
		if flagvalue.AllowsEmpty(in.Value) {
			allowed = append(allowed, in.String())
			if err := parse(in.args("")); errors.Is(err, flagvalue.ErrEmpty) {
				t.Errorf("%s: %v", in, err)
			}
			return
		}

		lines := [][]string{in.args("")}
		if in.Tag.PlaceHolder != "PASSWORD" {
			lines = append(lines, in.args(" \u00a0\n"))
		}
		if in.IsSlice() {
			lines = append(lines, in.args("a", ""))
		}
		if cli.IsList(in.Value) {
			lines = append(lines, in.args(" , "))
		}

		for _, args := range lines {
			err := parse(args)
			if !errors.Is(err, flagvalue.ErrEmpty) || !strings.Contains(err.Error(), in.ShortSummary()) {
				t.Errorf("%q: got %v, want an error that names the empty value", args, err)
			}
		}
	}

	parser := NewParser(cli.Env{})
	for _, in := range inputsOf(parser.Model.Node) {
		check(in, func(args []string) error {
			_, err := parser.Parse(args)
			return err
		})
	}
	for _, in := range cloudHSMInputs() {
		check(in, CheckUsage)
	}

	want := []string{
		// These contain another command line.
		"cloudhsm-cli [<args> ...]",
		"dev [<command> ...]",
		"key-store exec <command> ...",
		"propose [<words> ...]",

		// KEYWARD_OPTIONS cancels the certificate of the node's unit.
		"serve --tls-cert", "serve --tls-key", "up --tls-cert", "up --tls-key",

		"prepare-database init --backups",        // the chart may have no destination
		"cloudhsm-cli key set-attribute --value", // clears a label
	}
	slices.Sort(allowed)
	slices.Sort(want)
	if !slices.Equal(allowed, want) {
		t.Errorf("these accept empty values:\n%q\nwant, as docs/reference/cli.md says:\n%q", allowed, want)
	}
}

// A pasted command line is parsed a second time, which must not lose an empty value.
func TestEmptyValuesInPastedCommands(t *testing.T) {
	commandtest.UseStoppedEndpoint(t)

	for _, args := range [][]string{
		{"xks-proxy", "disable", "\r"},
		{"xks-proxy", "disable", "--data\r", "proxy", ""},
	} {
		var output strings.Builder
		env := cli.Env{Args: args, Stdout: &output, Stderr: &output, Getenv: func(string) string { return "" }}
		if status := Run(t.Context(), env); status != 2 {
			t.Errorf("%q: got status %d, want 2: %s", args, status, &output)
		}
	}
}

func TestPasswordOfSpaces(t *testing.T) {
	args := []string{"cloudhsm-cli", "cluster", "activate", "--password", "        "}
	if err := CheckUsage(args); err != nil {
		t.Error(err)
	}
}

func TestNumbersAreDecimal(t *testing.T) {
	checked := 0
	for _, in := range append(inputsOf(NewParser(cli.Env{}).Model.Node), cloudHSMInputs()...) {
		zero := reflect.Zero(in.elementType())
		if !zero.CanInt() && !zero.CanUint() && !zero.CanFloat() {
			continue
		}
		checked++

		decode := func(text string) (any, error) {
			switch {
			case in.IsMap():
				text = "name=" + text
			case zero.Type() == reflect.TypeFor[time.Duration]():
				text += "d"
			case in.Tag.PlaceHolder == "SIZE":
				text += "MB"
			}

			value := reflect.New(in.Target.Type()).Elem()
			err := in.Parse(kong.ScanAsType(kong.FlagValueToken, text), value)
			return value.Interface(), err
		}

		for typed, meant := range map[string]string{"077": "77", "08": "8", " 10": "10"} {
			want, _ := decode(meant)
			if got, err := decode(typed); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s %q: got %v, %v, want %s", in, typed, got, err, meant)
			}
		}
		for _, typed := range []string{"0x10", "0o17", "0b11", "1_0", "0x1p4", "NaN", "Inf", "1e999"} {
			if got, err := decode(typed); err == nil {
				t.Errorf("%s %q: got %v, want an error", in, typed, got)
			}
		}
	}

	if checked == 0 {
		t.Error("found no flag that takes a number")
	}
}

func TestValuesAreNormalizedBeforeValidation(t *testing.T) {
	t.Chdir(t.TempDir())
	verbatim := []string{"NAME", "ID|NAME", "NAME=VALUE", "COMMAND"}

	parser := NewParser(cli.Env{})
	for _, in := range inputsOf(parser.Model.Node) {
		isText := in.elementType().Kind() == reflect.String
		isPassedOn := in.Flag == nil && flagvalue.AllowsEmpty(in.Value)
		if !isText || isPassedOn || in.Name == "database" || slices.Contains(verbatim, in.Tag.PlaceHolder) {
			continue
		}

		meant, typed := "444455556666", " 444455556666\r"
		switch {
		case in.Enum != "":
			meant = in.EnumSlice()[0]
			typed = meant + "\r"
		case strings.Contains(in.Name, "account"), in.Tag.PlaceHolder == "ACCOUNT":
			typed = "4444-5555-6666"
		}

		// The value is stored even if validation fails because other flags are missing.
		outcome := func(text string) string {
			_, err := parser.Parse(in.args(text))
			return fmt.Sprintf("%q, %v", reflect.Indirect(in.Target), err)
		}
		if got, want := outcome(typed), outcome(meant); got != want {
			t.Errorf("%s %q: got %s, want %s", in, typed, got, want)
		}
	}
}
