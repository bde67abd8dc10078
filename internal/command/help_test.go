package command

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestTopLevelHelpFitsOneScreen(t *testing.T) {
	help, _, status := keyward(t, "--help")
	if status != 0 || strings.Count(help, "\n") > 45 || regexp.MustCompile(`.{81}`).MatchString(help) {
		t.Errorf("want status 0 and at most 45 lines of 80 columns, got status %d:\n%s", status, help)
	}
}

func TestHelpLevels(t *testing.T) {
	for _, c := range []struct{ line, shown, omitted string }{
		{"--help", "$ keyward up", "create-account"},
		{"admin --help", "Backup and disaster recovery:\n  backup ", "seal add"},
		{"help --all", "\n  admin seal add ", "login-credentials"},
		{"help --all admin", "\n  admin seal add ", "xks-proxy"},
		{"admin hsm-hosts --help", "Usage: keyward admin hsm-hosts [flags]", "Examples:"},
	} {
		help, _, status := keyward(t, c.line)
		if status != 0 || !strings.Contains(help, c.shown) || strings.Contains(help, c.omitted) {
			t.Errorf("%s: want %q without %q, got status %d:\n%s", c.line, c.shown, c.omitted, status, help)
		}
	}
}

func TestHelpExamplesParse(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("node.yaml", []byte("database: postgres:///keyward\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for command := range examples {
		help, _, _ := keyward(t, command+" --help")
		_, script, _ := strings.Cut(strings.ReplaceAll(help, "\\\n", ""), "\nExamples:\n")
		lines := regexp.MustCompile(`(?m)^  keyward .*`).FindAllString(script, -1)
		if len(lines) == 0 {
			t.Errorf("%s shows no examples", command)
		}

		for _, line := range lines {
			if err := CheckUsage(strings.Fields(line)[1:]); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}
	}
}
