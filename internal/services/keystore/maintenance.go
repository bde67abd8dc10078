package keystore

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore/connection"
)

// sessionTime limits withSession.
const sessionTime = 45 * time.Second

// withSession calls fn with a pool that is logged in as kmsuser. A store that is not connected gets
// a maintenance session, which changes neither its record nor the availability of its keys.
func (m *Manager) withSession(
	ctx context.Context, call *operation.Call, storeID string, fn func(context.Context, Pool) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, sessionTime)
	defer cancel()

	r, err := m.read(ctx, call.Scope, storeID)
	if err != nil {
		return err
	}
	addStoreDetails(call, r)
	if r.Proxy != nil {
		return invalid("%s is an external key store, so KMS does not manage its key material.", r.ID)
	}

	var pool Pool
	switch r.State {
	case connection.Connected:
		pool, err = m.connectedPool(ctx, r)
	case connection.Disconnected, connection.Failed:
		l := &link{m: m, record: r}
		if pool, err = l.openForMaintenance(); err != nil {
			return err
		}
		defer l.close(pool)
		err = m.logInForMaintenance(ctx, r, pool)
	default:
		return errChanging
	}
	if err != nil {
		return err
	}

	return clientError(fn(ctx, pool), nil)
}

var errChanging = fault.New("CustomKeyStoreInvalidStateException",
	"The custom key store is being connected, disconnected or updated. Retry when that has finished.")

func (m *Manager) connectedPool(ctx context.Context, r *Record) (Pool, error) {
	isCurrent := func(e *entry) bool {
		return e != nil && e.usable && e.link != nil && e.record.Attempt == r.Attempt
	}
	if !isCurrent(m.entry(r.ID)) { // the view lags behind the database
		if err := m.ReadRecords(ctx); err != nil {
			return nil, err
		}
	}

	e := m.entry(r.ID)
	if !isCurrent(e) {
		return nil, errChanging
	}

	pool, err := e.link.ready(ctx)
	if refusedPassword(err) {
		return nil, loginFailed(r, err)
	}
	return pool, clientError(err, nil)
}

// openForMaintenance creates a pool that cannot disturb a concurrent ConnectCustomKeyStore. It logs
// in as another instance of the store's client, so neither login excludes or replaces the other.
// It does not use the store's network interfaces, which it would have to create and remove.
func (l *link) openForMaintenance() (Pool, error) {
	instance := make([]byte, instanceLength)
	_, _ = rand.Read(instance) // rand.Read never returns an error

	if l.m.dial == nil {
		return l.openAs(instance, nil)
	}
	return l.openAs(instance, func(ctx context.Context, _, address string) (net.Conn, error) {
		return l.m.dial(ctx, l.record.ClusterID, address)
	})
}

// logInForMaintenance logs in with the stored password, and does not rotate it.
func (m *Manager) logInForMaintenance(ctx context.Context, r *Record, pool Pool) error {
	a := &attempt{m: m, record: r, pool: pool}
	defer a.wipe()

	steps := []func(context.Context) error{a.checkHsms, a.connectPool, a.findUser, a.openPasswords}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return loginFailed(r, err)
		}
	}

	if err := m.reserveLogin(ctx, r); err != nil {
		return err
	}

	// The HSMs count a wrong password even if the caller has gone, so wait for their response.
	ctx = context.WithoutCancel(ctx)
	bounded, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	_, failure := a.logIn(bounded)

	rejected := hsmproto.IsCode(failure, hsmproto.CodeIncorrectCredentials)
	if err := m.finishLogin(ctx, r, rejected); err != nil {
		return err
	}
	if failure != nil {
		return loginFailed(r, failure)
	}
	return nil
}

// loginFailed names the cause by the ConnectionErrorCode that connecting the store would report.
func loginFailed(r *Record, err error) error {
	cause := string(connection.ErrorCode(err))
	if refusal, ok := errors.AsType[*hsmproto.Error](err); ok && refusal.Detail != "" {
		cause += " (" + refusal.Detail + ")"
	}

	command := "keyward doctor --key-store"
	if refusedPassword(err) || hsmproto.IsMFARequired(err) {
		command = "keyward key-store reset-password"
	}
	return fault.New("HsmLoginException", "KMS cannot log in to cluster %s as kmsuser: %s. Run: %s %s",
		r.ClusterID, cause, command, r.ID).Because(err)
}
