package keystore

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/usertext"
	"keyward/internal/services/keystore/connection"
)

// maxGuesses is the number of repeated CreateCustomKeyStore requests with a wrong password that a store accepts. After
// that all repeated requests are rejected, so they cannot be used to guess kmsuser's password. HSMs lock a user after
// the same number of failed logins.
const maxGuesses = 5

// repeat returns the result of a request that failed with refusal. If the same request has already created a store, and
// the store is still DISCONNECTED, the result is the ID of that store (AWS KMS Developer Guide, "Create an AWS CloudHSM
// key store").
func (m *Manager) repeat(ctx context.Context, call *operation.Call, in *kms.CreateCustomKeyStoreInput, refusal error) (id string, err error) {
	id, err = m.createdBefore(ctx, call.Scope, in)
	if err != nil {
		return "", err
	}
	if id == "" {
		return "", refusal
	}
	return id, m.change(ctx, call.Event, func(Tx) (*Record, error) {
		call.Event.Response.Add("customKeyStoreId", id)
		return nil, nil
	})
}

// createdBefore returns the ID of the store with the properties of the request, or "". A wrong password is counted in
// the database before the client gets a response.
func (m *Manager) createdBefore(ctx context.Context, scope arn.Scope, in *kms.CreateCustomKeyStoreInput) (id string, err error) {
	err = m.change(ctx, nil, func(tx Tx) (*Record, error) {
		id = ""
		stores, err := tx.KeyStores(scope)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(stores, func(r *Record) bool { return r.sameProperties(in) })
		if i < 0 || stores[i].Guesses >= maxGuesses {
			return nil, nil
		}
		r := stores[i]
		right, err := m.hasPassword(r, *in.KeyStorePassword)
		if err != nil {
			return nil, err
		}
		if right {
			id = r.ID
			return nil, nil
		}
		r.Guesses++
		if r.Guesses == maxGuesses {
			m.log.Warn("CreateCustomKeyStore was repeated with too many wrong passwords, rejecting further repetitions", r.logAttr())
		}
		return r, tx.Update(r)
	})
	return id, err
}

// sameProperties reports whether r is DISCONNECTED and has the properties of the request. It does not compare the
// password.
func (r *Record) sameProperties(in *kms.CreateCustomKeyStoreInput) bool {
	return r.State == connection.Disconnected && r.Name == value(in.CustomKeyStoreName) &&
		r.ClusterID == *in.CloudHsmClusterId && usertext.SameCertificates([]byte(r.TrustAnchor), []byte(*in.TrustAnchorCertificate))
}

func (m *Manager) hasPassword(r *Record, text string) (bool, error) {
	kept, err := openPassword(m.sealer, r.ID, r.Password)
	if err != nil {
		return false, err
	}
	given := givenPassword(text)
	defer given.Wipe()
	defer kept.Wipe()
	return kept.Equal(given), nil
}
