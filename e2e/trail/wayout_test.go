//go:build long

package trail

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
)

// TestWayOutOfAFullDisk fills a disk with calls, restarts keyward on it, and types the steps of the manual.
func TestWayOutOfAFullDisk(t *testing.T) {
	const size, caller = 64 << 20, "arn:aws:iam::111122223333:user/admin ("
	dir, work := t.TempDir(), t.TempDir()
	disktest.Mount(t, dir, size)
	i := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "data")})
	key := apitest.CreateKey(t, i)
	sealed := apitest.EncryptText(t, i, key)
	i.Shell(work, "keyward admin trail follow --once --start oldest --position position", "")
	client, noise := i.KMS(), make([]byte, 5000)
	flood := func(calls int) (err error) {
		for ; calls > 0 && err == nil; calls-- {
			must.Get(rand.Read(noise))
			context := map[string]string{"noise": base64.StdEncoding.EncodeToString(noise)}
			_, err = client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("a"), EncryptionContext: context})
		}
		return err
	}
	must.Do(t, flood(1000))
	i.Shell(work, "keyward admin trail deliver", "")
	fill := func() {
		for failures := 0; failures < 5; { // after a failure, the journal may go on in an unused file
			if failures++; flood(1) == nil {
				failures, _ = 0, flood(size)
			}
		}
		disktest.Fill(t, dir)
	}
	fill()
	unwrapped := strings.Join(strings.Fields(i.Shell(work, "fails keyward doctor 2>&1", "")), " ")
	keywardtest.WantTexts(t, unwrapped, "The disk with "+i.Data, caller, "admin trail remove")
	i.Await("the log to name the caller", func() bool { return strings.Contains(i.Log(), caller) })
	remote := whileFull(t, i, fill, `unset KEYWARD_DATA
keyward doctor 2>&1 || echo "doctor: status $?"
keyward admin ready 2>&1 || echo "ready: status $?"`)
	keywardtest.WantTexts(t, remote, "doctor: status ", "ready: status ")
	if !strings.Contains(keywardtest.Unwrap(remote), "A disk is full") || strings.Contains(remote, caller) || strings.Contains(remote, dir) {
		t.Errorf("without the data directory: %s", remote)
	}
	keywardtest.WantTexts(t, i.Shell(work, "fails keyward admin trail remove --before 2026-01-02T15:04:05Z 2>&1", ""), "stop keyward up")

	i.Kill()
	disktest.Fill(t, dir)
	i.Up()
	i.Kill()
	disktest.Fill(t, dir)
	keywardtest.WantTexts(t, i.Shell(work, `head -c 32 /dev/urandom > other.key
fails keyward admin trail remove --before 2026-01-02T15:04:05Z --seal-key other.key 2>&1
fails keyward admin trail remove --before 2999-01-02T15:04:05Z 2>&1`, ""), "to unlock the root key, specify", "in the future")
	before := time.Now().UTC().Format(time.RFC3339Nano)
	keywardtest.WantTexts(t, i.Shell(work, "fails keyward admin trail remove --before "+before+" 2>&1", ""), "are not in any audit log file", "nothing was removed")
	steps := keywardtest.Script(keywardtest.Blocks(t, "../../docs/troubleshooting/disaster-recovery.md", "full-disk", "sh"))
	out := i.Shell(work, "exec 2>&1; OTHER_DISK=. BEFORE="+before+"\n"+steps+"\nkeyward admin trail verify", "")
	keywardtest.WantTexts(t, out, ": valid\n", "removed by admin trail remove: the events before ", ": no findings")
	_, free := installation.Dir(dir).Space()
	if file := must.Get(os.Stat(filepath.Join(i.Data, "keyward.db"))); free < size/2 || file.Size() > 4<<20 {
		t.Errorf("%.0f bytes are free, and the database has %d:\n%s", free, file.Size(), out)
	}

	i.Up()
	if used := must.Get(i.KMS().GetKeyLastUsage(t.Context(), &kms.GetKeyLastUsageInput{KeyId: key})); used.KeyLastUsage.Timestamp == nil {
		t.Error("the key has lost its last use")
	}
	apitest.CheckDecrypts(t, i, sealed)
	i.AwaitHSMs()
	keywardtest.WantTexts(t, i.Shell(work, `keyward admin trail follow --once --position position 2>&1
keyward admin trail deliver
keyward admin trail verify
(umask 077; head -c 24 /dev/urandom | base64 > passphrase)
TMPDIR=$PWD keyward admin backup --to night.kwb --passphrase-file passphrase
keyward admin restore night.kwb --data restored --passphrase-file passphrase
keyward admin trail verify --data restored`, ""), "may be missing", `"eventName":"RemoveEvents"`, ": valid, but incomplete")
	keywardtest.WantTexts(t, scrapeMetrics(t, i), "keyward_audit_export_gap 1")
}

// whileFull returns the output of a script that ran while keyward could store no event.
//
// A full disk does not guarantee that: keyward serves requests again whenever packing frees a journal file.
// In that case, whileFull calls fill and repeats the script.
func whileFull(t *testing.T, i *keywardtest.Installation, fill func(), script string) string {
	t.Helper()

	const attempts = 8 // more than the number of journal files that fit on the disk
	for range attempts {
		before := storedBatches(t, i)
		out := i.Shell(t.TempDir(), script, "")
		if storedBatches(t, i) == before {
			return out
		}

		t.Log("keyward found room for more events")
		fill()
	}

	t.Fatalf("keyward still stores events after its disk was filled %d times", attempts)
	return ""
}

// storedBatches returns the number of successful writes of audit events.
func storedBatches(t *testing.T, i *keywardtest.Installation) int {
	t.Helper()

	metrics := apitest.Scrape(t, i)
	counter := func(name string) int {
		_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
		value, _, _ := strings.Cut(rest, "\n")
		return must.Get(strconv.Atoi(value))
	}
	return counter("keyward_events_write_seconds_count") - counter("keyward_events_write_errors_total")
}
