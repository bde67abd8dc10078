//go:build long

package releases

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// backupsDir has the full backup and the continuous backup of an archive.
const backupsDir = "backups"

// eventLifetime is a day shorter than the time for which keyward keeps events.
const eventLifetime = 89 * 24 * time.Hour

// deferredUse lists the calls of one operation with one key. Their indexing was deferred.
type deferredUse struct {
	Key, Operation string
	Requests       []string
	Since          time.Time
	InFullBackup   bool
}

// checkContinuous opens the data directory of an archive that saveContinuous has made, and restores
// its backups.
func checkContinuous(t *testing.T, dir string) {
	var saved results
	must.Do(t, json.Unmarshal(readFile(t, dir, "results.json"), &saved))

	t.Run("data", func(t *testing.T) {
		checkDeferred(t, filepath.Join(dir, "data"), &saved, saved.Deferred)
	})

	t.Run("backup directory", func(t *testing.T) {
		uses := slices.DeleteFunc(slices.Clone(saved.Deferred), func(u deferredUse) bool {
			return !u.InFullBackup
		})
		checkDeferred(t, restoreFrom(t, dir, filepath.Join(dir, backupsDir)), &saved, uses)
	})

	t.Run("continuous file", func(t *testing.T) {
		data := restoreFrom(t, dir, onlyFile(t, dir, "continuous/*.kwb"))
		i := keywardtest.Start(t, keywardtest.Options{Data: data})
		i.AwaitHSMs()
		saved.checkCalls(t, i)

		if saved.Restore.Backup != "" { // from 0.9.0 on, only the full backup has its contents
			saved.Restore.check(t, i)
		}
	})
}

// onlyFile returns the one backup file of an archive that matches a pattern.
func onlyFile(t *testing.T, dir, pattern string) string {
	t.Helper()
	files := must.Get(filepath.Glob(filepath.Join(dir, backupsDir, pattern)))
	if len(files) != 1 {
		t.Fatalf("%s matches %q, want one file", pattern, files)
	}
	return files[0]
}

// restoreFrom checks and restores a backup file or directory with the passphrase in dir.
func restoreFrom(t *testing.T, dir, source string) (data string) {
	t.Helper()
	data = filepath.Join(t.TempDir(), "data")
	passphrase := filepath.Join(dir, "passphrase")
	args := []string{"admin", "restore", source, "--data", data, "--passphrase-file", passphrase}

	run(t, keywardtest.Binary(t), append(args, "--check")...)
	run(t, keywardtest.Binary(t), append(args, "--seal-key", filepath.Join(data, "seal.key"))...)
	return data
}

// checkDeferred checks the keys, the events and the audit log of a data directory. The events are
// checked again after a clean shutdown, which completes the index.
func checkDeferred(t *testing.T, data string, saved *results, uses []deferredUse) {
	t.Helper()
	if len(uses) == 0 {
		t.Fatal("the archive lists no deferred events")
	}

	i := keywardtest.Start(t, keywardtest.Options{Data: data})
	for _, use := range uses {
		use.check(t, i)
	}
	i.AwaitHSMs()
	saved.checkCalls(t, i)
	i.Stop()

	i.Up()
	for _, use := range uses {
		use.check(t, i)
	}
	i.Shell("", "keyward admin trail deliver; keyward admin trail verify", "")
}

// check requires that the calls are found by their key, and that each is counted once.
func (u deferredUse) check(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	if time.Since(u.Since) > eventLifetime {
		return
	}

	want := slices.Sorted(slices.Values(u.Requests))
	if got := u.lookUp(t, i); !slices.Equal(got, want) {
		t.Errorf("%s with %s: found the requests %q, want %q", u.Operation, u.Key, got, want)
	}

	var out operator.GetKeyUseOutput
	in := &operator.GetKeyUseInput{KeyId: &u.Key, Since: &u.Since}
	must.Do(t, operatorclient.New(i.Config()).Call(t.Context(), "GetKeyUse", in, &out))

	var count int64
	for _, use := range out.Uses {
		if *use.Operation == u.Operation {
			count += *use.Count
		}
	}
	if count != int64(len(want)) {
		t.Errorf("%s with %s: counted %d calls, want %d", u.Operation, u.Key, count, len(want))
	}
}

// lookUp returns the sorted request IDs of the events with the key and the operation.
func (u deferredUse) lookUp(t *testing.T, i *keywardtest.Installation) (requests []string) {
	t.Helper()
	client := cloudtrail.NewFromConfig(i.Config(), func(o *cloudtrail.Options) {
		o.Retryer = retry.AddWithMaxAttempts(retry.NewStandard(), 10) // two lookups per second
	})
	out := must.Value(client.LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{
		LookupAttributes: []types.LookupAttribute{
			{AttributeKey: types.LookupAttributeKeyResourceName, AttributeValue: &u.Key},
		},
	}))(t)

	for _, event := range out.Events {
		if *event.EventName == u.Operation {
			var record struct{ RequestID string }
			must.Do(t, json.Unmarshal([]byte(*event.CloudTrailEvent), &record))
			requests = append(requests, record.RequestID)
		}
	}

	slices.Sort(requests)
	return requests
}
