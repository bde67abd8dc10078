package daemon_test

import (
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/backup"
	"keyward/internal/base/settings"
	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
	"keyward/internal/command/daemon"
	"keyward/internal/command/servers"
	"keyward/internal/keywardtest/must"
)

func TestCheckPrintsSources(t *testing.T) {
	commandtest.WriteConfig(t, "listen: 127.0.0.1:1\nquota: {keys: 7}\n")
	t.Setenv("KEYWARD_DATA", "elsewhere")
	t.Setenv("KEYWARD_DATABASE", "postgres://app:SECRET@127.0.0.1:1/keys?sslpassword=SECRET")
	t.Setenv("KEYWARD_SEAL_PASSPHRASE", "a SECRET passphrase")

	stdout, stderr, status := keyward(t, "up --check --config k.yaml --empty")
	if status != 0 || stderr != "" || strings.Contains(stdout, "SECRET") {
		t.Fatalf("status %d: %s%s", status, stdout, stderr)
	}
	for _, row := range []string{
		`audit +default +durable`,
		`data +KEYWARD_DATA +elsewhere`,
		`database +KEYWARD_DATABASE +postgres://app@127.0.0.1:1/keys`,
		`empty +command line +true`,
		`quota +k.yaml:2 +keys=7`,
		`seal-passphrase +KEYWARD_SEAL_PASSPHRASE +\(hidden\)`,
	} {
		if !regexp.MustCompile(`(?m)^` + row + `$`).MatchString(stdout) {
			t.Errorf("no row %q in:\n%s", row, stdout)
		}
	}

	stdout, _, _ = keyward(t, "serve --check --json --config k.yaml")
	var result struct{ Valid bool }
	must.Do(t, json.Unmarshal([]byte(stdout), &result))
	if !result.Valid || strings.Contains(stdout, "SECRET") || !strings.Contains(stdout, `"location": "k.yaml:1"`) {
		t.Error(stdout)
	}

	if files := must.Get(os.ReadDir(".")); len(files) != 1 {
		t.Errorf("the checks created files: %v", files)
	}
}

func TestCheckRejects(t *testing.T) {
	commandtest.WriteConfig(t, "not a key")
	for line, want := range map[string]string{
		"up --listen 0.0.0.0:1":                              "need TLS",
		"up --seed none.yaml":                                "reading the seed file",
		"up --seal-key k.yaml":                               "holds 9 bytes",
		"up --seal SECRET":                                   "a seal URI must be",
		"up --seal pkcs11:token=t?pin-value=SECRET":          "pin-value",
		"up --seal-passphrase-file SECRET":                   "the path of a file",
		"serve --database postgres://u:SECRET/@h":            "database's URL",
		"serve --database postgres:///k --seal-key none.key": "reading the key file",
		"xks-proxy run --tls-cert a --tls-key b":             "xks-proxy init",
		"xks-proxy run --tls-cert a --tls-key b --listen 80": "missing port",
	} {
		stdout, stderr, status := keyward(t, line+" --check")
		if status != 1 || !strings.Contains(stderr, want) || strings.Contains(stdout+stderr, "SECRET") {
			t.Errorf("%s: status %d: %s%s", line, status, stdout, stderr)
		}
	}
}

func TestSettingsWarnings(t *testing.T) {
	for _, c := range []struct{ file, variable, flags, want string }{
		{flags: "--config base.yaml", want: "--config is specified more than once"},
		{file: "quota: {keys: 1}", flags: "--quota hsms=8", want: "quota (k.yaml:1) is ignored"},
		{file: "data: a", variable: "KEYWARD_DATA=b", want: "data (KEYWARD_DATA) takes precedence"},
		{variable: "KEYWARD_TRAIL_DAYS=9", flags: "--trail-days 1", want: "(KEYWARD_TRAIL_DAYS) is ignored"},
		{variable: "KEYWARD_LISTEN=a", want: "KEYWARD_LISTEN is ignored"},
		{variable: "KEYWARD_SEED=", want: "KEYWARD_SEED is empty"},
		{file: "data: /srv/${STAGE}", want: "unfilled template"},
		{file: `data: "{{ dir }}"`, want: "unfilled template"},
		{flags: "--data DIR", want: "unfilled template"},
		{file: "seal: tpm", flags: "--seal-key a.key", want: "both --seal-key and seal (k.yaml:1)"},

		// Nothing is lost here.
		{file: `seal: ""`, flags: "--seal-key a.key"},
		{file: `database: ""`, variable: "KEYWARD_DATABASE=postgres:///keyward"},
		{variable: "KEYWARD_DATABASE_SERVICE_HOST=10.0.0.1"},
		{file: "data: a", variable: "KEYWARD_DATA=./a/"},
		{file: "quota: {keys: 1}", flags: "--quota hsms=8 --quota keys=1"},
		{variable: "KEYWARD_TRAIL_DAYS=9d", flags: "--trail-days 9 --trail-days=9"},
	} {
		t.Run(c.want, func(t *testing.T) {
			commandtest.WriteConfig(t, c.file)
			if name, value, ok := strings.Cut(c.variable, "="); ok {
				t.Setenv(name, value)
			}

			_, stderr, status := keyward(t, "up --check "+c.flags+" --config k.yaml")
			if status != 0 || !strings.Contains(stderr, c.want) || c.want == "" && stderr != "" {
				t.Errorf("%+v: status %d: %s", c, status, stderr)
			}
		})
	}
}

