package signin

import (
	"fmt"
	"strings"
	"testing"
)

func TestNestedClaims(t *testing.T) {
	for _, c := range []struct{ claim, token, groups string }{
		{"realm_access.roles", `{"realm_access":{"roles":["a","b"]}}`, "[a b]"},
		{"resource_access.kms.example.com.roles", `{"resource_access":{"kms.example.com":{"roles":["a"]},"other":{"roles":["b"]}}}`, "[a]"},
		{"https://example.com/groups", `{"https://example.com/groups":["a"]}`, "[a]"},
		{"a.b", `{"a.b":["own"],"a":{"b":["nested"],"B":["nested"]}}`, "[own]"},
		{"a.b", `{"a.b":[],"a":{"b":["nested"]}}`, "[]"},
		{"a.b", `{"A":{"b":["other case"]}}`, "[]"},
		{"a.b.c", `{"a.b":{"c":["one"]},"a":{"b.c":["two"]}}`, "[]"},
		{"roles", `{"realm_access":{"roles":["a"]}}`, "[]"},
		{"a.a.a.a.a", `{"a":{"a":{"a":{"a":{"a":["too deep"]}}}}}`, "[]"},
	} {
		p, err := Settings{GroupsClaim: c.claim}.Person("7", []byte(c.token))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(p.Keys[ClaimKey+c.claim]); got != c.groups {
			t.Errorf("%s in %s is %s, want %s", c.claim, c.token, got, c.groups)
		}
	}
}

func TestParseURL(t *testing.T) {
	for text, want := range map[string]string{
		"HTTPS://KMS.Example.com:443/": "https://kms.example.com",
		"https://kms.example.com:8443": "https://kms.example.com:8443",
		"http://[::1]:4566":            "http://[::1]:4566",
		"http://localhost:80":          "http://localhost",

		"kms.example.com": "", "http://kms.example.com": "", "https://kms.example.com/console/": "", "https://kms.example.com?": "",
		"https://ada@kms.example.com": "", "https://": "", "https://0.0.0.0:4566": "", "https://schlüssel.example.com": "",
	} {
		if got, err := ParseURL(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestIsTagValue(t *testing.T) {
	for value, want := range map[string]bool{
		"": true, "openid email": true, "a,b": false, "a\n": false, strings.Repeat("ä", 256): true, strings.Repeat("a", 257): false,
	} {
		if got := IsTagValue(value); got != want {
			t.Errorf("IsTagValue(%q) = %v", value, got)
		}
	}
}
