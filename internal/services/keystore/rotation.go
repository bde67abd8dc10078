package keystore

import (
	"context"
	"errors"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// maxRotations limits how often an attempt restarts an interrupted password change.
const maxRotations = 3

// errSuperseded ends an attempt if the store was disconnected in the meantime.
var errSuperseded = errors.New("keystore: the store was disconnected meanwhile")

// rotate changes kmsuser's password to a random one. It stores the new password before it sends it, so one of the two
// stored passwords is valid even after a crash. On success the new password is the record's Candidate. It becomes the
// Password when the store becomes CONNECTED.
func (a *attempt) rotate(ctx context.Context) error {
	var last error
	for range maxRotations {
		if err := a.keepCandidate(ctx); err != nil {
			return err
		}
		reply, err := a.pool.ChangePassword(ctx, kmsuser, hsmproto.RoleCryptoUser, a.candidate)
		if err == nil {
			a.version = reply.PasswordVersion
			return nil
		}
		if !errors.Is(err, hsmclient.ErrAmbiguous) {
			if !a.inherited { // nothing was changed, so the old password is still valid
				a.forgetCandidate()
			}
			if !hsmclient.IsTransient(err) && !hsmproto.IsCode(err, hsmproto.CodeNotLoggedIn) && !hsmproto.IsCode(err, hsmproto.CodeConflict) {
				return err
			}
		}
		last = err
		took, err := a.logIn(ctx)
		if err != nil || took {
			return err
		}
	}
	return last
}

// keepCandidate stores a new password next to the current one. It never replaces a candidate that was sent: a process that was paused
// may still set it.
func (a *attempt) keepCandidate(ctx context.Context) error {
	if a.candidate.Empty() {
		a.candidate = newPassword()
	}
	password, err := sealPassword(a.m.sealer, a.record.ID, a.password)
	if err != nil {
		return err
	}
	candidate, err := sealPassword(a.m.sealer, a.record.ID, a.candidate)
	if err != nil {
		return err
	}
	a.dropCandidate = false
	return a.m.change(ctx, nil, func(tx Tx) (*Record, error) {
		now, err := current(tx, a.record)
		if err != nil {
			return nil, err
		}
		if now == nil {
			return nil, errSuperseded
		}
		now.Password, now.PasswordVersion, now.Candidate = password, a.version, candidate
		return now, tx.Update(now)
	})
}

func (a *attempt) forgetCandidate() {
	a.candidate.Wipe()
	a.candidate = secret.Bytes{}
	a.dropCandidate = true
}
