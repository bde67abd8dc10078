//go:build long

package fleet

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// logIn makes one login attempt on one HSM.
func (w *installation) logIn(cluster, hsm, user, password string) error {
	w.Helper()
	c := w.record(cluster)
	address := c.Hsms[slices.IndexFunc(c.Hsms, func(h cloudhsm.Hsm) bool { return h.ID == hsm })].EniIP
	client := w.connect(cluster, func(context.Context) ([]string, error) { return []string{address}, nil })
	defer func() { _ = client.Close() }()
	_, err := client.Login(context.Background(), hsmclient.Credentials{
		User: user, Role: hsmproto.RoleCryptoUser, Password: secret.FromString(password),
	})
	return err
}

// locks returns the HSMs on which a user is locked.
func (w *installation) locks(cluster, name string) []string {
	w.Helper()
	reply, err := w.client(cluster).Users(context.Background())
	w.must(err)
	i := slices.IndexFunc(reply.Users, func(u hsmproto.User) bool { return u.Name == name })
	for _, id := range reply.Users[i].LockedOn {
		if !slices.Contains(reply.Hsms, id) {
			w.Errorf("%s is locked on %s, which is not among the HSMs %v", name, id, reply.Hsms)
		}
	}
	return reply.Users[i].LockedOn
}

// TestLockOutSurvivesFencing checks that a lock-out stays while its HSM is fenced and after the HSM has rejoined, and
// ends when the HSM is deleted.
func TestLockOutSurvivesFencing(t *testing.T) {
	w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond})
	cluster, hsms := w.activeCluster("a", "b")
	w.createUser(w.asAdmin(cluster), "alice")
	locked, other := hsms[0], hsms[1]
	for range 5 {
		if err := w.logIn(cluster, locked, "alice", "a-wrong-password"); !hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials) {
			t.Fatalf("a wrong password: %v", err)
		}
	}
	w.kill(locked, syscall.SIGSTOP)
	w.await(cluster, "fences the frozen HSM", hsmInState(locked, types.HsmStateDegraded))
	if on := w.locks(cluster, "alice"); !slices.Equal(on, []string{locked}) {
		t.Errorf("while %s is fenced, alice is locked on %v", locked, on)
	}
	w.await(cluster, "is whole", active(hsms...))
	if err := w.logIn(cluster, locked, "alice", password); !hsmproto.IsCode(err, hsmproto.CodeLocked) {
		t.Errorf("a login on the HSM that has rejoined: %v", err)
	}
	w.must(w.logIn(cluster, other, "alice", password))

	w.lose(locked)
	w.await(cluster, "shows the loss", hsmInState(locked, types.HsmStateDegraded))
	w.deleteHsm(cluster, locked)
	w.await(cluster, "forgets the lost HSM", active(other))
	w.eventually("the lock-out is gone with its HSM", func(context.Context) error {
		if on := w.locks(cluster, "alice"); len(on) > 0 {
			return errors.New("alice is locked on " + on[0])
		}
		return nil
	})
}
