package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// createAccessKey returns the ID of a new user's access key.
func (s *site) createAccessKey(user string) string {
	s.t.Helper()
	client := iam.NewFromConfig(s.client)

	must.Value(client.CreateUser(s.t.Context(), &iam.CreateUserInput{UserName: &user}))(s.t)
	out := must.Value(client.CreateAccessKey(s.t.Context(), &iam.CreateAccessKeyInput{UserName: &user}))(s.t)
	return *out.AccessKey.AccessKeyId
}

func (s *site) deleteAccessKey(user, id string) {
	s.t.Helper()
	in := &iam.DeleteAccessKeyInput{UserName: &user, AccessKeyId: &id}
	must.Value(iam.NewFromConfig(s.client).DeleteAccessKey(s.t.Context(), in))(s.t)
}

// inPlace is like restoration, but also looks at the file's neighbours.
func (s *site) inPlace(file string) Restoration {
	r := s.restoration(file)
	r.Place = file
	return r
}

// wantStop expects a restore to stop because of one resource, and to leave nothing behind.
func wantStop(t *testing.T, r Restoration, resource string) {
	t.Helper()
	if _, err := Restore(t.Context(), r); !errors.Is(err, ErrRevokedAccess) || exists(r.Data) {
		t.Fatalf("restoring %s: %v; the directory exists: %t", resource, err, exists(r.Data))
	}

	found := must.Value(Check(t.Context(), r))(t).Undone.Revocations
	if len(found) != 1 || !strings.Contains(found[0].Resource, resource) {
		t.Errorf("the revocations are %q, want %s", found, resource)
	}
}

func TestRestoreStopsAtRevokedAccess(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	leaked := s.createAccessKey("app")
	older := s.backUp()

	s.createAccessKey("newcomer")
	s.createKey()
	s.backUp()
	must.Value(Restore(t.Context(), s.inPlace(older)))(t) // access was only added

	s.deleteAccessKey("app", leaked)
	r := s.inPlace(older)
	r.Original = s.config.Data
	wantStop(t, r, leaked)

	newest := s.newJob().save()
	r = s.inPlace(older)
	wantStop(t, r, leaked)

	r.Approve = func(Undone) error { return nil }
	if restored := must.Value(Restore(t.Context(), r))(t); len(restored.Undone.Revocations) != 1 {
		t.Errorf("an approved restore lists %q", restored.Undone.Revocations)
	}

	r = s.inPlace(newest)
	r.Original = s.config.Data
	must.Value(Restore(t.Context(), r))(t)
}

func TestRestoreStopsAtRemovedSeal(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	stolen := installation.SealConfig{SealKey: filepath.Join(t.TempDir(), "stolen.key")}
	change := func(f func(*rootkey.Seals) error) {
		must.Do(t, installation.ChangeSeals(t.Context(), s.config, f))
	}

	change(func(seals *rootkey.Seals) error {
		_, _, err := seals.Add(rootkey.KeyFile(stolen.SealKey))
		return err
	})
	older := s.backUp()
	change(func(seals *rootkey.Seals) error {
		_, err := seals.Remove(2)
		return err
	})
	s.backUp()

	r := s.inPlace(older)
	must.Value(Restore(t.Context(), r))(t) // with another seal, the restore drops the stolen one

	r = s.inPlace(older)
	r.SealConfig = stolen
	wantStop(t, r, "seal 2")
}

func TestRestoreOverOtherData(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	leaked := s.createAccessKey("app")
	r := s.restoration(s.backUp())
	restored := must.Value(Restore(t.Context(), r))(t)
	rehearsal := s.startRestored(r)

	time.Sleep(time.Until(restored.Made.Add(time.Second))) // the date of a backup has no fractions
	s.createAccessKey("newcomer")
	newest := s.backUp()
	over := func(other *site) Restoration {
		r := s.inPlace(newest)
		r.Original = other.config.Data
		return r
	}

	// Neither has revoked the access that it lacks.
	must.Value(Restore(t.Context(), over(rehearsal)))(t)
	if undone := must.Value(Restore(t.Context(), over(startSite(t))))(t).Undone; len(undone.Sources) > 0 {
		t.Errorf("another installation counts as newer data: %q", undone.Sources)
	}

	rehearsal.deleteAccessKey("app", leaked)
	wantStop(t, over(rehearsal), leaked)
}

