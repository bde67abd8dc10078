//go:build long

package faults

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	mathrand "math/rand/v2"
	"sync"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest/keyholder"
)

// signer owns a key with a quorum, and tries to get two signatures for one token. It sends each token to all HSMs at once, and again later.
// Its connections are one client, so that its tokens outlive the login on a killed HSM.
type signer struct {
	run     *run
	random  *mathrand.Rand
	holders []keyholder.Holder // the first one is the owner
	client  []byte
	at      map[string]*connection // by the HSM's ID
	key     uint64
	tokens  []*token
}

type token struct {
	name       string
	approval   *hsmproto.Approval
	signatures int
}

const (
	quorumKey    = "quorum key"
	recentTokens = 8 // are sent again
)

func newSigner(r *run) *signer {
	a := &signer{
		run: r, random: r.random(), holders: []keyholder.Holder{keyholder.New("signer"), keyholder.New("approver")},
		client: make([]byte, hsmclient.ClientIDLength), at: map[string]*connection{},
	}
	rand.Read(a.client)
	if !r.retry(r.t.Context(), quorumKey, "creating it", a.setUp) {
		r.t.FailNow()
	}
	return a
}

// setUp creates the users and the key before the first fault. It can be repeated.
func (a *signer) setUp(ctx context.Context) error {
	admin := a.run.admin(a.random)
	defer admin.leave()
	for _, h := range a.holders {
		c, err := admin.take(ctx)
		if err == nil {
			_, err = c.CreateUser(ctx, h.Name, hsmproto.RoleCryptoUser, secret.FromString(ownerPassword))
		}
		if err != nil && !hsmproto.IsCode(err, hsmproto.CodeUserExists) {
			return err
		}
		if err := a.as(ctx, h, func(c *connection) error { _, err := c.RegisterKey(ctx, h.Registration()); return err }); err != nil {
			return err
		}
	}
	return a.as(ctx, a.holders[0], func(c *connection) error {
		pair, err := c.AddKeys(ctx, &hsmproto.GeneratePairRequest{Curve: string(ecc.P256), Private: hsmproto.NewKey{
			Set: map[string]bool{"sign": true}, SharedWith: []string{a.holders[1].Name}, Quorum: &hsmproto.KeyQuorum{Manage: 2, Use: 2},
		}})
		if err == nil {
			a.key = pair[0].Reference
			err = c.DeleteKey(ctx, pair[1].Reference) // other actors would find the public key
		}
		return err
	})
}

func (a *signer) as(ctx context.Context, h keyholder.Holder, do func(*connection) error) error {
	s := login{run: a.run, random: a.random, user: h.Name, role: hsmproto.RoleCryptoUser, password: ownerPassword}
	defer s.leave()
	c, err := s.take(ctx)
	if err != nil {
		return err
	}
	return do(c)
}

// connections logs in on the HSMs that answer.
func (a *signer) connections(ctx context.Context) (all []*connection) {
	for _, h := range a.run.lastKnown() {
		c := a.at[*h.HsmId]
		if c == nil {
			var err error
			if c, err = a.run.connectAs(ctx, h, a.client); err != nil {
				continue
			}
			if c.logIn(ctx, a.holders[0].Name, hsmproto.RoleCryptoUser, ownerPassword) != nil {
				c.close()
				continue
			}
			a.at[c.hsm] = c
		}
		all = append(all, c)
	}
	return all
}

func (a *signer) act(ctx context.Context) {
	if a.random.IntN(4) > 0 { // a token costs several commands, which would crowd out the other actors
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hsmTime)
	defer cancel()
	all := a.connections(ctx)
	if len(all) == 0 {
		return
	}
	_ = a.generate(ctx, all[a.random.IntN(len(all))]) // it is in the history
	if len(a.tokens) > 0 {
		// The newest token is often left for a later attempt, so that faults find open tokens too.
		a.send(ctx, all, a.tokens[len(a.tokens)-1-a.random.IntN(min(recentTokens, len(a.tokens)))])
	}
}

func (a *signer) generate(ctx context.Context, c *connection) error {
	t, err := c.GenerateToken(ctx, hsmproto.GenerateTokenRequest{Service: hsmproto.ServiceKeyUsage, Key: a.key})
	a.run.judge(quorumKey, "generate a token on "+c.hsm, err)
	if err == nil {
		a.tokens = append(a.tokens, &token{name: fmt.Sprintf("token %d", len(a.tokens)), approval: keyholder.Approve(t, a.holders...)})
	}
	return err
}

// send asks all HSMs at once for a signature.
func (a *signer) send(ctx context.Context, all []*connection, t *token) {
	digest := sha256.Sum256([]byte(t.name))
	q := hsmproto.CryptRequest{Reference: a.key, Mechanism: hsmproto.MechanismECDSA, Data: digest[:]}
	errs := make([]error, len(all))
	var calls sync.WaitGroup
	for i, c := range all {
		calls.Go(func() { _, errs[i] = c.SignApproved(ctx, q, *t.approval) })
	}
	calls.Wait()
	for i, c := range all {
		if a.run.judge(t.name, "sign on "+c.hsm, errs[i]) == done {
			t.signatures++
			a.run.tokens.Add(1)
		} else if !hsmproto.IsCode(errs[i], hsmproto.CodeQuorum) {
			c.close()
			delete(a.at, c.hsm)
		}
	}
	if t.signatures > 1 {
		a.run.violation(t.name, "it was spent %d times", t.signatures)
	}
}

// check sends the recent tokens again. The key must still need a token, and a new one must work.
func (a *signer) check(ctx context.Context, _ bool) {
	a.run.retry(ctx, quorumKey, "signing", func(ctx context.Context) error {
		all := a.connections(ctx)
		if len(all) == 0 {
			return hsmclient.ErrUnreachable
		}
		for _, t := range a.tokens[max(0, len(a.tokens)-4*recentTokens):] {
			a.send(ctx, all, t)
		}
		for _, c := range all {
			if _, err := c.Sign(ctx, hsmproto.CryptRequest{Reference: a.key, Mechanism: hsmproto.MechanismECDSA, Data: a.client}); err == nil {
				a.run.violation(quorumKey, "it signs without a token on %s", c.hsm)
			}
		}
		if err := a.generate(ctx, all[0]); err != nil {
			return err
		}
		t := a.tokens[len(a.tokens)-1]
		if a.send(ctx, all, t); t.signatures == 0 {
			return fmt.Errorf("no HSM accepted %s", t.name)
		}
		return nil
	})
}
