package devrun_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/command/servers/devrun"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

// commandVariable returns one variable of a command that is started from the given shell.
func commandVariable(t *testing.T, name string, shell ...string) string {
	server := installation.Environment{Endpoint: "http://127.0.0.1:1", Data: t.TempDir()}

	for _, variable := range must.Value(devrun.Environment(shell, server, nil))(t) {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

func TestRunnersKeepTheShellsValues(t *testing.T) {
	for _, c := range []struct{ name, shell, want string }{
		{"TURBO_ENV_MODE", "", `^loose$`},
		{"TURBO_ENV_MODE", "strict", `^strict$`},
		{"TOX_TESTENV_PASSENV", "", `^AWS_\* `},
		{"TOX_TESTENV_PASSENV", "CI TERM", `^CI TERM AWS_\* `},
		{"TOX_OVERRIDE", "testenv.deps+=a;", `testenv.passenv\+=AWS_\*,.*;testenv.deps\+=a$`},
		{"TOX_OVERRIDE", "testenv:a.pass_env=CI", `;testenv:a.pass_env=CI,AWS_\*,[^;]*$`},
		{"TOX_OVERRIDE", "testenv.passenv+=A\nB", `;testenv.passenv\+=A\nB\nAWS_\*\n[^;]*$`},
	} {
		if got := commandVariable(t, c.name, c.name+"="+c.shell); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s=%q became %q, want %s", c.name, c.shell, got, c.want)
		}
	}
}

func TestToxOverrides(t *testing.T) {
	always := []string{"env_run_base.passenv", "testenv.passenv", "tool.tox.env_run_base.passenv"}

	for name, c := range map[string]struct {
		files map[string]string
		want  string // in addition to always
	}{
		"no configuration": {},
		"inherited list": {
			files: map[string]string{"tox.ini": "[testenv]\npassenv = CI\n[testenv:unit]\ndeps = a\n"},
		},
		"own lists, saved on Windows": {
			files: map[string]string{
				"tox.ini": "\ufeff[testenv]\r\npass_env = CI\r\n[testenv:aws] # slow\r\npassenv: A\r\n",
			},
			want: "testenv.pass_env testenv:aws.passenv",
		},
		"no base section": {
			files: map[string]string{"setup.cfg": "[tox:tox]\n[testenv:unit]\n[flake8]\n"},
			want:  "testenv:unit.passenv",
		},
		"generated names": {
			files: map[string]string{"tox.ini": "[testenv]\n[testenv:py3{9-10}-{a, b}]\npassenv = A\n"},
			want: "testenv:py310-a.passenv testenv:py310-b.passenv " +
				"testenv:py39-a.passenv testenv:py39-b.passenv",
		},
		"pyproject.toml beside other tools' files": {
			files: map[string]string{
				"tox.ini":        "[flake8]\n",
				"pyproject.toml": "[tool.tox.env.\"3.13\"]\ncommands = [\n  [\"pytest\"]\n]\npass_env = []\n",
			},
			want: "tool.tox.env.3.13.pass_env",
		},
		"INI in pyproject.toml": {
			files: map[string]string{
				"pyproject.toml": "[tool.tox]\nlegacy_tox_ini = '''\n  [testenv]\n  pass_env = A\n'''\n",
			},
			want: "testenv.pass_env",
		},
		"dotted keys": {
			files: map[string]string{"tox.toml": "env_run_base.pass_env = []\n[env]\n'a'.pass_env = []\n"},
			want:  "env.a.pass_env env_run_base.pass_env",
		},
		"inline tables": {
			files: map[string]string{"tox.toml": "env = { a = { pass_env = ['A'], set_env = { B = '' } } }\n"},
			want:  "env.a.pass_env",
		},
		"a script that looks like a table": {
			files: map[string]string{"tox.toml": "[env.a]\ndescription = '''\n[b]\n'''\npass_env = []\n"},
			want:  "env.a.pass_env",
		},
		"indented settings": {
			files: map[string]string{"tox.ini": "[testenv]\n[testenv:a]\n  deps =\n    b\n  pass_env = A\n"},
			want:  "testenv:a.pass_env",
		},
		"other base section": {
			files: map[string]string{"tox.ini": "[common]\npassenv = A\n[testenv:a]\nbase = common\n"},
			want:  "common.passenv",
		},
		"referenced lists": {
			files: map[string]string{"tox.ini": "[a]\npassenv = A, B\r\n[b]\npassenv = A\n\n  B\n" +
				"[c]\npassenv = {env:C}, D\n[testenv]\npassenv =\n {[a]passenv}\n {[b]passenv}\n {[c]passenv}\n"},
			want: "a.passenv=A, B b.passenv",
		},
		"nearest file": {
			files: map[string]string{"tox.ini": "[testenv:far]\n", "src/tox.toml": "[env.near]\n"},
			want:  "env.near.passenv",
		},
	} {
		t.Run(name, func(t *testing.T) {
			project := t.TempDir()
			must.Do(t, os.Mkdir(project+"/src", 0o700))
			for file, text := range c.files {
				must.Do(t, os.WriteFile(filepath.Join(project, file), []byte(text), 0o600))
			}
			t.Chdir(project + "/src")

			var got []string
			for override := range strings.SplitSeq(commandVariable(t, "TOX_OVERRIDE"), ";") {
				setting := regexp.MustCompile(`(\+=|,)AWS_.*`).ReplaceAllString(override, "")
				if !slices.Contains(always, setting) {
					got = append(got, setting)
				}
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("got overrides for %q, want %q", got, c.want)
			}
		})
	}
}

func TestLargeToxMatrixFitsInAVariable(t *testing.T) {
	t.Chdir(t.TempDir())
	must.Do(t, os.WriteFile("tox.ini", []byte("[testenv:a{1-99}-b{1-99}]\n"), 0o600))

	if size := len(commandVariable(t, "TOX_OVERRIDE")); size > 100_000 {
		t.Errorf("TOX_OVERRIDE has %d bytes, so the command might not start", size)
	}
}
