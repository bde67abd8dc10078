//go:build long

package drill

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

var (
	procedure  = regexp.MustCompile(`(?m)^keyward key-store (\S+) cks-`)
	manualStep = regexp.MustCompile(`-custom-key-store |--username kmsuser`)
)

// checkProcedures compares the `keyward key-store` subcommands that drill stop has printed.
func checkProcedures(t *testing.T, out string, want ...string) {
	t.Helper()
	t.Log(out)

	var got []string
	for _, match := range procedure.FindAllStringSubmatch(out, -1) {
		got = append(got, match[1])
	}
	if !slices.Equal(got, want) || manualStep.MatchString(out) {
		t.Errorf("drill stop ran %q, want %q and no manual steps", got, want)
	}
}

// TestStopRunsProcedures stops drills from a shell that has no terminal and no valid credentials.
func TestStopRunsProcedures(t *testing.T) {
	t.Parallel()
	shared := start(t)

	for _, c := range []struct{ situation, procedure string }{
		{"user-not-found", "reset-password"},
		{"network-errors", "connect"},
		{"user-mfa", "reset-password"},
		{"locked-while-connected", "reset-password"},
		{"locked-with-quorum", "reset-password"},
		{"cluster-deleted", "move"},
		{"orphans", "delete-orphans"},
	} {
		t.Run(c.situation, func(t *testing.T) {
			s := shared.in(t)
			s.must("start", c.situation)

			dir := t.TempDir()
			out := s.Shell(dir, `unset "${!AWS_@}"
AWS_SESSION_TOKEN=stale keyward drill stop --json record`, "")
			checkProcedures(t, out, c.procedure)

			if readRecord(t, filepath.Join(dir, "record"))[0].NoticedAfter != 0 {
				t.Error("the repair's calls were attributed to the operator")
			}
		})
	}
}

// TestStopAfterFailedProcedure has a second fault, which only a failed connection reveals.
func TestStopAfterFailedProcedure(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	s := start(t)

	s.must("start", "disconnected")
	s.script("aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password typo123")

	out := s.must("stop")
	checkProcedures(t, out, "connect", "reset-password")
	if !strings.Contains(out, "INVALID_CREDENTIALS") {
		t.Error("drill stop does not report why the first command failed")
	}
}
