package hsmnode

import (
	"sync"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

func (u *user) tryKeepingLastAttempt(password string) error {
	return u.call(hsmproto.OpLogin, hsmproto.LoginRequest{
		User: "admin", Role: hsmproto.RoleAdmin, Password: []byte(password), Client: u.client,
		KeepLastAttempt: true,
	}, nil)
}

func TestKeepLastAttempt(t *testing.T) {
	t.Parallel()
	hsm := newCluster(t, 1, "alice").hsms[0]

	for _, c := range []struct {
		failures int
		password string
		want     hsmproto.Code // empty for success
	}{
		{0, adminPassword, ""},
		{hsmproto.MaxWrongPasswords - 2, adminPassword, ""},
		{hsmproto.MaxWrongPasswords - 2, "a-key-label", hsmproto.CodeIncorrectCredentials},
		{hsmproto.MaxWrongPasswords - 1, "a-key-label", hsmproto.CodeLastAttempt},
		// Accepting this one would allow unlimited guesses.
		{hsmproto.MaxWrongPasswords - 1, adminPassword, hsmproto.CodeLastAttempt},
	} {
		client := hsm.client()
		for range c.failures {
			err := client.tryLogin("admin", hsmproto.RoleAdmin, "mistyped", false)
			refused(t, err, hsmproto.CodeIncorrectCredentials)
		}

		if err := client.tryKeepingLastAttempt(c.password); c.want == "" {
			succeeds(t, err)
		} else {
			refused(t, err, c.want)
		}
		client.login("admin", hsmproto.RoleAdmin, adminPassword) // resets the count
	}
}

func TestConcurrentLoginsKeepLastAttempt(t *testing.T) {
	t.Parallel()
	hsm := newCluster(t, 1, "alice").hsms[0]

	var logins sync.WaitGroup
	for range 2 * hsmproto.MaxWrongPasswords {
		client := hsm.client()
		logins.Go(func() {
			if client.tryKeepingLastAttempt("a-key-label") == nil {
				t.Error("a wrong password was accepted")
			}
		})
	}
	logins.Wait()

	hsm.client().login("admin", hsmproto.RoleAdmin, adminPassword)
}
