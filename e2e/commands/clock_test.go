//go:build long

package commands

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	_ "modernc.org/sqlite"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
)

// TestGapOfTheClock starts an installation after a night, then with a clock that jumps over the waiting periods of two keys, and a year later.
// In between, an old copy of the data directory brings a destroyed key back. In the end, the clock goes back.
func TestGapOfTheClock(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	doom := func(days int32) string {
		made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
		if err == nil {
			_, err = i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: made.KeyMetadata.Arn, PendingWindowInDays: aws.Int32(days)})
		}
		if err != nil {
			t.Fatal(err)
		}
		return *made.KeyMetadata.KeyId
	}
	first, second, program := doom(7), doom(20), i.Binary
	start := func(ahead time.Duration, args ...string) {
		i = keywardtest.Start(t, keywardtest.Options{Data: i.Data, Args: append(args, "--empty"), Binary: keywardtest.WithWrongClock(t, program, ahead)})
	}
	run := func(script string) string { return i.Shell(t.TempDir(), "exec 2>&1; "+script, "") }
	const metrics = `curl -fsS "$AWS_ENDPOINT_URL/metrics"`
	left := func(n string) {
		t.Helper()
		i.Await(n+" keys to be left", func() bool { return strings.Contains(run(metrics), "\nkeyward_keys "+n+"\n") })
	}
	named := func(key string) {
		t.Helper()
		i.Await("the log to name the key", func() bool { return strings.Contains(i.Log(), key) })
		for _, script := range []string{"keyward clock show", "keyward doctor || true", metrics} {
			if said := run(script); !strings.Contains(said, key) {
				t.Errorf("%s does not name the key:\n%s", script, said)
			}
		}
	}
	horizon := func(query string) (value string) {
		t.Helper()
		db, err := sql.Open("sqlite", "file:"+filepath.Join(i.Data, "keyward.db"))
		if err == nil {
			err = errors.Join(db.QueryRow(query).Scan(&value), db.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		return value
	}

	i.Stop()
	start(12 * time.Hour)
	if said := keywardtest.Unwrap(run("keyward clock show; keyward doctor || true")) + i.Log(); strings.Contains(said, "clock confirm") || strings.Contains(said, "may be wrong") {
		t.Errorf("after a night:\n%s", said)
	}

	i.Stop()
	if stored := horizon(`SELECT value FROM setting WHERE name = 'clock.horizon'`); !strings.Contains(stored, `"waited"`) {
		t.Errorf("a short run does not count: %s", stored)
	}
	old := filepath.Join(t.TempDir(), "old")
	run(fmt.Sprintf("cp -a '%s' '%s'", i.Data, old))
	start(8 * day)
	named(first)
	if said := run("keyward clock confirm"); !strings.Contains(said, first) || strings.Contains(said, second) {
		t.Errorf("clock confirm: %s", said)
	}
	left("1")

	i.Stop()
	run(fmt.Sprintf("rm -r '%s'; mv '%s' '%[1]s'", i.Data, old))
	start(8 * day)
	named(first)
	if _, err := i.KMSAhead(8*day).CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: &first}); err != nil {
		t.Fatal(err)
	}
	run("keyward clock confirm")

	i.Stop()
	horizon(`DELETE FROM setting WHERE name = 'clock.horizon' RETURNING value`) // earlier releases have none
	run("keyward admin mark-as-test --yes")
	start(21*day, "--dev")
	named(second)
	run("keyward clock advance 1s")
	left("1")

	i.Stop()
	start(400 * day) // no key is due, but all events are
	i.Await("the log to warn", func() bool { return strings.Contains(i.Log(), "skipped more than a week") })
	for _, c := range [][2]string{
		{metrics, "keyward_clock_gap_seconds 3.27"}, {"keyward doctor || true", "The clock has jumped forward"}, {"keyward clock confirm", "deletes the audit events"},
	} {
		if said := run(c[0]); !strings.Contains(keywardtest.Unwrap(said), c[1]) {
			t.Errorf("%s does not say %q:\n%s", c[0], c[1], said)
		}
	}

	i.Stop()
	start(397 * day)
	out, err := i.KMSAhead(397*day).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &first, PendingWindowInDays: aws.Int32(7)})
	if err != nil {
		t.Fatal(err)
	}
	if wait := time.Until(*out.DeletionDate) - 400*day; wait.Round(day) != 7*day {
		t.Errorf("once the clock is corrected, the key is deleted in %v", wait)
	}
	if said := run("keyward clock show; keyward clock confirm >/dev/null 2>&1; keyward clock show"); strings.Count(said, "has gone back") != 1 {
		t.Errorf("before and after the confirmation:\n%s", said)
	}
}

// TestClock advances the installation's clock, which must stay advanced after a restart.
func TestClock(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	dir := t.TempDir()
	if out := i.Shell(dir, "keyward clock advance 30d", ""); !strings.Contains(out, "720h0m0s ahead") {
		t.Errorf("clock advance: %s", out)
	}
	i.Kill()
	i.Up()
	if out := i.Shell(dir, "keyward clock", ""); !strings.Contains(out, "720h0m0s ahead") {
		t.Errorf("after a restart: %s", out)
	}
	// Signatures are checked against the machine's clock, so calls still succeed.
	if n := apitest.CountKeys(t, i); n != 0 {
		t.Errorf("%d keys", n)
	}
}
