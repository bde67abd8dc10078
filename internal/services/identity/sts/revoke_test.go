package sts_test

import (
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/audit"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/identitytest"
	"keyward/internal/services/identity/signin"
	service "keyward/internal/services/identity/sts"
)

// company has a provider with the role "ops", the role "next" that everybody may assume, and such a role in another account.
type company struct {
	*identitytest.World
	t               *testing.T
	issuer          *issuer
	provider        string
	ops, next, away *string
}

func newCompany(t *testing.T) *company {
	c := &company{World: identitytest.New(t), t: t, issuer: newIssuer(t)}
	c.ops = forSignIn(c.World, c.issuer)
	c.provider = "arn:aws:iam::" + identitytest.Account + ":oidc-provider/" + identity.WithoutScheme(c.issuer.name)
	const trust = `{"Statement":{"Effect":"Allow","Principal":{"AWS":"` + identitytest.Account + `"},"Action":["sts:AssumeRole","sts:SetSourceIdentity"]}}`
	c.next = c.Role("next", trust, `{"Statement":{"Effect":"Allow","Action":"sts:*","Resource":"*"}}`)
	away, err := c.IAM(c.NewAccount(identitytest.Other)).CreateRole(t.Context(), &iam.CreateRoleInput{RoleName: new("away"), AssumeRolePolicyDocument: new(trust)})
	c.Must(err)
	c.away = away.Role.Arn
	return c
}

func (c *company) try(claims changes) (aws.Credentials, error) {
	out, err := assumeWeb(c.World, &sts.AssumeRoleWithWebIdentityInput{RoleArn: c.ops, WebIdentityToken: c.issuer.ada(c.t, claims)})
	if err != nil {
		return aws.Credentials{}, err
	}
	return identitytest.Session(out.Credentials), nil
}

func (c *company) signIn(claims changes) aws.Credentials {
	c.Helper()
	session, err := c.try(claims)
	c.Must(err)
	return session
}

func (c *company) refuses(claims changes, reason string) {
	c.Helper()
	if _, err := c.try(claims); !strings.Contains(identitytest.Message(err), reason) {
		c.Errorf("%v: %v, want %q", claims, err, reason)
	}
}

// chain returns a session and three that it has opened one after another, the last in another account.
func (c *company) chain(first aws.Credentials) []aws.Credentials {
	c.Helper()
	all := []aws.Credentials{first}
	for _, role := range []*string{c.next, c.next, c.away} {
		all = append(all, c.Assumed(all[len(all)-1], role))
	}
	return all
}

// work checks whether sessions work. It also puts them into the cache.
func (c *company) work(want bool, sessions ...aws.Credentials) {
	c.Helper()
	for n, session := range sessions {
		if _, err := c.STS(session).GetCallerIdentity(c.Context(), &sts.GetCallerIdentityInput{}); (err == nil) != want {
			c.Errorf("session %d: %v", n, err)
		}
	}
}

func (c *company) signIns() *service.SignIn {
	return service.NewSignIn(c.Identity, nil, identitytest.Account)
}

func (c *company) event() *audit.Event { return &audit.Event{Time: c.Now(), Name: "RevokeSessions"} }

func (c *company) revoke(q service.Selection) service.Revoked {
	c.Helper()
	if q.Account == "" {
		q.Account, q.Everywhere = identitytest.Account, true
	}
	r, err := c.signIns().Revoke(c.Context(), c.event(), q)
	c.Must(err)
	return r
}

// forgetLineages stores all sessions as 0.4.0 did.
func (c *company) forgetLineages() {
	c.Must(c.DB.Change(c.Context(), nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(c.Context(), `UPDATE session SET facts = json_remove(facts, '$.lineage')`)
		return err
	}))
}

func (c *company) roleID(name string) string {
	role, err := c.Identity.Entity(c.Context(), identitytest.Account, identity.Role, name)
	c.Must(err)
	return role.ID
}

func issuedIn(d time.Duration) changes { return changes{"iat": time.Now().Add(d).Unix()} }

var bob = changes{"sub": "bob", "email": "bob@example.com"}

func TestRevokePerson(t *testing.T) {
	for name, claims := range map[string]changes{
		"ada@example.com":     {"email": "Ada@Example.com"},
		"ADA@example.com":     {"email_verified": nil},
		"auth0|7":             nil,
		"sub,auth0=7C7":       {"email": nil},
		"ö'brien@example.com": {"email": "Ö'Brien@example.com"},
		"o=27b@example.com":   {"email": "o'b@example.com"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompany(t)
			hers, his := c.chain(c.signIn(claims)), c.chain(c.signIn(bob))
			c.work(true, hers...)
			if r := c.revoke(service.Selection{Person: name, Account: identitytest.Other}); r.Sessions != 0 {
				t.Errorf("another account has ended %+v", r)
			}
			if r := c.revoke(service.Selection{Person: name}); r.Sessions != len(hers) {
				t.Errorf("ended %+v", r)
			}
			c.Restart()
			c.work(false, hers...)
			c.work(true, append(his, c.signIn(bob))...)
			c.refuses(claims, "has revoked the sign-in")
			c.refuses(changes{"email": "new-address@example.com"}, "has revoked the sign-in")
		})
	}
}

