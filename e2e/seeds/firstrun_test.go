//go:build long

package seeds

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// project is a copy of testdata/suites on the machine of a developer whose profile is production's.
type project struct {
	dir string
	env []string
}

func newProject(t *testing.T) project {
	p := project{dir: t.TempDir()}
	must.Do(t, os.CopyFS(p.dir, os.DirFS("testdata/suites")))

	developer := pollution{
		config:      "[default]\nregion = us-east-1\nservices = s\n[services s]\nkms =\n  endpoint_url = OTHER\n",
		credentials: "[default]\n" + realKey,
	}
	path := strings.Join([]string{
		filepath.Dir(keywardtest.Binary(t)), installed(t, "dist/moto/bin"), os.Getenv("PATH"),
	}, ":")
	p.env = append(developer.environment(t, production(t)), "PATH="+path)
	return p
}

func (p project) save(t *testing.T, name, text string) {
	must.Do(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
}

// run returns a command's output, keyward's report at the end of it, and whether it succeeded.
func (p project) run(t *testing.T, command string) (out, report string, passed bool) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir = p.dir
	cmd.Env = p.env

	text, err := cmd.CombinedOutput()
	if start := regexp.MustCompile(`(?m)^keyward: `).FindIndex(text); start != nil {
		report = string(text[start[0]:])
	}
	return string(text), report, err == nil
}

// wantPass requires that a command passes, has used keyward, and has skipped no test.
func (p project) wantPass(t *testing.T, command string) {
	t.Helper()

	out, report, passed := p.run(t, command)
	if !passed || report != "" || strings.Contains(out, "skipped=") {
		t.Errorf("%s:\n%s", command, out)
	}
}

// copied returns the part of a report that a user would copy.
func copied(t *testing.T, report, pattern string) string {
	t.Helper()

	match := regexp.MustCompile(pattern).FindStringSubmatch(report)
	if match == nil {
		t.Fatalf("the report has no %s:\n%s", pattern, report)
	}
	return match[1]
}

// TestFirstRuns corrects each suite's first run with nothing but text from keyward's report.
func TestFirstRuns(t *testing.T) {
	installed(t, "dist/moto")
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	corrections := map[string]func(t *testing.T, p project, report string) string{
		"fixed_port": func(t *testing.T, _ project, report string) string {
			flags := copied(t, report, `LocalStack +(--.*)`)
			return strings.Replace(copied(t, report, `(keyward dev FLAGS .*)`), "FLAGS", flags, 1)
		},
		"fixed_keys": func(t *testing.T, p project, report string) string {
			p.save(t, "seed.yaml", copied(t, report, `(?m)^( +keys:.*\n(?: +- .*\n)+)`))
			return "keyward dev " + copied(t, report, `(--seed \S+(?: --\S+ \S+)*)`) + " -- COMMAND"
		},
		"mocked": func(t *testing.T, _ project, report string) string {
			return copied(t, report, `(keyward dev .*\\\n.*)`)
		},
		"one_endpoint": func(t *testing.T, _ project, report string) string {
			startMoto(t, "exec env "+copied(t, report, `(MOTO_ACCOUNT_ID=\d+ moto_server -p \d+)`))
			return "keyward dev " + copied(t, report, `(--forward \S+)`) + " -- COMMAND"
		},
	}

	for suite, correct := range corrections {
		t.Run(suite, func(t *testing.T) {
			p := newProject(t)
			tests := "python -m unittest " + suite

			_, report, _ := p.run(t, "keyward dev -- "+tests)
			p.wantPass(t, strings.Replace(correct(t, p, report), "COMMAND", tests, 1))
		})
	}

	t.Run("the manual's remedies for the mock", func(t *testing.T) {
		p := newProject(t)
		command := keywardtest.Blocks(t, motoPage, "mock", "sh")[0].Text
		p.wantPass(t, replaced(t, command, "make test", "python -m unittest mocked"))

		decorators, _, _ := strings.Cut(keywardtest.Blocks(t, motoPage, "mock", "python")[0].Text, "def ")
		suite := string(must.Value(os.ReadFile("testdata/suites/mocked.py"))(t))
		p.save(t, "mocked.py", "import os\nfrom unittest import mock\n"+
			strings.ReplaceAll(suite, "@mock_aws\n    ", strings.ReplaceAll(decorators, "\n", "\n    ")))
		p.wantPass(t, "keyward dev -- python -m unittest mocked")
	})
}

