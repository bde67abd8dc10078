package shellenv_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/shellenv"
	"keyward/internal/keywardtest/must"
)

func TestReset(t *testing.T) {
	earlier := []string{
		"AWS_ENDPOINT_URL_KMS=other", "AWS_PROFILE=other", "AWS_SESSION_TOKEN=other", "AWS_CA_BUNDLE=other",
		"AWS_USE_FIPS_ENDPOINT=true", "NO_PROXY=intranet",
	}

	for name, c := range map[string]struct {
		endpoint string
		hasKey   bool
		want     string // "NAME=" means that the variable is unset
	}{
		"plain HTTP": {"http://keyward:4766", true, `AWS_ENDPOINT_URL_KMS= AWS_PROFILE= AWS_SESSION_TOKEN=
			AWS_CA_BUNDLE= AWS_USE_FIPS_ENDPOINT=false no_proxy=keyward,intranet NO_PROXY=keyward,intranet`},
		"remote HTTPS": {"https://kms.example.com", true,
			"AWS_ENDPOINT_URL_KMS= AWS_CA_BUNDLE=other no_proxy= NO_PROXY=intranet"},
		"local HTTPS": {"https://[::1]:4766", true, "no_proxy=::1,[::1],intranet"},
		"no key": {"http://127.0.0.1:4766", false,
			"AWS_ENDPOINT_URL_KMS= AWS_PROFILE=other AWS_SESSION_TOKEN=other"},
		"no endpoint":          {"", true, "AWS_ENDPOINT_URL_KMS=other AWS_CA_BUNDLE=other AWS_SESSION_TOKEN="},
		"command in a host":    {"http://$(id)", true, "no_proxy="},
		"apostrophe in a host": {"http://a'b", true, "no_proxy="},
	} {
		t.Run(name, func(t *testing.T) {
			script := shellenv.Reset(c.endpoint, c.hasKey) + shellenv.Export("LAST", "it's")

			for _, load := range []string{`eval "$0"`, `eval $0`} {
				shell := exec.Command("bash", "-euc", load+"; env", script)
				shell.Env = append([]string{"PATH=" + os.Getenv("PATH")}, earlier...)
				got := strings.Split(string(must.Value(shell.Output())(t)), "\n")

				for want := range strings.FieldsSeq(c.want + " LAST=it's") {
					isSet := slices.ContainsFunc(got, func(v string) bool { return strings.HasPrefix(v, want) })
					if strings.HasSuffix(want, "=") == isSet {
						t.Errorf("%s: want %s, got %q", load, want, got)
					}
				}
			}
		})
	}
}

func TestBypassOfAllHostsStays(t *testing.T) {
	shell := exec.Command("sh", "-c", shellenv.BypassProxy("http://keyward")+`echo "$no_proxy $NO_PROXY"`)
	shell.Env = []string{"PATH=" + os.Getenv("PATH"), "no_proxy=*", "NO_PROXY=*.test"}

	if got := string(must.Value(shell.Output())(t)); got != "* keyward,*.test\n" {
		t.Errorf("got %q", got)
	}
}

// TestConsoleHasTheSameLines keeps the console's copy of the commands up to date.
func TestConsoleHasTheSameLines(t *testing.T) {
	source := string(must.Value(os.ReadFile("../../console/web/pages/access/shell.js"))(t))
	source = strings.ReplaceAll(source, "${hosts}", "localhost")

	for line := range strings.Lines(shellenv.Reset("https://localhost", true)) {
		if !strings.Contains(source, strings.TrimSpace(line)) {
			t.Errorf("shell.js lacks the line %s", line)
		}
	}
}
