package seed_test

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/google/jsonschema-go/jsonschema"
	"go.yaml.in/yaml/v4"

	"keyward/internal/keywardtest"
	"keyward/internal/seed"
)

var update = flag.Bool("update", false, "write docs/seed.schema.json")

// mistake is a file of testdata/mistakes.txt with its only error.
type mistake struct{ name, text, want string }

func mistakes(t testing.TB) (all []mistake) {
	t.Helper()
	text, err := os.ReadFile("testdata/mistakes.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range strings.Split(string(text), "\n-- ")[1:] {
		name, rest, _ := strings.Cut(part, " --\n")
		file, want, found := strings.Cut(rest, "== ")
		if !found {
			t.Fatalf("%s has no error", name)
		}
		all = append(all, mistake{name, file, "seed.yaml:" + strings.TrimSuffix(want, "\n")})
	}
	return all
}

func TestMistakes(t *testing.T) {
	for _, m := range mistakes(t) {
		t.Run(m.name, func(t *testing.T) {
			_, err := seed.Parse("seed.yaml", []byte(m.text))
			found, ok := errors.AsType[*seed.Mistakes](err)
			if !ok {
				t.Fatalf("got %v, want %s", err, m.want)
			}
			if got := found.Error(); got != m.want {
				t.Errorf("got  %s\nwant %s", got, m.want)
			}
		})
	}
}

// All mistakes are reported at once, sorted by line. Some concern several fields.
func TestSeveralMistakes(t *testing.T) {
	_, err := seed.Parse("seed.yaml", []byte(`users:
  - name: app
    accessKey: {id: test/app, secret: ""}
  - name: app
  - name: App
keys:
  - id: 1234abcd-12ab-34cd-56ef-1234567890ab
    material: 0123
  - id: 1234abcd-12ab-34cd-56ef-1234567890ab
    enabled: 1
    aliases: app
  - id: 1234abcd-12ab-34cd-56ef-1234567890ac
    spec: RSA_2048
  - id: 1234abcd-12ab-34cd-56ef-1234567890ad
    keyStore: Payments
    spec: HMAC_256
    alias: alias/app
  - id: 1234abcd-12ab-34cd-56ef-1234567890ae
    replicas: [eu-west-1]
`))
	var lines []string
	for _, line := range strings.Split(err.Error(), "\n") {
		lines = append(lines, strings.Join(strings.SplitN(line, ":", 4)[1:3], ":"))
	}
	want := []string{"3: id", "3: secret", "5: user app is already defined on line 4; write a different value, or remove one of them", "8: material", "10: enabled",
		"11: aliases", `13: usage is missing`, `17: keys has no field "alias"; write aliases`, "19: replicas"}
	if diff := cmp.Diff(want, lines); diff != "" {
		t.Errorf("(- want, + got):\n%s\n%v", diff, err)
	}
}

// The first mistakes of a file with many stay visible in a terminal.
func TestManyMistakes(t *testing.T) {
	_, err := seed.Parse("seed.yaml", []byte("keys: ["+strings.Repeat("{}, ", 1000)+"]"))
	if text := err.Error(); strings.Count(text, "\n") != 40 || !strings.HasSuffix(text, "\nseed.yaml has 960 more errors") {
		t.Errorf("got %s", text)
	}
}

// Policies keep account IDs that begin with zeros, and dates without quotes.
func TestPoliciesBecomeJSON(t *testing.T) {
	f, err := seed.Parse("seed.yaml", []byte(`
keys:
  - id: 1234abcd-12ab-34cd-56ef-1234567890ab
    policy: &shared
      Version: 2012-10-17
      Statement:
        - {Effect: Allow, Principal: {AWS: 000000000012}, Action: "kms:*", Resource: "*", Condition: {Bool: {"aws:SecureTransport": true}}}
  - &second
    id: 1234abcd-12ab-34cd-56ef-1234567890ac
    policy: *shared
    enabled: false
  - <<: *second
    id: 1234abcd-12ab-34cd-56ef-1234567890ad
`))
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"000000000012"},"Action":"kms:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":true}}}]}`
	for _, k := range f.Keys {
		if string(k.Policy) != want {
			t.Errorf("%s: got %s", k.ID, k.Policy)
		}
	}
	if merged := f.Keys[2]; merged.Enabled == nil || *merged.Enabled {
		t.Error("the merged key lacks enabled: false")
	}
}

// People, editors and Windows write the same file in many ways.
func TestSavedFiles(t *testing.T) {
	const clean = `users:
  - name: app
    accessKey:
      id: AKIAEXAMPLEAPP000001
      secret: everybody-knows-this-secret
