//go:build long

package fleet

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/cloudhsm"
)

// pid returns the process id of an HSM. It waits until the HSM is running.
func (w *installation) pid(hsm string) int {
	w.Helper()
	var p *process
	w.eventually(hsm+" runs", func(context.Context) error {
		if u := w.fleet.unit(hsm); u != nil {
			p = u.running.Load()
		}
		if p == nil {
			return errNotRunning
		}
		return nil
	})
	return p.cmd.Process.Pid
}

func (w *installation) kill(hsm string, s syscall.Signal) {
	w.Helper()
	w.must(syscall.Kill(w.pid(hsm), s))
}

// lose kills an HSM and deletes its directory.
func (w *installation) lose(hsm string) {
	w.Helper()
	w.must(os.RemoveAll(w.fleet.folder(hsm)))
	w.kill(hsm, syscall.SIGKILL)
}

func (w *installation) asAdmin(cluster string) *hsmclient.Cluster {
	w.Helper()
	client := w.client(cluster)
	w.eventually("the admin can log in", func(ctx context.Context) error {
		_, err := client.Login(ctx, hsmclient.Credentials{User: "admin", Role: hsmproto.RoleAdmin, Password: secret.FromString(password)})
		return err
	})
	return client
}

// eventually retries what an operator would retry.
func (w *installation) eventually(what string, try func(context.Context) error) {
	w.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	wait.Success(w, maxWait, "the state in which "+what, func() error { return try(ctx) })
}

func (w *installation) createUser(client *hsmclient.Cluster, name string) {
	w.Helper()
	w.eventually("a user can be created", func(ctx context.Context) error {
		_, err := client.CreateUser(ctx, name, hsmproto.RoleCryptoUser, secret.FromString(password))
		if hsm, ok := err.(*hsmproto.Error); ok && hsm.Code == hsmproto.CodeUserExists {
			return nil // the reply of an earlier try was lost
		}
		return err
	})
}

func (w *installation) hasUser(cluster, name string) {
	w.Helper()
	users, err := w.client(cluster).Users(context.Background())
	w.must(err)
	for _, u := range users.Users {
		if u.Name == name {
			return
		}
	}
	w.Errorf("user %s is lost: %v", name, users.Users)
}

func (w *installation) record(cluster string) *cloudhsm.Cluster {
	w.Helper()
	c, err := w.service.Cluster(context.Background(), scope, cluster)
	w.must(err)
	return c
}

func TestKilledHSMComesBackUnfenced(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b")
	before := w.record(cluster).Epoch
	old := w.pid(hsms[1])
	w.kill(hsms[1], syscall.SIGKILL)
	w.eventually("another process runs", func(context.Context) error {
		if h := w.fleet.Health(hsms[1]); !h.Live || !h.Status.Joined || w.pid(hsms[1]) == old {
			return os.ErrNotExist
		}
		return nil
	})
	w.await(cluster, "is whole", active(hsms...))
	w.createUser(w.asAdmin(cluster), "alice")
	if after := w.record(cluster).Epoch; after != before {
		t.Errorf("the membership changed: epoch %d, then %d", before, after)
	}
}

// TestDirectoryIsReplaced checks that an HSM does not go on writing to files that no longer have a name.
func TestDirectoryIsReplaced(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b")
	w.createUser(w.asAdmin(cluster), "alice")
	dir, before := w.fleet.folder(hsms[0]), w.pid(hsms[0])
	w.must(os.Rename(dir, filepath.Join(t.TempDir(), "lost")))
	w.must(os.Mkdir(dir, 0o700))
	w.eventually("the HSM is killed", func(context.Context) error {
		if syscall.Kill(before, 0) == nil {
			return errors.New("it runs")
		}
		return nil
	})
	w.createUser(w.asAdmin(cluster), "bob")
	w.hasUser(cluster, "alice")
}

// TestHSMDeadForGood checks that one live HSM is enough: the survivor of two continues, and a new HSM replaces the dead
// one.
func TestHSMDeadForGood(t *testing.T) {
	t.Run("leader", func(t *testing.T) { loseForGood(t, 0) })
	t.Run("follower", func(t *testing.T) { loseForGood(t, 1) })
}

func loseForGood(t *testing.T, lost int) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b")
	w.createUser(w.asAdmin(cluster), "before")
	dead, survivor := hsms[lost], hsms[1-lost]
	began := time.Now()
	w.lose(dead)
	w.await(cluster, "shows the loss", hsmInState(dead, types.HsmStateDegraded))
	client := w.asAdmin(cluster)
	w.createUser(client, "after")
	t.Logf("writes continue after %v", time.Since(began).Round(time.Millisecond))
	c := w.await(cluster, "shows the reason of the loss", hsmInState(dead, types.HsmStateDegraded))
	if !strings.Contains(hsmsText(c), "storage is gone") || c.State != types.ClusterStateActive {
		t.Errorf("cluster %s, HSMs %s", c.State, hsmsText(c))
	}
	if w.fleet.HasFolder(dead) {
		t.Error("the lost folder was created again")
	}
	w.deleteHsm(cluster, dead)
	w.await(cluster, "forgets the dead HSM", active(survivor))
	replacement := w.createHsm(cluster, "c")
	w.await(cluster, "is whole again", active(survivor, replacement))
	w.deleteHsm(cluster, survivor)
	w.await(cluster, "continues on the replacement", active(replacement))
	w.hasUser(cluster, "before")
	w.hasUser(cluster, "after")
}

