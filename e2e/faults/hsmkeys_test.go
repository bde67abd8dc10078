//go:build long

package faults

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

// hsmKeys is a crypto user who generates, uses and deletes keys in the HSMs.
type hsmKeys struct {
	run        *run
	random     *rand.Rand
	admin      login
	login      login
	userExists bool // the user has been created
	all        []*hsmKey
}

// hsmKey is a secret or private key of hsmKeys. Its register has the value there while the key exists.
type hsmKey struct {
	id        []byte
	reference uint64
	sealed    []byte        // the ID, encrypted with the key
	public    ecc.PublicKey // nil for secret keys
	shared    register      // whether admins' friend can use it: friend or none
	register
}

const (
	owner         = "owner"
	ownerPassword = "ownerpassword"
	there         = "there"

	friend = "friend" // a user with whom the owner shares keys
	none   = "none"
)

func newHSMKeys(r *run) *hsmKeys {
	a := &hsmKeys{run: r, random: r.random()}
	a.admin = r.admin(a.random)
	a.login = login{run: r, random: a.random, user: owner, role: hsmproto.RoleCryptoUser, password: ownerPassword}
	return a
}

func (a *hsmKeys) act(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hsmTime)
	defer cancel()
	if !a.userExists {
		a.createUser(ctx)
		return
	}
	c, err := a.login.take(ctx)
	if err != nil {
		return
	}
	var o outcome
	switch k := a.any(); {
	case k == nil || a.random.IntN(4) == 0:
		o = a.generate(ctx, c)
	case a.random.IntN(4) == 0:
		o = a.delete(ctx, c, k)
	case k.public != nil && a.random.IntN(4) == 0:
		o = a.share(ctx, c, k)
	case a.random.IntN(8) == 0:
		o = a.passing(ctx, c)
	default:
		o = a.use(ctx, c, k)
	}
	if o == ambiguous {
		a.login.leave()
	}
}

func (a *hsmKeys) createUser(ctx context.Context) {
	c, err := a.admin.take(ctx)
	if err != nil {
		return
	}
	_, err = c.CreateUser(ctx, owner, hsmproto.RoleCryptoUser, secret.FromString(ownerPassword))
	a.run.judge(owner, "create on "+c.hsm, err)
	if err != nil && !hsmproto.IsCode(err, hsmproto.CodeUserExists) {
		return
	}
	_, err = c.CreateUser(ctx, friend, hsmproto.RoleCryptoUser, secret.FromString(ownerPassword))
	if a.userExists = err == nil || hsmproto.IsCode(err, hsmproto.CodeUserExists); a.userExists {
		a.admin.leave()
	}
}

// any returns a random key that exists, or nil if it finds none in a few attempts.
func (a *hsmKeys) any() *hsmKey {
	for range min(8, len(a.all)) {
		if k := a.all[a.random.IntN(len(a.all))]; k.exists() {
			return k
		}
	}
	return nil
}

func (a *hsmKeys) generate(ctx context.Context, c *connection) outcome {
	k := &hsmKey{id: binary.BigEndian.AppendUint64([]byte("key"), uint64(len(a.all)))}
	if a.random.IntN(2) == 0 {
		return a.generatePair(ctx, c, k)
	}
	made, err := c.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
		Label: k.name(), ID: k.id, Length: 32, Set: map[string]bool{"encrypt": true, "decrypt": true},
	})
	o := a.run.judge(k.name(), "generate on "+c.hsm, err)
	k.call(there, o)
	k.reference = made.Reference
	a.all = append(a.all, k)
	return o
}

// generatePair generates a pair whose public key is needed here only.
func (a *hsmKeys) generatePair(ctx context.Context, c *connection, k *hsmKey) outcome {
	pair, err := c.AddKeys(ctx, &hsmproto.GeneratePairRequest{
		Curve: string(ecc.P256), Private: hsmproto.NewKey{Label: k.name(), ID: k.id, Set: map[string]bool{"sign": true}},
	})
	o := a.run.judge(k.name(), "generate a pair on "+c.hsm, err)
	k.call(there, o)
	k.shared.call(none, done)
	if err == nil {
		k.reference = pair[0].Reference
		if k.public, err = ecc.ParsePublic(pair[0].Public); err != nil {
			a.run.violation(k.name(), "its public key is unreadable: %v", err)
		}
		a.run.judge(k.name(), "delete its public key on "+c.hsm, c.DeleteKey(ctx, pair[1].Reference))
	}
	a.all = append(a.all, k)
	return o
}