keys:
  - id: 1234abcd-12ab-34cd-56ef-1234567890ab
    enabled: true
    tags: {prod: True}
    material: 5cdaead27fe7da2de47945d73cd6d79e36494e73802f3cd3869f1d2cb0b5d7a9
    policy:
      Version: 2012-10-17
      Statement: {Effect: Allow, Principal: {AWS: 012345678901}, Action: "kms:*", Resource: "*", Condition: {StringEquals: {"aws:ResourceTag/prod": True}}}
`
	replaced := func(old, new string) string { return strings.ReplaceAll(clean, old, new) }
	utf16le := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(clean)) {
		utf16le = binary.LittleEndian.AppendUint16(utf16le, unit)
	}
	for name, text := range map[string]string{
		"clean":                 clean,
		"byte order mark":       "\ufeff" + clean,
		"UTF-16":                string(utf16le),
		"CRLF":                  replaced("\n", "\r\n"),
		"no-break spaces":       replaced("  ", "\u00a0 "),
		"Python's True":         replaced("enabled: true", "enabled: True"),
		"number with a point":   replaced("enabled: true", "enabled: true\n    rotationDays: 365.0"),
		"yes":                   replaced("enabled: true", "enabled: yes"),
		"hex digits as a block": replaced("material: 5cdaead27fe7da2de47945d73cd6d79e", "material: |\n      5cdaead27fe7da2de47945d73cd6d79e\n      "),
		"texts as blocks":       replaced("secret: ", "secret: |\n        "),
	} {
		f, err := seed.Parse("seed.yaml", []byte(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		u, k := f.Users[0], f.Keys[0]
		const policy = `"AWS":"012345678901"},"Action":"kms:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/prod":"True"}}}}`
		if string(u.AccessKey.Secret.Expose()) != "everybody-knows-this-secret" || !*k.Enabled || k.Tags["prod"] != "True" || !strings.HasSuffix(string(k.Policy), policy) {
			t.Errorf("%s: got %+v and %+v", name, u, k)
		}
	}
}

// The YAML parser rejects or changes these texts.
func TestJSONIsReadAsJSON(t *testing.T) {
	for written, want := range map[string]string{
		`"\ud83d\ude80"`: "🚀", `"a\/b"`: "a/b", "\"a\u00a0b\"": "a\u00a0b", "\"a\u0085b\x7f\"": "a\u0085b\x7f", `null`: "",
	} {
		f, err := seed.Parse("seed.json", []byte("\ufeff{\"keys\"\r\n\t: [{\"aliases\": [\"alias/app\"], \"description\": "+written+"}]}"))
		if err != nil || *f.Keys[0].Description != want {
			t.Errorf("%s: got %+v, %v", written, f, err)
		}
	}
}

func TestEmptyValues(t *testing.T) {
	f, err := seed.Parse("seed.yaml", []byte("users:\n# - name: app\nkeys:\n- aliases: [alias/app]\n  description:\n  tags:\n    team:\n"))
	if err != nil {
		t.Fatal(err)
	}
	if k := f.Keys[0]; len(f.Users) != 0 || *k.Description != "" || !cmp.Equal(k.Tags, map[string]string{"team": ""}) {
		t.Errorf("got %+v", f)
	}
}

func TestGuardrails(t *testing.T) {
	const text = `guardrails:
  - name: no-deletion
    type: RCP
    policy: {Version: "2012-10-17", Statement: {Effect: Deny, Principal: "*", Action: kms:DeleteAlias, Resource: "*"}}
`
	if f, err := seed.Parse("seed.yaml", []byte(text)); err != nil || len(f.Guardrails) != 1 {
		t.Errorf("got %+v, %v", f, err)
	}

	_, err := seed.Parse("seed.yaml", []byte(strings.Replace(text, "Deny", "Allow", 1)))
	if err == nil || !strings.Contains(err.Error(), "seed.yaml:4") {
		t.Errorf("got %v for an RCP that allows", err)
	}
}

// Texts and secrets may have quotation marks of their own.
func TestQuotationMarks(t *testing.T) {
	f, err := seed.Parse("seed.yaml", []byte(`users:
  - name: app
    accessKey: {id: AKIAEXAMPLEAPP000001, secret: "'everybody-knows-this'"}
