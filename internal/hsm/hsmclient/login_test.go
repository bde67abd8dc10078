package hsmclient

import (
	"context"
	"errors"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
)

func TestLoginStopsAtTheFirstRefusal(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.client(t, nil, hsms...)
	must.Do(t, client.Connect(t.Context()))
	if _, err := client.Login(t.Context(), kmsuser("wrong-password")); !errors.Is(err, errIncorrect) {
		t.Fatalf("%v", err)
	}
	if a, b := hsms[0].offered("wrong-password"), hsms[1].offered("wrong-password"); a != 1 || b != 0 {
		t.Errorf("the wrong password was offered %d and %d times", a, b)
	}
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, ErrNotLoggedIn) {
		t.Errorf("after a refused login: %v", err)
	}
}

func TestRefusedLoginEndsOtherLogins(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	hsms[1].lock()
	client := fake.client(t, nil, hsms...)
	must.Do(t, client.Connect(t.Context()))
	if _, err := client.Login(t.Context(), kmsuser("password-1")); !errors.Is(err, errLocked) {
		t.Fatalf("%v", err)
	}
	if n := hsms[0].count(hsmproto.OpLogout); n != 1 {
		t.Errorf("%d logouts where the login had succeeded", n)
	}
}

func TestKeepLastAttempt(t *testing.T) {
	for name, c := range map[string]struct {
		failures [2]int
		want     error
	}{
		"last attempt":                {failures: [2]int{4, 0}, want: refuse(hsmproto.CodeLastAttempt)},
		"another HSM has verified it": {failures: [2]int{0, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			fake, hsms := newFakeCluster(t, 2)
			for n, h := range hsms {
				h.mu.Lock()
				h.failures = c.failures[n]
				h.mu.Unlock()
			}

			client := fake.client(t, nil, hsms...)
			must.Do(t, client.Connect(t.Context()))

			credentials := kmsuser("password-1")
			credentials.KeepLastAttempt = true
			if _, err := client.Login(t.Context(), credentials); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestLoginReplacesLogin(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	_, err := client.Login(t.Context(), kmsuser("password-1"))
	must.Do(t, err)
	_, err = client.Encrypt(t.Context(), encrypting)
	must.Do(t, err)
}

func TestLogout(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	must.Do(t, client.Logout(t.Context()))
	for _, h := range hsms {
		if h.count(hsmproto.OpLogout) != 1 {
			t.Error("an HSM was left logged in")
		}
	}
	if err := client.Logout(t.Context()); !errors.Is(err, ErrNotLoggedIn) {
		t.Errorf("a second logout: %v", err)
	}
	hsms[0].kill()
	hsms[0].start()
	eventually(t, client, "reconnected", func(s []HsmState) bool { return s[0].Connected && s[1].Connected })
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, ErrNotLoggedIn) {
		t.Errorf("after a reconnection: %v", err)
	}
	if n := hsms[0].offered("password-1"); n != 1 {
		t.Errorf("%d logins on an HSM after one Login", n)
	}
}

// TestWrongPasswordIsOfferedOnce checks that reconnections do not repeat a wrong password.
func TestWrongPasswordIsOfferedOnce(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	fake.setPassword("password-2")
	for range 3 {
		for i, h := range hsms {
			h.kill()
			eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[i].Connected })
			h.start()
			eventually(t, client, "connected", func(s []HsmState) bool { return s[i].Connected })
		}
		eventually(t, client, "refusal known", func(s []HsmState) bool {
			return errors.Is(s[0].Err, errIncorrect) && errors.Is(s[1].Err, errIncorrect)
		})
	}
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, errIncorrect) {
		t.Errorf("calls fail with %v", err)
	}
	if n := hsms[0].offered("password-1") + hsms[1].offered("password-1") - 2; n != 1 {
		t.Errorf("the wrong password was offered %d times", n)
	}
	_, err := client.Login(t.Context(), kmsuser("password-2"))
	must.Do(t, err)
	eventually(t, client, "logged in", allLoggedIn(2))
}