// TestReportOnPage compares the testing page with real reports.
func TestReportOnPage(t *testing.T) {
	p := newProject(t)

	_, report, _ := p.run(t, `keyward dev -- python -c 'import boto3
boto3.client("kms").describe_key(KeyId="alias/app")'`)
	if want := keywardtest.Blocks(t, localKMSPage, "report", "text")[0].Text; report != want {
		t.Errorf("got the report\n%s\nbut the page has\n%s", report, want)
	}

	page := string(must.Value(os.ReadFile(localKMSPage))(t))
	_, report, _ = p.run(t, "keyward dev -- true")
	for _, emulator := range []string{"LocalStack", "Moto", "local-kms"} {
		row := "| " + emulator + " | `" + copied(t, report, emulator+` +(--.*)`) + "` |"
		if !strings.Contains(page, row) {
			t.Errorf("the page lacks the row %s", row)
		}
	}
}

func TestRunnersReachOnlyDev(t *testing.T) {
	tox := installed(t, "dist/tox/bin/tox")
	turbo := installed(t, "conformance/js/node_modules/.bin/turbo")
	python := installed(t, "dist/moto/bin/python")
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	// The suites also need a variable that their own configuration passes on.
	p := newProject(t)
	p.save(t, "test.sh", `test "${OWN-}" = "${1-}" && `+python+" -m unittest own_key")
	const (
		ini  = "skip_install = true\nallowlist_externals = sh\ncommands = sh test.sh"
		toml = "skip_install = true\nallowlist_externals = ['sh']\ncommands = [['sh', 'test.sh', 'yes']]\n"
	)

	for name, c := range map[string]struct{ file, text string }{
		"base section":    {"tox.ini", "[testenv]\n" + ini},
		"no base section": {"tox.ini", "[testenv:py-aws]\n" + ini},
		"inherited list":  {"tox.ini", "[testenv]\npassenv = OWN\n[testenv:py-aws]\n" + ini + " yes"},
		"own list":        {"tox.ini", "[testenv]\n[testenv:py-{unit,aws}]\npass_env = OWN\n" + ini + " yes"},
		"pyproject.toml":  {"pyproject.toml", "[tool.tox.env.py-aws]\npass_env = ['OWN']\n" + toml},
		"tox.toml":        {"tox.toml", "[env_run_base]\npass_env = ['OWN']\n[env.py-aws]\n" + toml},
		"inline table":    {"tox.toml", "env_run_base = { pass_env = ['OWN'] }\n[env.py-aws]\n" + toml},
	} {
		t.Run("tox with "+name, func(t *testing.T) {
			p.save(t, c.file, strings.Replace(c.text, "[testenv", "[tox]\nenv_list = py-aws\n[testenv", 1))
			defer func() { must.Do(t, os.Remove(filepath.Join(p.dir, c.file))) }()

			p.wantPass(t, "OWN=yes VIRTUALENV_NO_SEED=true keyward dev -- "+tox+" -e py-aws")
		})
	}

	t.Run("Turborepo", func(t *testing.T) {
		p.save(t, "package.json", `{"name": "app", "packageManager": "npm@10.0.0", "scripts": {"test": "sh test.sh"}}`)
		p.save(t, "turbo.json", `{"tasks": {"test": {}}}`)

		p.wantPass(t, "TURBO_TELEMETRY_DISABLED=1 TURBO_NO_UPDATE_NOTIFIER=1 npm_config_update_notifier=false "+
			"keyward dev -- "+turbo+" run test")
	})
}
