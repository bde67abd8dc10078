package keystore

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

// LoginGuard keeps maintenance sessions from locking kmsuser out. It is stored before a password is
// sent, so that only one call across all nodes logs in at a time. It stays if the HSMs reject the
// password, and then blocks further logins until the store's record changes.
type LoginGuard struct {
	Version  int64     `json:"version"` // of the Record
	Started  time.Time `json:"started"`
	Rejected bool      `json:"rejected"`
}

const (
	loginTime = 20 * time.Second
	// guardTime is the age at which the guard of a crashed process expires.
	guardTime = 3 * loginTime
)

var errLoginInProgress = errors.New("another call is logging in as kmsuser")

// reserveLogin stores the guard. It waits for other logins, and for the failure count to drop,
// because the HSMs report a password reset with a short delay.
func (m *Manager) reserveLogin(ctx context.Context, r *Record) error {
	patience, cancel := context.WithTimeout(ctx, m.timing.Retry)
	defer cancel()

	backoff := m.timing.backoff()
	for {
		err := m.requireSpareLogins(ctx, r)
		if err == nil {
			err = m.store.Change(ctx, nil, func(tx Tx) error { return m.putGuard(tx, r) })
			if !errors.Is(err, errLoginInProgress) {
				return err
			}
			err = retryable(err)
		}

		if !backoff.Sleep(patience) {
			return err
		}
	}
}

// requireSpareLogins fails if a rejection of the stored passwords would lock kmsuser out.
func (m *Manager) requireSpareLogins(ctx context.Context, r *Record) error {
	c, err := m.clusters.Cluster(ctx, r.Scope, r.ClusterID)
	if err != nil {
		return err
	}

	logins := 1
	if len(r.Candidate) > 0 {
		logins = 3 // see attempt.logIn
	}

	switch {
	case c.FailedLogins >= hsmproto.MaxWrongPasswords:
		return loginFailed(r, &hsmproto.Error{Code: hsmproto.CodeLocked})
	case c.FailedLogins+logins >= hsmproto.MaxWrongPasswords:
		return fault.New("HsmLoginException", "KMS did not log in to cluster %s, because kmsuser has "+
			"%d failed logins and could be locked out. Run: keyward key-store reset-password %s",
			r.ClusterID, c.FailedLogins, r.ID)
	}
	return nil
}

func (m *Manager) putGuard(tx Tx, r *Record) error {
	if err := requireUnchanged(tx, r); err != nil {
		return err
	}

	guard, err := tx.LoginGuard(r.ID)
	if err != nil {
		return err
	}
	if guard.Version == r.Version && guard.Rejected {
		return loginFailed(r, &hsmproto.Error{Code: hsmproto.CodeIncorrectCredentials})
	}
	if guard.Version == r.Version && m.now().Sub(guard.Started).Abs() < guardTime {
		return errLoginInProgress
	}

	return tx.PutLoginGuard(r.ID, LoginGuard{Version: r.Version, Started: m.now()})
}

// finishLogin records the result of a login. It returns errChanging if the result is outdated, for
// example because ConnectCustomKeyStore has rotated the password.
func (m *Manager) finishLogin(ctx context.Context, r *Record, rejected bool) error {
	return m.store.Change(ctx, nil, func(tx Tx) error {
		if err := requireUnchanged(tx, r); err != nil {
			return err
		}
		if rejected {
			return tx.PutLoginGuard(r.ID, LoginGuard{Version: r.Version, Rejected: true})
		}
		return tx.DeleteLoginGuard(r.ID)
	})
}

func requireUnchanged(tx Tx, r *Record) error {
	now, err := current(tx, r)
	if err == nil && (now == nil || now.Version != r.Version) {
		return errChanging
	}
	return err
}
