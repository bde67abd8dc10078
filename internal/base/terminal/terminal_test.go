package terminal_test

import (
	"os/exec"
	"strings"
	"testing"
	"unicode/utf8"

	"keyward/internal/base/terminal"
)

// texts are names that people or attackers could choose.
var texts = []string{
	"", "plain", "a b", "it's", "=ls", "~", "*", "-x", `"$HOME" $(id) \ !x`, "a;b&c|d>e", "\x1b]0;title\a", "two\nlines", "'\r", "\u202egnp.exe", "\xff\xfe", "\u009b2J", "a\tb'!\\", "ä€😀",
}

func TestCommandInBash(t *testing.T) { checkShell(t, "bash") }

// checkShell checks that a shell reads each word of a command as it was.
func checkShell(t *testing.T, shell string) {
	command := terminal.Command(append([]string{"printf", `%s\0`}, texts...)...)
	out, err := exec.Command(shell, "-c", command).Output()
	if err != nil || string(out) != strings.Join(texts, "\x00")+"\x00" {
		t.Errorf("%v\n%s\n%q", err, command, out)
	}
	out, err = exec.Command(shell, "-c", terminal.Commandf("X=%s; printf a=%s%d%s", "a b", "c'd", 7, terminal.Shell(`"$X"`))).Output()
	if err != nil || string(out) != "a=c'd7a b" {
		t.Errorf("%v %q", err, out)
	}
}

func TestNothingControlsTheTerminal(t *testing.T) {
	for _, text := range texts {
		for _, shown := range []string{terminal.Visible(text), terminal.Command(text)} {
			if strings.ContainsAny(shown, "\x1b\a\n\r\t\u202e\u009b") || !utf8.ValidString(shown) {
				t.Errorf("%q becomes %q", text, shown)
			}
		}
	}
	for text, want := range map[string]string{
		"ä€😀 it's": "ä€😀 it's", "a\x1b[2J\n\u202eb": `a\x1b[2J\n\u202eb`, "a    b": `a \x20 \x20b`, "\u3164": `\u3164`,
	} {
		if got := terminal.Visible(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
	if got := terminal.JSON("{\n\"ä\u009b\U000e0001\"}"); got != "{\n\"ä\\u009b\\udb40\\udc01\"}" {
		t.Errorf("%q", got)
	}
	if got := terminal.VisibleLines("a\nb\x1b"); got != "a\nb\\x1b" {
		t.Errorf("%q", got)
	}
}