func TestUnreadableNewerDataBlocksNoRestore(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	leaked := s.createAccessKey("app")
	older := s.backUp()
	s.deleteAccessKey("app", leaked)
	newer := s.backUp()
	newest := s.backUp()
	s.stop()

	wantWarning := func(r Restoration, source string) {
		t.Helper()
		if undone := must.Value(Restore(t.Context(), r))(t).Undone; !slices.Contains(undone.Uncompared, source) {
			t.Errorf("the restore reports %q as not compared, want %s", undone.Uncompared, source)
		}
	}

	t.Log("A corrupted file does not hide the one before it.")
	flipByte(t, newest, 2000)
	wantStop(t, s.inPlace(older), leaked)
	flipByte(t, newer, 2000)
	wantWarning(s.inPlace(older), newer)

	corrupted, hanging := t.TempDir(), t.TempDir()
	writeFile(t, filepath.Join(corrupted, installation.SQLiteFile), "no database")
	fifo := filepath.Join(hanging, installation.URLFile)
	must.Do(t, syscall.Mkfifo(fifo, 0o600))
	t.Cleanup(func() { must.Do(t, must.Get(os.OpenFile(fifo, os.O_RDWR, 0)).Close()) })

	for _, original := range []string{corrupted, hanging} {
		r := s.restoration(older)
		r.Original = original
		r.timeout = time.Second
		wantWarning(r, "the original")
	}
}

// TestNewerFileWithIntactHeader has a file that supersedes the others, and turns out to be unreadable.
func TestNewerFileWithIntactHeader(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	leaked := s.createAccessKey("app")
	older := s.backUp()
	s.deleteAccessKey("app", leaked)
	job := s.newJob()
	job.save()
	newest := job.save()

	r := s.inPlace(older)
	r.Progress = func(step string, _ time.Duration) {
		if strings.HasPrefix(step, "comparing") {
			must.Do(t, os.Truncate(newest, 100))
		}
	}
	if _, err := Restore(t.Context(), r); !errors.Is(err, ErrRevokedAccess) {
		t.Errorf("restoring: %v", err)
	}
}

func TestRestoreNamesBrokenKeys(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	intact, broken := s.createKey(), s.createKey()
	s.edit(`UPDATE kms_key SET wrapped = x'00' WHERE id = ?`, broken.id)
	written, _ := Write(t.Context(), s.request())

	r := s.restoration(written.Path)
	restored := must.Value(Restore(t.Context(), r))(t)

	if !slices.ContainsFunc(restored.Notes(r.Data), func(n Note) bool { return strings.Contains(n.Text, broken.id) }) {
		t.Errorf("the notes do not name the broken key: %q", restored.Notes(r.Data))
	}
	must.Do(t, s.startRestored(r).decrypt(intact))
}

func TestUsageIsTrackedFromTheRestore(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()
	r := s.restoration(s.backUp())

	began := time.Now().Truncate(time.Millisecond)
	must.Value(Restore(t.Context(), r))(t)
	restored := s.startRestored(r)

	in := &kms.GetKeyLastUsageInput{KeyId: &key.id}
	last := must.Value(kms.NewFromConfig(restored.client).GetKeyLastUsage(t.Context(), in))(t)

	var counts operator.GetKeyUseOutput
	must.Do(t, restored.request().Call(t.Context(), "GetKeyUse", &operator.GetKeyUseInput{KeyId: &key.id}, &counts))

	if last.TrackingStartDate.Before(began) || counts.CountedSince.Before(began) {
		t.Errorf("restored at %v, but tracked since %v and counted since %v",
			began, last.TrackingStartDate, counts.CountedSince)
	}
}

func TestRestoreKeepsGuardrails(t *testing.T) {
	t.Parallel()
	const account = "444455556666"
	s := startSite(t)
	team := keywardtest.CreateTeam(t, s.client, account)

	older := s.backUp()
	keywardtest.AttachGuardrail(t, s.client, account, keywardtest.Freeze)
	r := s.inPlace(s.backUp())
	wantStop(t, s.inPlace(older), account)

	must.Value(Restore(t.Context(), r))(t)
	restored := s.startRestored(r).client
	restored.Credentials = team.Credentials
	if _, err := iam.NewFromConfig(restored).ListUsers(t.Context(), nil); !strings.Contains(fmt.Sprint(err), "AccessDenied") {
		t.Errorf("after the restore, a frozen team got %v", err)
	}
}