func TestReadmit(t *testing.T) {
	c := newCompany(t)
	c.revoke(service.Selection{Person: "Ada@example.com", Provider: c.provider}) // she has no session
	c.Ahead.Store(int64(2 * time.Minute))
	c.refuses(issuedIn(6*time.Minute), "has revoked the sign-in")
	_, err := c.signIns().Readmit(t.Context(), c.event(), identitytest.Account, "ADA@example.com")
	c.Must(err)
	c.refuses(issuedIn(4*time.Minute), "has revoked the tokens")
	c.signIn(issuedIn(6 * time.Minute))
}

func TestRevokeProviderOrRole(t *testing.T) {
	for _, byRole := range []bool{false, true} {
		c := newCompany(t)
		q := service.Selection{Provider: strings.ToUpper(c.provider)}
		if byRole {
			q = service.Selection{RoleID: c.roleID("ops")}
		}
		c.Ahead.Store(int64(2 * time.Minute)) // as on a node whose clock is ahead
		theirs, others := append(c.chain(c.signIn(nil)), c.signIn(bob)), c.chain(c.Admin)
		c.Ahead.Store(0)
		c.work(true, theirs...)
		if r := c.revoke(q); r.Sessions != len(theirs) || r.Suspects != 0 {
			t.Errorf("ended %+v", r)
		}
		c.work(false, theirs...)
		c.work(true, others...)
		c.refuses(nil, "has revoked the tokens")
		c.refuses(issuedIn(4*time.Minute), "has revoked the tokens") // of a provider whose clock is ahead
		c.Ahead.Store(int64(2 * time.Minute))
		c.signIn(issuedIn(6 * time.Minute))
	}
}

func TestRevokeSessionsOfEarlierReleases(t *testing.T) {
	c := newCompany(t)
	hers, his, program := c.chain(c.signIn(changes{"email": "Ada@example.com"})), c.chain(c.signIn(bob)), c.chain(c.Admin)[1:]
	unnamed := c.chain(c.signIn(changes{"sub": "eve", "email_verified": nil}))
	c.forgetLineages()
	hers, his = append(hers, c.chain(hers[1])[1:]...), append(his, c.chain(his[1])[1:]...) // renewed after the upgrade
	recent := c.chain(c.Admin)

	if r := c.revoke(service.Selection{Account: identitytest.Other, Person: "ada@example.com"}); !r.Spared {
		t.Errorf("another account has ended %+v", r)
	}
	c.work(true, hers[:3]...)
	if r := c.revoke(service.Selection{Person: "ada@example.com"}); !slices.Equal(r.Unnamed, []string{"sub,eve"}) {
		t.Errorf("ended %+v", r)
	}
	c.work(false, hers...)
	c.work(true, slices.Concat(his, program, unnamed)...)
	c.revoke(service.Selection{Person: "eve"})
	c.work(false, unnamed...)
	if r := c.revoke(service.Selection{Provider: c.provider}); r.Suspects != len(his)-1+len(program) {
		t.Errorf("ended %+v", r)
	}
	c.work(false, his...)
	c.work(true, recent...)
}

func TestRevocationOvertakesANewSession(t *testing.T) {
	c := newCompany(t)
	ada := c.signIn(nil)
	c.Race.Before(t, "AssumeRole", func() { c.revoke(service.Selection{Person: "ada@example.com"}) })
	_, err := c.Assume(ada, c.next, nil)
	c.Refused("a chained session", err, "AccessDenied", "An administrator has revoked the calling session.")
	c.Race.Before(t, "AssumeRoleWithWebIdentity", func() {
		c.revoke(service.Selection{Person: "bob"})
	})
	c.refuses(bob, "has revoked the sign-in")
}

func TestUnverifiedAddresses(t *testing.T) {
	c := newCompany(t)
	set := func(rule string) {
		_, err := c.IAM(c.Admin).TagOpenIDConnectProvider(t.Context(), &iam.TagOpenIDConnectProviderInput{
			OpenIDConnectProviderArn: &c.provider, Tags: []types.Tag{{Key: new(signin.TagUnverified), Value: &rule}},
		})
		c.Must(err)
	}
	unverified := changes{"email_verified": nil}
	for rule, name := range map[string]string{signin.AllowUnverified: "/ada@example.com", signin.IgnoreUnverified: "/sub,auth0=7C7", "": "/sub,auth0=7C7"} {
		if set(rule); !strings.HasSuffix(c.WhoAmI(c.signIn(unverified)), name) {
			t.Errorf("with the rule %q, the name is not %s", rule, name)
		}
	}
	set(signin.RefuseUnverified)
	c.refuses(unverified, `has not verified the address "ada@example.com"`)
	c.refuses(changes{"email": nil}, `no claim "email"`)
	c.signIn(nil)
}
