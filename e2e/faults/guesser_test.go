//go:build long

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// guesser tries wrong passwords of one user on every HSM. Despite all faults, each HSM must lock the user after five of them,
// until an administrator sets a new password.
type guesser struct {
	run         *run
	random      *rand.Rand
	admin       login
	connections map[string]*connection // by HSM id
	guesses     map[string]*guesses    // by HSM id; nil while the victim has to be unlocked
	last        string                 // HSM that was tried last
	unlocks     int
}

// guesses on one HSM since the victim was last unlocked.
type guesses struct {
	wrong  int // rejected as wrong
	unsure int // without a response; the HSM may have counted them
	locked bool
}

const victim = "victim"

func newGuesser(r *run) *guesser {
	g := &guesser{run: r, random: r.random(), connections: make(map[string]*connection)}
	g.admin = r.admin(g.random)
	return g
}

func (g *guesser) act(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hsmTime)
	defer cancel()
	if g.guesses == nil {
		g.unlock(ctx)
		return
	}
	hsms := g.run.lastKnown()
	if len(hsms) == 0 || g.random.IntN(6) > 0 { // guess rarely: HSMs take long to hash passwords
		return
	}
	// Most HSMs are soon replaced. Prefer one of them, so that it locks the user before that.
	at := slices.IndexFunc(hsms, func(h types.Hsm) bool { return aws.ToString(h.HsmId) == g.last })
	if at < 0 || g.random.IntN(5) == 0 {
		at = g.random.IntN(len(hsms))
	}
	h := hsms[at]
	g.last = aws.ToString(h.HsmId)
	if c := g.connectTo(ctx, h); c != nil {
		g.guess(ctx, c)
	}
}

// unlock sets a new password, which unlocks the user on all HSMs.
func (g *guesser) unlock(ctx context.Context) {
	c, err := g.admin.take(ctx)
	if err != nil {
		return
	}
	g.unlocks++
	password := secret.FromString(g.password())
	_, err = c.ChangePassword(ctx, victim, hsmproto.RoleCryptoUser, password)
	if hsmproto.IsCode(err, hsmproto.CodeUserNotFound) {
		_, err = c.CreateUser(ctx, victim, hsmproto.RoleCryptoUser, password)
	}
	if g.run.judge(victim, "new password on "+c.hsm, err) == done {
		g.guesses = make(map[string]*guesses)
	} else {
		g.admin.leave()
	}
}

// password returns the correct password.
func (g *guesser) password() string { return fmt.Sprint("rightpassword", g.unlocks) }

func (g *guesser) guess(ctx context.Context, c *connection) {
	count := g.guesses[c.hsm]
	if count == nil {
		count = new(guesses)
		g.guesses[c.hsm] = count
	}
	err := c.logIn(ctx, victim, hsmproto.RoleCryptoUser, "wrongpassword")
	if !count.locked || !hsmproto.IsCode(err, hsmproto.CodeLocked) { // keep repeated lock-outs out of the history
		g.run.judge(victim, "guess on "+c.hsm, err)
	}
	switch {
	case hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials):
		if count.wrong++; count.wrong > hsmproto.MaxWrongPasswords {
			g.run.violation(victim, "%s allowed %d wrong passwords without an unlock", c.hsm, count.wrong)
		}
	case hsmproto.IsCode(err, hsmproto.CodeLocked):
		if count.locked = true; count.wrong+count.unsure < hsmproto.MaxWrongPasswords {
			g.run.violation(victim, "%s locked the user after %d wrong passwords", c.hsm, count.wrong+count.unsure)
		}
	case err == nil:
		g.run.violation(victim, "%s accepts a wrong password", c.hsm)
	default:
		count.unsure++
		g.disconnect(c)
	}
}

// connectTo returns a connection to an HSM, or nil if the HSM does not answer.
func (g *guesser) connectTo(ctx context.Context, h types.Hsm) *connection {
	id := aws.ToString(h.HsmId)
	if c := g.connections[id]; c != nil {
		return c
	}
	c, err := g.run.connect(ctx, h)
	if err != nil {
		return nil
	}
	g.connections[id] = c
	return c
}

func (g *guesser) disconnect(c *connection) {
	c.close()
	delete(g.connections, c.hsm)
}

// check tries the correct password on the HSMs that have locked the user.
func (g *guesser) check(ctx context.Context, _ bool) {
	hsms := g.run.lastKnown()
	for id, count := range g.guesses {
		at := slices.IndexFunc(hsms, func(h types.Hsm) bool { return aws.ToString(h.HsmId) == id })
		if at < 0 || !count.locked {
			continue
		}
		c := g.connectTo(ctx, hsms[at])
		if c == nil {
			continue
		}
		if err := c.logIn(ctx, victim, hsmproto.RoleCryptoUser, g.password()); err == nil {
			g.run.violation(victim, "%s accepts the correct password of the locked user", id)
		} else if !hsmproto.IsCode(err, hsmproto.CodeLocked) {
			g.disconnect(c)
		}
	}
	if g.random.IntN(8) == 0 {
		g.guesses = nil
	}
}
