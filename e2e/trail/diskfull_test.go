//go:build long

package trail

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"golang.org/x/sys/unix"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	operation "keyward/internal/operator"
)

// TestFullDisk fills the disk of an installation, which must warn a week before. Then calls must fail, because their events cannot be stored,
// and no answered call may be lost. Once there is space again, the same process must continue.
func TestFullDisk(t *testing.T) {
	const size = 64 << 20
	dir := t.TempDir()
	disktest.Mount(t, dir, size)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--trail-days", "3"}, Data: filepath.Join(dir, "data")})
	t.Cleanup(i.Stop) // before the file system is unmounted
	fillUntilWarned(t, i, dir, size/16)
	var release func()
	refusedAndRecovered(t, i, func() {
		last := filepath.Join(dir, "last")
		err := os.WriteFile(last, make([]byte, 256<<10), 0o600)
		release = disktest.Fill(t, dir)
		if err := errors.Join(err, os.Remove(last)); err != nil { // calls use the last space
			t.Fatal(err)
		}
	}, func() { release() })
	if log := i.Log(); !strings.Contains(log, "is full, and requests will fail until you free some space") {
		t.Errorf("the log does not say what to do:\n%s", log)
	}
	i.Await("old files of the trail to be removed", func() bool {
		out := i.Shell(t.TempDir(), `keyward admin trail deliver && keyward admin trail verify || true`, "")
		return strings.HasPrefix(out, "removed by --trail-days: ") && strings.HasSuffix(out, ": valid\n")
	})
}

// fillUntilWarned uses some space of a disk each day until the operator is warned.
func fillUntilWarned(t *testing.T, i *keywardtest.Installation, dir string, daily int) {
	t.Helper()
	client, day := operatorclient.New(i.Config()), int64(24*60*60)
	for n := 0; ; n++ {
		var out operation.ListWarningsOutput
		if err := client.Call(t.Context(), "ListWarnings", &operation.ListWarningsInput{}, &out); err != nil {
			t.Fatal(err)
		}
		var disk unix.Statfs_t
		if err := unix.Statfs(dir, &disk); err != nil {
			t.Fatal(err)
		}
		left := float64(disk.Bavail) * float64(disk.Bsize) / float64(daily)
		if len(out.Warnings) > 0 {
			if left < 7 || left > 9 || !strings.Contains(out.Warnings[0], "will be full on ") {
				t.Errorf("%.1f days before the disk is full: %s", left, out.Warnings)
			}
			keywardtest.WantTexts(t, out.Warnings[0], fmt.Sprintf("keyward admin trail retention --days %d --in-backups 2GB", n))
			return
		}
		if left < 2 {
			t.Fatal("there is no warning")
		}
		if err := errors.Join(
			os.WriteFile(filepath.Join(dir, fmt.Sprint("day", n)), make([]byte, daily), 0o600),
			client.Call(t.Context(), "DeliverTrail", &operation.DeliverTrailInput{}, nil),
			client.Call(t.Context(), "AdvanceClock", &operation.AdvanceClockInput{Seconds: &day}, nil),
		); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFileSizeLimit is TestFullDisk with a limit of the file size (`ulimit -f`) instead, which needs no root.
func TestFileSizeLimit(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	var before unix.Rlimit
	refusedAndRecovered(t, i, func() {
		if err := unix.Prlimit(i.PID(), unix.RLIMIT_FSIZE, nil, &before); err != nil {
			t.Fatal(err)
		}
		if err := unix.Prlimit(i.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 4096, Max: before.Max}, nil); err != nil {
			t.Fatal(err)
		}
	}, func() {
		if err := unix.Prlimit(i.PID(), unix.RLIMIT_FSIZE, &before, nil); err != nil {
			t.Fatal(err)
		}
	})
	if log := i.Log(); !strings.Contains(log, "requests will fail until") {
		t.Errorf("the log does not say what to do:\n%s", log)
	}
}

// refusedAndRecovered checks that calls fail after take, which stops the process from writing files, and succeed after give.
func refusedAndRecovered(t *testing.T, i *keywardtest.Installation, take, give func()) {
	t.Helper()
	a := &answers{}
	client := recordedKMS(i, a)
	created, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	key, pid := created.KeyMetadata.KeyId, i.PID()
	take()
	n := 0
	for callSomething(t, client, key, n) == nil { // existing files may have room for some more events
		if n++; n > 5000 {
			t.Fatal("calls still succeed although nothing can be written")
		}
	}
	refused := len(a.ids) - 1
	t.Logf("%d calls were answered before the first was refused", n)
	everythingIsRefused(t, i, key)
	if out := i.Shell(t.TempDir(), "keyward admin ready 2>&1 || true", ""); !strings.Contains(out, "audit events cannot be stored") {
		t.Errorf("while all calls are refused, admin ready prints %q", out)
	}
	give()
	i.Shell(t.TempDir(), "keyward admin ready", "") // before any call, as behind a load balancer
	for n := range 8 {
		if err := callSomething(t, client, key, n); err != nil {
			t.Errorf("call %d after there is space again: %v", n, err)
		}
	}
	if i.PID() != pid {
		t.Error("another process goes on")
	}
	events := map[string]int{}
	for _, e := range apitest.LookUp(t, i, cloudtrail.LookupEventsInput{}) {
		events[apitest.RequestID(t, e)]++
	}
	for n, id := range a.ids {
		if want := map[bool]int{true: 0, false: 1}[n == refused]; events[id] != want {
			t.Errorf("answer %d of %d has %d events, want %d", n, len(a.ids), events[id], want)
		}
	}
}

// everythingIsRefused checks that calls of all services fail with an internal error, including a call that is always rejected.
func everythingIsRefused(t *testing.T, i *keywardtest.Installation, key *string) {
	t.Helper()
	client := i.KMS()
	for name, c := range map[string]struct {
		call func() error
		code string
	}{
		"describe": {func() error {
			_, err := client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: key})
			return err
		}, "KMSInternalException"},
		"create": {func() error {
			_, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
			return err
		}, "KMSInternalException"},
		"decrypt an invalid ciphertext": {func() error {
			_, err := client.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: []byte("x")})
			return err
		}, "KMSInternalException"},
		"clusters": {func() error {
			_, err := i.CloudHSM().DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{})
			return err
		}, "CloudHsmInternalFailureException"},
		"identity": {func() error {
			_, err := sts.NewFromConfig(i.Config()).GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{})
			return err
		}, "InternalFailure"},
		"lookup": {func() error {
			_, err := cloudtrail.NewFromConfig(i.Config()).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{})
			return err
		}, "InternalFailure"},
	} {
		err := c.call()
		var response *smithyhttp.ResponseError
		if !errors.As(err, &response) || response.HTTPStatusCode() != http.StatusInternalServerError || !strings.Contains(fmt.Sprint(err), c.code) {
			t.Errorf("%s: %v, want 500 %s", name, err, c.code)
		}
	}
}