// share changes whether the friend can use a key.
func (a *hsmKeys) share(ctx context.Context, c *connection, k *hsmKey) outcome {
	value := friend
	if k.shared.allows(friend) {
		value = none
	}
	err := c.ShareKey(ctx, hsmproto.ShareKeyRequest{Reference: k.reference, User: friend, Shared: value == friend})
	o := a.run.judge(k.name(), "share with "+value+" on "+c.hsm, err)
	k.shared.call(value, o)
	return o
}

// passing makes a session key.
func (a *hsmKeys) passing(ctx context.Context, c *connection) outcome {
	_, err := c.AddKeys(ctx, &hsmproto.GenerateSecretRequest{
		Type: hsmproto.TypeAES, Length: 32, Key: hsmproto.NewKey{Label: "passing"}, Lifetime: hsmproto.Lifetime{Session: true},
	})
	return a.run.judge(owner, "make a session key on "+c.hsm, err)
}

func (k *hsmKey) name() string { return fmt.Sprintf("HSM key %x", k.id[len("key"):]) }

func (a *hsmKeys) delete(ctx context.Context, c *connection, k *hsmKey) outcome {
	o := a.run.judge(k.name(), "delete on "+c.hsm, c.DeleteKey(ctx, k.reference))
	k.call("", o)
	return o
}

// use encrypts the key's ID the first time, and decrypts it from then on.
func (a *hsmKeys) use(ctx context.Context, c *connection, k *hsmKey) outcome {
	if k.public != nil {
		return a.sign(ctx, c, k)
	}
	request := hsmproto.CryptRequest{ID: k.id, Mechanism: hsmproto.MechanismXAES256GCM, Data: k.id}
	if k.sealed == nil {
		sealed, err := c.Encrypt(ctx, request)
		k.sealed = sealed
		return a.run.judge(k.name(), "encrypt on "+c.hsm, err)
	}
	request.Data = k.sealed
	opened, err := c.Decrypt(ctx, request)
	if err == nil && !bytes.Equal(opened, k.id) || hsmproto.IsCode(err, hsmproto.CodeBadCiphertext) {
		a.run.violation(k.name(), "its ciphertext decrypts to %q on %s: %v", opened, c.hsm, err)
	}
	return a.run.judge(k.name(), "decrypt on "+c.hsm, err)
}

func (a *hsmKeys) sign(ctx context.Context, c *connection, k *hsmKey) outcome {
	digest := sha256.Sum256(k.id)
	signature, err := c.Sign(ctx, hsmproto.CryptRequest{Reference: k.reference, Mechanism: hsmproto.MechanismECDSA, Data: digest[:]})
	if err == nil && !hsmkey.VerifyECDSA(k.public, digest[:], signature) {
		a.run.violation(k.name(), "its signature on %s is wrong", c.hsm)
	}
	return a.run.judge(k.name(), "sign on "+c.hsm, err)
}

func (a *hsmKeys) check(ctx context.Context, _ bool) {
	if !a.userExists {
		return
	}
	var found []hsmproto.Key
	a.login.leave() // which ends the session keys
	ok := a.run.retry(ctx, owner, "listing its keys", func(ctx context.Context) error {
		c, err := a.login.take(ctx)
		if err == nil {
			found, err = visibleKeys(ctx, c)
		}
		if slices.ContainsFunc(found, func(k hsmproto.Key) bool { return k.Session }) {
			err = errors.New("session keys are left")
		}
		if err != nil {
			a.login.leave()
		}
		return err
	})
	if !ok {
		return
	}
	held := make(map[string]hsmproto.Key)
	for _, k := range found {
		held[string(k.ID)] = k
	}
	for _, k := range a.all {
		now, found := held[string(k.id)]
		users := none
		if len(now.SharedWith) > 0 {
			users = now.SharedWith[0]
		}
		switch {
		case found && !k.allows(there):
			a.run.violation(k.name(), "the deleted key is back on %s", a.login.at.hsm)
		case !found && k.exists():
			a.run.violation(k.name(), "the key is gone from %s", a.login.at.hsm)
		case found && k.public != nil && !k.shared.allows(users):
			a.run.violation(k.name(), "it is shared with %s on %s, which must be one of %q", users, a.login.at.hsm, k.shared.possible())
		}
	}
}

// visibleKeys returns all keys that the logged-in user can find.
func visibleKeys(ctx context.Context, c *connection) (keys []hsmproto.Key, err error) {
	for {
		page, err := c.FindKeys(ctx, hsmproto.FindKeysRequest{Offset: len(keys)})
		if err != nil {
			return nil, err
		}
		keys = append(keys, page.Keys...)
		if len(page.Keys) == 0 || len(keys) >= page.Total {
			return keys, nil
		}
	}
}
