//go:build long

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// users is an administrator who creates and deletes crypto users and changes their passwords.
type users struct {
	run    *run
	random *rand.Rand
	login  login
	all    []*user
	next   int // number of the next password
	urgent *user
}

// user is a crypto user. Its register has the password.
type user struct {
	name string
	register
	changed bool // changed since the last check
	doubted bool // had an ambiguous change since the last check
}

const (
	maxUsers = 8
	// minPatience is the shorter of two timeouts for changes; the other is hsmTime. HSMs may need a few seconds to agree. Repeating
	// a change before that tests whether the first attempt can still take effect later.
	minPatience = 300 * time.Millisecond
)

func newUsers(r *run) *users {
	a := &users{run: r, random: r.random()}
	a.login = r.admin(a.random)
	for n := range maxUsers {
		a.all = append(a.all, &user{name: fmt.Sprint("user", n)})
	}
	return a
}

// admin returns a login for the administrator of the example cluster.
func (r *run) admin(random *rand.Rand) login {
	return login{run: r, random: random, user: "admin", role: hsmproto.RoleAdmin, password: r.password}
}

func (a *users) act(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hsmTime)
	defer cancel()
	patience := hsmTime
	if a.random.IntN(2) == 0 {
		patience = minPatience
	}
	c, err := a.login.take(ctx)
	if err != nil {
		return
	}
	u := a.urgent // repeat an ambiguous change first
	if u == nil {
		u = a.all[a.random.IntN(len(a.all))]
	}
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var o outcome
	switch {
	case !u.exists() && (len(u.ambiguous) == 0 || a.random.IntN(2) == 0):
		o = a.create(limited, c, u)
	case a.random.IntN(8) == 0:
		o = a.delete(limited, c, u)
	default:
		o = a.change(limited, c, u)
	}
	if a.urgent = nil; o == ambiguous {
		a.urgent = u
	}
	if o != done && a.random.IntN(2) == 0 {
		a.login.leave()
	}
}

func (a *users) create(ctx context.Context, c *connection, u *user) outcome {
	password := a.password()
	_, err := c.CreateUser(ctx, u.name, hsmproto.RoleCryptoUser, secret.FromString(password))
	return a.note(u, "create with "+password+" on "+c.hsm, password, err)
}

func (a *users) change(ctx context.Context, c *connection, u *user) outcome {
	password := a.password()
	_, err := c.ChangePassword(ctx, u.name, hsmproto.RoleCryptoUser, secret.FromString(password))
	return a.note(u, "change to "+password+" on "+c.hsm, password, err)
}

func (a *users) delete(ctx context.Context, c *connection, u *user) outcome {
	_, err := c.DeleteUser(ctx, u.name, hsmproto.RoleCryptoUser)
	return a.note(u, "delete on "+c.hsm, "", err)
}

// password returns a new password.
func (a *users) password() string {
	a.next++
	return fmt.Sprintf("password%d", a.next)
}

func (a *users) note(u *user, call, value string, err error) outcome {
	o := a.run.judge(u.name, call, err)
	u.call(value, o)
	u.changed = u.changed || o != refused
	u.doubted = u.doubted || o == ambiguous
	return o
}

// check skips some of the users without ambiguous changes, because each login takes an HSM a tenth of a second.
func (a *users) check(ctx context.Context, all bool) {
	for _, u := range a.all {
		if (all || u.doubted || u.changed && a.random.IntN(3) == 0) && a.checkUser(ctx, u) {
			u.changed, u.doubted = false, false
		}
	}
}

// checkUser logs in with the possible passwords of u. It returns false if the check was inconclusive.
func (a *users) checkUser(ctx context.Context, u *user) bool {
	passwords := u.passwords()
	if len(passwords) > hsmproto.MaxWrongPasswords-2 { // more wrong ones would lock the user
		return false
	}
	c, err := a.run.anyHSM(ctx, a.random)
	if err != nil {
		return false
	}
	defer c.close()
	listed, err := c.Users(ctx)
	if err != nil {
		return false
	}
	switch there := lists(listed, u.name); {
	case !there && u.exists():
		a.run.violation(u.name, "the user is gone from %s", c.hsm)
	case there && len(passwords) == 0:
		a.run.violation(u.name, "the deleted user is back on %s", c.hsm)
	case there:
		return a.checkPasswords(ctx, c, u, passwords)
	}
	return true
}

// checkPasswords tries the possible passwords, one of which must be accepted. It starts with the oldest, because an ambiguous
// change may take effect between two attempts. If all fail, it tries the newest former password, for a better report.
func (a *users) checkPasswords(ctx context.Context, c *connection, u *user, passwords []string) bool {
	for _, password := range passwords {
		switch err := c.logIn(ctx, u.name, hsmproto.RoleCryptoUser, password); {
		case err == nil:
			return c.Logout(ctx) == nil
		case !hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials):
			return a.unclear(u, c, err)
		}
	}
	if u.allows("") {
		return false // the user may have been deleted meanwhile
	}
	if n := len(u.former); n > 0 && c.logIn(ctx, u.name, hsmproto.RoleCryptoUser, u.former[n-1]) == nil {
		a.run.violation(u.name, "the former password %s logs in on %s", u.former[n-1], c.hsm)
	} else {
		a.run.violation(u.name, "none of the passwords %q logs in on %s", passwords, c.hsm)
	}
	return true
}

// unclear records a login that failed for another reason than a wrong password.
func (a *users) unclear(u *user, c *connection, err error) bool {
	a.run.history.add(u.name, "check on %s: %v", c.hsm, err)
	return false
}

// passwords returns the possible passwords of u, the oldest first.
func (u *user) passwords() []string {
	return slices.DeleteFunc(u.possible(), func(p string) bool { return p == "" })
}

func lists(users hsmproto.ListUsersReply, name string) bool {
	return slices.ContainsFunc(users.Users, func(u hsmproto.User) bool { return u.Name == name })
}