// TestFrozenHSMIsFencedAndRejoins: a frozen HSM is fenced, and returns as a new member.
func TestFrozenHSMIsFencedAndRejoins(t *testing.T) {
	w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond})
	cluster, hsms := w.activeCluster("a", "b")
	before := w.record(cluster)
	frozen := w.pid(hsms[0])
	w.kill(hsms[0], syscall.SIGSTOP)
	w.await(cluster, "fences the frozen HSM", hsmInState(hsms[0], types.HsmStateDegraded))
	w.createUser(w.asAdmin(cluster), "alice")
	w.await(cluster, "is whole", active(hsms...))
	if err := syscall.Kill(frozen, 0); err != syscall.ESRCH {
		t.Errorf("the frozen process still exists: %v", err)
	}
	after := w.record(cluster)
	if after.Hsms[0].IncarnationID == before.Hsms[0].IncarnationID || after.Epoch <= before.Epoch {
		t.Errorf("incarnation %s, epoch %d; before %s, %d", after.Hsms[0].IncarnationID, after.Epoch, before.Hsms[0].IncarnationID, before.Epoch)
	}
	w.lose(hsms[1])
	w.await(cluster, "shows the loss", hsmInState(hsms[1], types.HsmStateDegraded))
	w.asAdmin(cluster)
	w.hasUser(cluster, "alice")
}

// TestHSMsHangWhileAnotherIsCreated: two of three HSMs hang, one after the other, while a fourth is created. The third
// takes over, and all become ACTIVE.
func TestHSMsHangWhileAnotherIsCreated(t *testing.T) {
	w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond})
	cluster, hsms := w.activeCluster("a", "b", "c")
	w.createUser(w.asAdmin(cluster), "alice")
	w.kill(hsms[0], syscall.SIGSTOP)
	hsms = append(hsms, w.createHsm(cluster, "a"))
	time.Sleep(1500 * time.Millisecond) // half of the time after which the first is fenced
	w.kill(hsms[1], syscall.SIGSTOP)
	w.await(cluster, "is whole", active(hsms...))
	w.createUser(w.asAdmin(cluster), "bob")
	w.hasUser(cluster, "alice")
}

// TestOnlyHSMHangs checks that an HSM that hangs is restarted if no other can take over.
func TestOnlyHSMHangs(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	hung := w.pid(hsms[0])
	w.kill(hsms[0], syscall.SIGSTOP)
	w.eventually("another process runs", func(context.Context) error {
		if w.pid(hsms[0]) == hung {
			return os.ErrExist
		}
		return nil
	})
	w.createUser(w.asAdmin(cluster), "alice")
	w.stop()
}

func TestEverythingKilledAndRestarted(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b", "c")
	w.createUser(w.asAdmin(cluster), "alice")
	for _, id := range hsms {
		w.kill(id, syscall.SIGKILL)
	}
	w.restart()
	w.await(cluster, "is whole", active(hsms...))
	w.asAdmin(cluster)
	w.hasUser(cluster, "alice")
}

// TestRestartWithoutOneOfTwo starts the installation after the directory of one of two HSMs was lost.
func TestRestartWithoutOneOfTwo(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b")
	w.createUser(w.asAdmin(cluster), "alice")
	w.stop()
	w.must(os.RemoveAll(w.fleet.folder(hsms[0])))
	w.start(false)
	w.await(cluster, "shows the loss", hsmInState(hsms[0], types.HsmStateDegraded))
	w.createUser(w.asAdmin(cluster), "bob")
	w.hasUser(cluster, "alice")
}

// TestLastHSMIsRestored deletes all HSMs of a cluster. The next HSM has the same users, from the last backup.
func TestLastHSMIsRestored(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b")
	w.createUser(w.asAdmin(cluster), "alice")
	for _, id := range hsms {
		w.deleteHsm(cluster, id)
	}
	c := w.await(cluster, "is empty", active())
	if c.State != types.ClusterStateActive || aws.ToString(c.Certificates.ClusterCertificate) == "" {
		t.Errorf("the empty cluster is %s with certificate %q", c.State, aws.ToString(c.Certificates.ClusterCertificate))
	}
	w.restart()
	first := w.createHsm(cluster, "c")
	w.await(cluster, "has an HSM again", active(first))
	w.createUser(w.asAdmin(cluster), "bob")
	if group := w.fleet.Health(first).Status.Progress.Group; group != 0 {
		t.Errorf("the restored HSM had no leader until it took over as group %d", group)
	}
	second := w.createHsm(cluster, "a")
	w.await(cluster, "has two HSMs", active(first, second))
	w.restart()
	w.await(cluster, "has two HSMs", active(first, second))
	w.asAdmin(cluster)
	w.hasUser(cluster, "alice")
	w.hasUser(cluster, "bob")
}

// TestCreationSurvivesRestart checks that interrupted work continues after a restart.
func TestCreationSurvivesRestart(t *testing.T) {
	w := newInstallation(t)
	cluster := w.createCluster()
	hsm := w.createHsm(cluster, "a")
	w.restart()
	w.await(cluster, "has its HSM", active(hsm))
	w.initialize(cluster)
	w.deleteHsm(cluster, hsm)
	w.restart()
	w.await(cluster, "has no HSM", active())
}

// TestCloseWhileAnHSMHangs checks that a hanging HSM does not delay the end of the installation, and that the others
// still shut down in order.
func TestCloseWhileAnHSMHangs(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a", "b")
	healthy := w.fleet.unit(hsms[0]).running.Load()
	w.kill(hsms[1], syscall.SIGSTOP)
	began := time.Now()
	w.stop()
	if took := time.Since(began); took >= checkTimeout+stopTime { // a stop that waits for the hanging HSM needs at least this
		t.Errorf("stopping took %v", took)
	}
	if healthy.status != nil {
		t.Errorf("the healthy HSM ended with %v", healthy.status)
	}
	w.start(false)
	w.await(cluster, "is whole", active(hsms...))
}
