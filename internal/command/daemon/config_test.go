package daemon_test

import (
	"encoding/binary"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
	"keyward/internal/command/servers"
	"keyward/internal/command/xks"
)

var keyward = commandtest.Runner(command.Run)

// parse returns the values that a command would run with.
func parse[Command any](t *testing.T, line string) *Command {
	t.Helper()
	parsed, err := command.NewParser(cli.Env{}).Parse(strings.Fields(line))
	if err != nil {
		t.Fatal(err)
	}
	return parsed.Path[1].Command.Target.Addr().Interface().(*Command)
}

func TestConfigValues(t *testing.T) {
	const text = `# A node.
database: postgres:///keyward
account: 012345678901
dev: true
drain: 2d
trail-days: 400
trusted-proxies: [10.0.0.5, 10.0.1.0/28]
quota:
  keys: 7
xks-route:
  xks.example.com: 10.0.0.5:8443
`
	windows := "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	wide, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(windows)))
	for _, saved := range []string{text, windows, string(wide), "---\n" + text + "---\n"} {
		commandtest.WriteConfig(t, saved)
		c := parse[servers.ServeCommand](t, "serve --config k.yaml")
		if c.Database != "postgres:///keyward" || c.Account != "012345678901" || !c.Dev || c.Drain != 48*time.Hour || c.TrailDays != 400 ||
			!slices.Equal(c.TrustedProxies, []string{"10.0.0.5", "10.0.1.0/28"}) || !maps.Equal(c.Quota, map[string]int{"keys": 7}) ||
			!slices.Equal(c.XKSRoute, []string{"xks.example.com=10.0.0.5:8443"}) || c.Audit != "durable" {
			t.Errorf("%q gives %+v", saved, c)
		}
	}
	commandtest.WriteConfig(t, "tls-cert: a\ntls-key: b\ndata: c\n")
	t.Setenv("KEYWARD_DATA", "not the proxy's")
	if c := parse[xks.ProxyCommand](t, "xks-proxy run --config k.yaml").Run; c.TLSKey != "b" || c.Data != "c" {
		t.Errorf("%+v", c)
	}
	commandtest.WriteConfig(t, "# Nothing yet.\n")
	parse[servers.UpCommand](t, "up --config k.yaml")
}

func TestConfigPrecedence(t *testing.T) {
	commandtest.WriteConfig(t, "data: file\nseed: file\ndatabase: file\nmax-connections: 1\ndev: true\ntls-name: [file]\n")
	t.Setenv("KEYWARD_DATA", "variable")
	t.Setenv("KEYWARD_SEED", "variable")
	t.Setenv("KEYWARD_DATABASE", "")
	t.Setenv("KEYWARD_MAX_CONNECTIONS", "2")
	c := parse[servers.UpCommand](t, "up --dev=false --config k.yaml --max-connections 3 --tls-name flag")
	data := cli.Env{Getenv: os.Getenv}.DataDir(c.Data)
	if data != "variable" || c.Seed != "variable" || c.Database != "file" || c.MaxConnections != 3 || c.Dev || !slices.Equal(c.TLSNames, []string{"flag"}) {
		t.Errorf("%+v", c)
	}
}

func TestConfigMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"dev: true\nlisen: SECRET":           `2: unknown setting, did you mean "listen"?`,
		"--tls_cert: SECRET":                 `1: unknown setting, did you mean "tls-cert"?`,
		"SECRET: 1":                          "1: unknown setting",
		"config: k.yaml":                     "1: unknown setting",
		"dev: true\n\ndev: true":             "3: dev is already set in line 1",
		"dev: true\n---\ndev: true":          "3: dev is already set in line 1",
		"dev: SECRET":                        "1: dev needs true or false",
		"audit: SECRET":                      "1: audit needs one of durable, relaxed",
		"drain: SECRET":                      "1: drain needs a valid value for --drain=DURATION",
		"seal-key:":                          "1: seal-key needs a valid value",
		`trail: ""`:                          "1: trail is empty",
		`tls-name: [a, " "]`:                 "1: tls-name is empty",
		"key-store-rate: 0x10":               "1: key-store-rate needs a valid value",
		"listen: [SECRET, b]":                "1: listen needs a valid value",
		"acme-name: [[SECRET]]":              "1: acme-name needs a valid value",
		"quota: {keys: SECRET}":              "1: quota needs pairs of NAME: N",
		"quota: {keys: 1, keys: 2}":          "1: quota needs pairs of NAME: N, without duplicates",
		"tls-key: $SECRET/key":               "1: tls-key: the path begins with $",
		"dev: true\nregion: *SECRET":         "2: invalid YAML",
		"dev: true\n\tregion: SECRET":        "2: invalid YAML",
		"KEYWARD_DATABASE=postgres://SECRET": "1: write each setting as NAME: VALUE",
		"region: SECRET\xff":                 " it is not UTF-8 text",
	} {
		commandtest.WriteConfig(t, text)
		_, stderr, status := keyward(t, "serve --config k.yaml")
		if status != 2 || !strings.HasPrefix(stderr, "keyward: k.yaml:"+want) || strings.Contains(stderr, "SECRET") {
			t.Errorf("%q gives status %d and %s", text, status, stderr)
		}
	}
}

func TestSettingsAreReadLikeFlags(t *testing.T) {
	commandtest.WriteConfig(t, `key-store-rate: 077
quota: {keys: 010}
account: 4444-5555-6666
audit: "relaxed "
tls-cert: ""
`)
	t.Setenv("KEYWARD_MAX_CONNECTIONS", "0100")
	t.Setenv("KEYWARD_SEED", "seed.yaml\r")
	t.Setenv("KEYWARD_TRAIL_DAYS", "")

	c := parse[servers.UpCommand](t, "up --config k.yaml")
	got := []any{c.KeyStoreRate, c.Quota["keys"], c.Account, c.Audit, c.MaxConnections, c.Seed}
	want := []any{77, 10, "444455556666", "relaxed", 100, "seed.yaml"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
