package sts_test

import (
	"testing"

	"github.com/go-jose/go-jose/v4"

	"keyward/internal/api/traffic"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/identity/identitytest"
)

// Anybody can get a valid token from a public provider, and name a role of any account.
func TestOnlyTrustedTokensUseAnAccountsTurns(t *testing.T) {
	t.Parallel()
	w, i := identitytest.New(t), newIssuer(t)
	role := federated(w, i)

	w.Traffic = new(traffic.Counter)
	w.Serve()

	claims := i.claims()
	claims["sub"] = "stranger"
	if _, err := assumeWithToken(w, role, sign(t, jose.RS256, i.private, "first", claims)); err == nil {
		t.Fatal("the role trusts a stranger")
	}
	_, err := assumeWithToken(w, role, sign(t, jose.RS256, i.private, "first", i.claims()))
	w.Must(err)

	wait.For(t, "the trusted call to be counted", func() bool { return len(w.Traffic.Totals()) > 0 })
	if got := w.Traffic.Totals()[0]; got.Account != identitytest.Account || got.Calls != 1 {
		t.Errorf("got %+v", got)
	}
}