keys:
  - id: 1234abcd-12ab-34cd-56ef-1234567890ab
    description: “Payments” and “Refunds”
    tags: {team: '“app”'}
`))
	if err != nil {
		t.Fatal(err)
	}
	secret, k := string(f.Users[0].AccessKey.Secret.Expose()), f.Keys[0]
	if secret != "'everybody-knows-this'" || *k.Description != "“Payments” and “Refunds”" || k.Tags["team"] != "“app”" {
		t.Errorf("got %s, %s, %v", secret, *k.Description, k.Tags)
	}
}

// What can never match in a policy is no mistake, because AWS accepts it. Quotation marks of a word processor may be meant.
func TestWarnings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seed.yaml")
	const text = `users:
  - name: app
    policy:
      Statement: {Effect: Allow, Action: "kms:*", Resource: "*", Condition: {IpAddress: {SourceIp: 10.0.0.0/8}}}
keys: [{id: 1234abcd-12ab-34cd-56ef-1234567890ab, tags: {team: “app”}}]
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	_, err := seed.Read(path, slog.New(slog.NewTextHandler(&log, nil)))
	const condition = `msg="policy: statement 1: unknown condition key SourceIp; use aws:SourceIp"`
	const quotes = "tags.team: the quotation marks “ and ” are part of the value"
	if err != nil || !strings.Contains(log.String(), quotes) || !strings.Contains(log.String(), condition+" file="+path+" line=3\n") {
		t.Errorf("got %v, %s", err, &log)
	}
	if !strings.Contains(log.String(), `the tag \"team\" has the character \"“\"`) {
		t.Errorf("no warning of the tag that KMS refuses: %s", &log)
	}
}

// Keys of tags have up to 128 characters, whatever their length in bytes.
func TestLongTagKey(t *testing.T) {
	tag := strings.Repeat("ä", 128)
	f, err := seed.Parse("seed.yaml", []byte("keys: [{id: 1234abcd-12ab-34cd-56ef-1234567890ab, tags: {"+tag+": x}}]"))
	if err != nil || f.Keys[0].Tags[tag] != "x" {
		t.Error(err)
	}
}

func TestSchema(t *testing.T) {
	const path = "../../docs/seed.schema.json"
	if *update {
		if err := os.WriteFile(path, seed.Schema(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	published, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(published) != string(seed.Schema()) {
		t.Errorf("%s differs from the Go types: go test ./internal/seed -run TestSchema -update", path)
	}
	var schema jsonschema.Schema
	if err := json.Unmarshal(published, &schema); err != nil {
		t.Fatal(err)
	}
	resolved, err := schema.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := resolved.Validate(read(t, keywardtest.Blocks(t, "../../docs/testing/seed-files.md", "seeds", "yaml")[0].Text)); err != nil {
		t.Errorf("the example of docs/testing/seed-files.md: %v", err)
	}
	for _, m := range mistakes(t) {
		switch m.name {
		case "unknown field", "no key ID", "key ID", "key spec", "number", "access key ID", "key store", "not a list", "alias without its prefix":
			if resolved.Validate(read(t, m.text)) == nil {
				t.Errorf("the schema permits the mistake %q", m.name)
			}
		}
	}
}

// read returns the value of a YAML text as an editor sees it.
func read(t *testing.T, text string) any {
	t.Helper()
	var value any
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	plain, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(plain, &value); err != nil {
		t.Fatal(err)
	}
	return value
}

func FuzzParse(f *testing.F) {
	for _, m := range mistakes(f) {
		f.Add([]byte(m.text))
	}
	f.Add([]byte("a: &a [*a, *a]\nkeys: [{policy: &b {<<: *b, x: *a}}]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := seed.Parse("seed.yaml", text)
		if err == nil && file == nil {
			t.Error("neither a file nor an error")
		}
		if found, ok := errors.AsType[*seed.Mistakes](err); err != nil && (!ok || len(found.All) == 0) {
			t.Errorf("not a mistake: %v", err)
		}
	})
}
