package doctor_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"keyward/internal/command/doctor"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func printed(t *testing.T, f diagnosis.Facts, colour bool) (diagnosis.Report, string) {
	t.Helper()
	r := diagnosis.Diagnose(f)
	var out strings.Builder
	if err := doctor.Print(&out, r, doctor.PrintOptions{Colour: colour}); err != nil {
		t.Fatal(err)
	}
	return r, out.String()
}

// The output fits into 80 columns, and has control sequences only with colours.
func TestPrintFitsTheTerminal(t *testing.T) {
	for _, w := range diagnosistest.All(t) {
		_, text := printed(t, w.Facts(), false)
		for line := range strings.Lines(text) {
			if utf8.RuneCountInString(strings.TrimSuffix(line, "\n")) > 80 {
				t.Errorf("too long: %s", line)
			}
		}
		if strings.Contains(text, "\x1b") {
			t.Errorf("control sequences without colours: %q", text)
		}
	}
	if _, text := printed(t, diagnosistest.Healthy(t).Facts(), true); !strings.Contains(text, "\x1b[32m✓") {
		t.Errorf("no colours: %q", text)
	}
}

// Names cannot control the terminal or begin a line of their own.
func TestPrintShowsOddNames(t *testing.T) {
	for _, w := range diagnosistest.All(t) {
		f := w.Facts()
		f.Stores[0].Key = &diagnosis.Key{Name: "alias/shop", Denied: "arn:aws:iam::111122223333:user/eve is not authorized"}
		_, text := printed(t, diagnosistest.WithOddNames(f), false)
		if strings.ContainsAny(text, "\x1b\u202e") || strings.Contains(text, "\nRUN") || !strings.Contains(text, `\x1b[2J\nRUN`) {
			t.Errorf("%q", text)
		}
	}
}

// continued matches the end of a line that a shell joins with the next one.
var continued = regexp.MustCompile(` \\\n *`)

// A shell reads the printed commands as they are in the report.
func TestPrintedCommandsCanBePasted(t *testing.T) {
	for _, w := range diagnosistest.All(t) {
		r, text := printed(t, w.Facts(), false)
		joined := continued.ReplaceAllString(text, " ")
		for _, s := range r.KeyStores[0].Repair {
			for line := range strings.Lines(s.Command) {
				if !strings.Contains(joined, " "+strings.TrimSpace(line)+"\n") {
					t.Errorf("missing: %s", line)
				}
			}
		}
	}
}

// The offer of --fix precedes the commands, and exists only if --fix can do a step.
func TestFixIsOffered(t *testing.T) {
	offers := 0
	for _, w := range append(diagnosistest.All(t), diagnosistest.Healthy(t)) {
		r, text := printed(t, w.Facts(), false)
		want := slices.ContainsFunc(r.KeyStores[0].Repair, func(s diagnosis.Step) bool {
			return len(s.Calls) > 0 && !s.Deletes || s.Procedure().Name == diagnosis.ProcedureResetPassword
		})
		_, rest, offered := strings.Cut(text, "keyward doctor --fix")
		if offered != want || offered != (want && strings.Contains(rest, "\nDo ")) {
			t.Errorf("want an offer: %v\n%s", want, text)
		}
		if offered {
			offers++
		}
	}
	if offers == 0 {
		t.Error("no report offers --fix")
	}
}

// A reason may end with an error message that has its own period.
func TestSkippedCheckEndsWithOnePeriod(t *testing.T) {
	for _, why := range []string{"the request failed", "the request failed."} {
		report := diagnosis.Diagnose(diagnosistest.Healthy(t).Facts())
		report.KeyStores[0].Unknown = []diagnosis.Unknown{{Why: why, Optional: true}}

		var out strings.Builder
		if err := doctor.Print(&out, report, doctor.PrintOptions{}); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), "Not checked: the request failed.\n") {
			t.Errorf("with the reason %q:\n%s", why, &out)
		}
	}
}