func TestSavedSettingsAreAConfigFile(t *testing.T) {
	save := func(line string) (*backup.Settings, map[string][]string) {
		parsed := must.Get(command.NewParser(cli.Env{}).Parse(strings.Fields(line)))
		daemon.TraceSettings(parsed, cli.Env{Getenv: os.Getenv})

		values := make(map[string][]string)
		for _, flag := range parsed.Selected().Flags {
			if flag.Name != "config" && flag.Name != "database" {
				values[flag.Name] = daemon.FlagValues(flag.Target)
			}
		}
		up := parsed.Selected().Target.Interface().(servers.UpCommand)
		return &backup.Settings{Flags: up.Settings.ForBackups()}, values
	}

	saved, want := save(`up --account 012345678901 --dev --quota keys=7 --quota hsms=8 --trail-days 30d ` +
		`--request-quota DescribeKey=0.5 --xks-timeout 90s --xks-route a=b:1 --xks-ca /a#b:'ü.pem ` +
		`--log-level warn --tls-name a,b --database postgres://u:SECRET@h/d`)
	commandtest.WriteConfig(t, saved.YAML())

	again, got := save("up --config k.yaml")
	if !reflect.DeepEqual(got, want) || again.YAML() != saved.YAML() || strings.Contains(saved.YAML(), "postgres") {
		t.Errorf("%s\ngives %+v", saved.YAML(), got)
	}
}

func TestSavedSettingsCannotRedirectARestore(t *testing.T) {
	saved := backup.Settings{Flags: map[string][]string{
		"database":          {"postgres://other/keys"},
		`"seal"`:            {"tpm"},
		"empty: true\nseed": {"/seed.yaml"},
		"tls-name":          {"kms"},
	}}
	for name := range strings.FieldsSeq(`database-from-env config accept-loss temporary data seed
		seal seal-key seal-passphrase-file hsm-address hsm-zone endpoint-dir`) {
		saved.Flags[name] = []string{"x"}
	}

	if got := saved.Portable(daemon.SchemaOf(command.NewParser(cli.Env{}))).YAML(); got != "tls-name: \"kms\"\n" {
		t.Errorf("a restore would apply:\n%s", got)
	}
}

// TestLoadedSettingsMatchTheParser compares what setup sees with what a server runs with.
func TestLoadedSettingsMatchTheParser(t *testing.T) {
	commandtest.WriteConfig(t, "trail-days: 400\nmax-connections: 1\ndev: yes\nquota: {keys: 7}\ntls-name: a,b\ndatabase: file\n")
	t.Setenv("KEYWARD_TRAIL_DAYS", "30d")
	t.Setenv("KEYWARD_MAX_CONNECTIONS", "2")
	t.Setenv("KEYWARD_DATABASE", "")
	t.Setenv("KEYWARD_DATA", "")

	for _, name := range []string{"up", "serve"} {
		args := strings.Fields(name + " --config k.yaml --max-connections 3 --require-proofs " +
			"--listen a:1 --listen=b:2 --issuer-hosts a,b --issuer-hosts c --xks-timeout 90s")
		parsed := must.Get(command.NewParser(cli.Env{}).Parse(args))
		loaded := daemon.LoadSettings(parsed, os.Getenv, must.Get(settings.ReadFile("k.yaml")))

		for _, flag := range parsed.Selected().Flags {
			if got, want := loaded[flag.Name].Values, daemon.FlagValues(flag.Target); !slices.Equal(got, want) {
				t.Errorf("%s --%s is loaded as %q, but parsed as %q", name, flag.Name, got, want)
			}
		}
	}
}
