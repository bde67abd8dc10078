package systemd_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/settings"
	"keyward/internal/keywardtest/must"
	"keyward/internal/systemd"
)

func TestParseEnvironment(t *testing.T) {
	for text, want := range map[string]string{
		"A=1\nA=2":                    "2",
		"A=1\n#A=2\n  ;A=3\n":         "1",
		"A=1\nexport A=2\n":           "1",
		" A = one two \r\n":           "one two",
		"A=\"one \\\ntwo\"\r\n":       "one two",
		"A=$(reboot) # text":          "$(reboot) # text",
		`A='a\b' "c\d\"\$"`:           `a\bc\d"$`,
		`A=--name "a b"`:              `--name "a b"`,
		"A=1\nB='\nA=2\n'\n":          "1",
		"no assignment\nA=\"unclosed": "unclosed",
	} {
		if got := systemd.ParseEnvironment(text)["A"]; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestSetVariablePreservesTheRest(t *testing.T) {
	words := []string{"--name", `it's "a\b" $HOME`, ""}
	edited := systemd.SetVariable("#A=0\nA=1\nA='2\n3'\r\nB=4", "A", systemd.JoinWords(words))

	if !strings.HasPrefix(edited, "#A=0\nA=1\nA=\"") || !strings.HasSuffix(edited, "\"\r\nB=4") {
		t.Errorf("other lines changed: %q", edited)
	}
	if got := systemd.SplitWords(systemd.ParseEnvironment(edited)["A"]); !slices.Equal(got, words) {
		t.Errorf("got %q, want %q", got, words)
	}
}

func FuzzSetVariable(f *testing.F) {
	f.Add("a \"b\" \\\n$c")
	f.Fuzz(func(t *testing.T, value string) {
		systemd.ParseEnvironment(value)
		systemd.SplitWords(value)

		if got := systemd.ParseEnvironment(systemd.SetVariable("B=1", "A", value))["A"]; got != value {
			t.Errorf("got %q, want %q", got, value)
		}
	})
}

func schema(...string) settings.Flags {
	flags := make(settings.Flags)
	for _, name := range []string{"config", "data", "database", "seal", "empty", "dev"} {
		variable := "KEYWARD_" + strings.ToUpper(name)
		flags[name] = settings.Flag{Name: name, Variable: variable, Normalize: slices.Clone[[]string]}
	}
	return flags
}

func TestUnitFlags(t *testing.T) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		must.Do(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	config := write("\ufeffdata: /file\r\ndatabase: file\r\n---\r\nseal: tpm\r\n")
	shown := "ExecStart={ path=keyward ; argv[]=keyward up --data /unit $OPTIONS ; ignore_errors=no }\n" +
		"Environment=OPTIONS=--dev KEYWARD_DATABASE=variable\n" +
		"EnvironmentFiles=" + write(`OPTIONS="--empty --data='/my data' --config `+config+`"`) + " (ignore_errors=no)\n" +
		"EnvironmentFiles=/nonexistent (ignore_errors=yes)\n"

	unit := systemd.ParseUnit(schema, shown)
	must.Do(t, unit.Err)
	want := map[string]string{"data": "/my data", "database": "variable", "seal": "tpm", "empty": "true", "dev": ""}
	for name, value := range want {
		if got := unit.Flag(name); got != value {
			t.Errorf("--%s is %q, want %q", name, got, value)
		}
	}

	if systemd.ParseUnit(schema, shown+"DropInPaths="+write("[Service]\nExecStart=\nExecStart=wrapper\n")).Err == nil {
		t.Error("a replaced ExecStart was accepted")
	}
}
