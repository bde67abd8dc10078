//go:build long

package signin

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity/oauth/oauthtest"
)

// TestRejectedSecret lets a provider reject the installation's secret. Only the provider's own answers raise and end the alarm.
func TestRejectedSecret(t *testing.T) {
	t.Parallel()
	i, provider := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), oauthtest.NewProvider(t, time.Now)
	register := func(secret string) {
		must.Get(admin(i, "add", "--issuer", provider.Issuer, "--url", i.Endpoint, "--client-id", oauthtest.ClientID, "--group", "ops=Ops",
			"--client-secret-file", saved(t, secret)))
	}
	answer := func(query string) {
		l := oauthtest.NewLaptop(t, i.Endpoint, time.Now)
		asked := l.BeginUntil(provider.Issuer + "/").Query()
		l.Open(asked.Get("redirect_uri") + "?state=" + url.QueryEscape(asked.Get("state")) + "&" + query)
	}
	wantAlarm := func(when string, want bool) {
		t.Helper()
		said := i.Shell("", `keyward doctor || echo status $?; curl -fsS "$AWS_ENDPOINT_URL/metrics" | grep ^keyward_ending || true`, "")
		if strings.Contains(said, "status 3") != want || strings.Contains(said, `kind="client-secret"`) != want {
			t.Errorf("%s:\n%s", when, said)
		}
	}
	rejects := func(code string) { provider.Change(func(s *oauthtest.State) { s.Error = code }) }

	register("first")
	answer("error=invalid_client")
	answer("code=guessed")
	wantAlarm("after answers of a stranger", false)
	rejects("invalid_client")
	answer("code=any")
	wantAlarm("after a rejection", true)
	rejects("")
	answer("code=guessed")
	wantAlarm("after a stranger's code", true)
	oauthtest.NewLaptop(t, i.Endpoint, time.Now).SignIn()
	wantAlarm("after a sign-in", false)
	rejects("unauthorized_client") // Keycloak's code
	answer("code=any")
	wantAlarm("after another rejection", true)
	rejects("")
	register("second")
	wantAlarm("with a new secret", false)
}