// TestLockedOnOneHsm checks that a lock-out on one HSM does not affect the other.
func TestLockedOnOneHsm(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	hsms[0].kill()
	eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[0].Connected })
	hsms[0].lock()
	hsms[0].start()
	eventually(t, client, "lock known", func(s []HsmState) bool { return errors.Is(s[0].Err, errLocked) })
	_, err := client.Encrypt(t.Context(), encrypting)
	must.Do(t, err)
	client.timing.maxWait = 0
	hsms[1].kill()
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, errLocked) {
		t.Errorf("with only the locked HSM left: %v", err)
	}
	if n := hsms[0].offered("password-1"); n != 2 {
		t.Errorf("%d logins where the user is locked", n)
	}
}

func TestOwnPasswordIsKept(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	_, err := client.ChangePassword(t.Context(), "KMSUSER", hsmproto.RoleCryptoUser, secret.FromString("password-2"))
	must.Do(t, err)
	hsms[1].kill()
	eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[1].Connected })
	hsms[1].start()
	eventually(t, client, "logged in again", allLoggedIn(2))
	if hsms[1].offered("password-2") != 1 || hsms[1].offered("password-1") != 1 {
		t.Error("the new password was not used at once")
	}
}

func TestAmbiguousPasswordChange(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpChangePassword {
			return cutAfter
		}
		return serve
	})
	_, err := client.ChangePassword(t.Context(), "kmsuser", hsmproto.RoleCryptoUser, secret.FromString("password-2"))
	if !errors.Is(err, ErrAmbiguous) {
		t.Fatalf("%v", err)
	}
	eventually(t, client, "connected", func(s []HsmState) bool { return s[0].Connected })
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, ErrAmbiguous) {
		t.Errorf("calls fail with %v", err)
	}
	if hsms[0].offered("password-1") != 1 || hsms[0].offered("password-2") != 0 {
		t.Error("a login was tried while the password was unknown")
	}
	_, err = client.Login(t.Context(), kmsuser("password-2"))
	must.Do(t, err)
	eventually(t, client, "logged in", allLoggedIn(1))
}

func TestCancelledPasswordChangeIsAmbiguous(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	ctx, cancel := context.WithCancel(t.Context())
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpChangePassword {
			cancel()
			return ignore
		}
		return serve
	})
	_, err := client.ChangePassword(ctx, "kmsuser", hsmproto.RoleCryptoUser, secret.FromString("password-2"))
	if !errors.Is(err, ErrAmbiguous) || !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}

func TestRefusedPasswordChangeIsClear(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpChangePassword {
			return refuseNotLoggedIn
		}
		return serve
	})
	_, err := client.ChangePassword(t.Context(), "kmsuser", hsmproto.RoleCryptoUser, secret.FromString("password-2"))
	if !errors.Is(err, ErrNotLoggedIn) || errors.Is(err, ErrAmbiguous) {
		t.Errorf("%v", err)
	}
	_, err = client.Encrypt(t.Context(), encrypting)
	must.Do(t, err)
}

// TestConflictingPasswordChange checks that a password change is retried after a conflict, up to maxConflicts times.
func TestConflictingPasswordChange(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	conflicts := maxConflicts - 1
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op != hsmproto.OpChangePassword || conflicts == 0 {
			return serve
		}
		conflicts--
		return refuseConflict
	})
	change := func() error {
		_, err := client.ChangePassword(t.Context(), "kmsuser", hsmproto.RoleCryptoUser, secret.FromString("password-2"))
		return err
	}
	must.Do(t, change())
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpChangePassword {
			return refuseConflict
		}
		return serve
	})
	if err := change(); !errors.Is(err, errConflict) || errors.Is(err, ErrAmbiguous) {
		t.Errorf("after %d conflicts: %v", maxConflicts, err)
	}
}

// TestPasswordIsCopied checks that the caller may wipe its password after Login.
func TestPasswordIsCopied(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.client(t, nil, hsms...)
	must.Do(t, client.Connect(t.Context()))
	credentials := kmsuser("password-1")
	_, err := client.Login(t.Context(), credentials)
	must.Do(t, err)
	credentials.Password.Wipe()
	hsms[0].kill()
	eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[0].Connected })
	hsms[0].start()
	eventually(t, client, "logged in again", allLoggedIn(1))
}
