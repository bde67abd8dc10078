package oauth_test

import (
	"net/http"
	"testing"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/services/identity/sts"
	"keyward/internal/storage/storagetest"
)

func TestRedemptionOvertakesAnother(t *testing.T) {
	w := newWorld(t)
	l := w.laptop()
	code := l.Code()

	w.Race.Before(t, "CreateOAuth2Token", func() { w.has(l.Redeem(code), succeeded) })
	w.has(l.Redeem(code), codeExpired)
}

// Otherwise the first session would have another role than its renewals.
func TestOtherRoleOvertakesRedemption(t *testing.T) {
	w := newWorld(t)
	second := w.role("second", "ops")
	l := w.laptop()
	question := l.Begin()
	code := l.Submit(question, "yes", "ops").Answer().Get("code")

	w.Race.Before(t, "CreateOAuth2Token", func() { l.Submit(question, "yes", second) })
	w.has(l.Redeem(code), codeExpired)
}

func TestLogOutOvertakesRenewal(t *testing.T) {
	w := newWorld(t)
	l := w.signedIn()

	w.Race.Before(t, "CreateOAuth2Token", func() { w.has(l.LogOut(), succeeded) })
	w.has(l.Renew(), tokenExpired)
}

func TestRevocationOvertakesSignIn(t *testing.T) {
	w := newWorld(t)

	w.Race.Before(t, "UserAuthentication", func() {
		if err := w.revoke(sts.Selection{Person: "ada@example.com"}); err != nil {
			t.Error(err)
		}
	})
	w.fails(w.laptop().Begin(), http.StatusForbidden, "revoked")

	if n := len(w.stored()); n != 0 {
		t.Errorf("%d sign-ins are stored", n)
	}
}

func TestRenewalOvertakesLease(t *testing.T) {
	w := newWorld(t)
	l := w.signedIn()
	w.wait(time.Minute)
	w.provider.Change(func(s *oauthtest.State) { s.Requests = 0 })

	w.Race.Before(t, storagetest.NoEvent, func() { w.has(l.Renew(), succeeded) })
	w.has(l.Renew(), succeeded)

	w.provider.Change(func(s *oauthtest.State) {
		if s.Requests != 1 {
			t.Errorf("the provider received %d requests, want 1", s.Requests)
		}
	})
}

// A registration without a secret keeps the stored secret, and must not restore an earlier one.
func TestNewSecretOvertakesRegistration(t *testing.T) {
	w := newWorld(t)
	register := func(clientSecret string) error {
		_, err := w.people.Register(t.Context(), nil, sts.Registration{
			Issuer: w.provider.Issuer, URL: w.address,
			Client: oauthtest.ClientID, Secret: secret.FromString(clientSecret),
		})
		return err
	}
	w.Must(register("previous"))

	w.Race.Before(t, storagetest.NoEvent, func() { w.Must(register("current")) })
	if err := register(""); !fault.Is(err, "ConflictException") {
		t.Errorf("got %v, want ConflictException", err)
	}
}
