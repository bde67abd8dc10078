//go:build long

package company

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
)

// vault is HashiCorp Vault as an identity provider, with Ada in the group key-users. It demands a client secret and the exact redirect URI, and
// issues no refresh tokens.
type vault struct {
	t                        *testing.T
	url                      string
	issuer, clientID, secret string
}

const vaultRoot = "root-token"

func startVault(t *testing.T, i *keywardtest.Installation) *vault {
	if _, err := exec.LookPath("vault"); err != nil {
		t.Skip("vault is not installed; make long-tests installs it")
	}
	address := acmetest.FreeAddress(t)
	v := &vault{t: t, url: "http://" + address, issuer: "http://" + address + "/v1/identity/oidc/provider/staff"}
	server := exec.CommandContext(t.Context(), "vault", "server", "-dev", "-dev-no-store-token", "-dev-root-token-id", vaultRoot, "-dev-listen-address", address)
	log := must.Get(os.Create(filepath.Join(t.TempDir(), "vault.log")))
	defer func() { _ = log.Close() }() // the server has its own descriptor
	logs.File(t, "Vault", log.Name())
	server.Env, server.Stdout, server.Stderr = []string{"HOME=" + t.TempDir()}, log, log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // fails for killed processes
	i.Await("Vault", func() bool { return strings.Contains(read(log.Name()), "Root Token") })

	v.call(vaultRoot, "sys/auth/userpass", `{"type": "userpass"}`)
	v.call(vaultRoot, "auth/userpass/users/ada", `{"password": "secret"}`)
	ada := v.call("", "auth/userpass/login/ada", `{"password": "secret"}`).Auth.EntityID
	v.call(vaultRoot, "identity/entity/id/"+ada, `{"metadata": {"email": "ada@example.com"}}`)
	v.call(vaultRoot, "identity/group", fmt.Sprintf(`{"name": "key-users", "member_entity_ids": [%q]}`, ada))
	v.call(vaultRoot, "identity/oidc/scope/groups", `{"template": "{\"groups\": {{identity.entity.groups.names}}}"}`)
	v.call(vaultRoot, "identity/oidc/scope/email", `{"template": "{\"email\": {{identity.entity.metadata.email}}, \"email_verified\": true}"}`)
	v.call(vaultRoot, "identity/oidc/client/keyward", `{"assignments": ["allow_all"]}`)
	v.call(vaultRoot, "identity/oidc/provider/staff", `{"allowed_client_ids": ["*"], "scopes_supported": ["groups", "email"]}`)
	client := v.call(vaultRoot, "identity/oidc/client/keyward", "").Data
	v.clientID, v.secret = client.ClientID, client.ClientSecret
	return v
}

// vaultAnswer has the members of Vault's answers that the tests read.
type vaultAnswer struct {
	Code, State string
	Auth        struct {
		Token    string `json:"client_token"`
		EntityID string `json:"entity_id"`
	}
	Data struct {
		ClientID     string `json:"client_id"`
		ClientSecret string `json:"client_secret"`
	}
}

// call posts a body to Vault's API, or gets the path if the body is empty.
func (v *vault) call(token, path, body string) (answer vaultAnswer) {
	v.t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	request := must.Get(http.NewRequestWithContext(v.t.Context(), method, v.url+"/v1/"+path, strings.NewReader(body)))
	request.Header.Set("X-Vault-Token", token)
	response := must.Get(http.DefaultClient.Do(request))
	defer func() { _ = response.Body.Close() }()
	text := must.Get(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusNoContent && (response.StatusCode != http.StatusOK || json.Unmarshal(text, &answer) != nil) {
		v.t.Fatalf("Vault's %s: %s: %s", path, response.Status, text)
	}
	return answer
}

func (v *vault) allowRedirect(uri string) {
	v.call(vaultRoot, "identity/oidc/client/keyward", fmt.Sprintf(`{"redirect_uris": [%q]}`, uri))
}

// signIn makes the calls of the script on Vault's authorization page.
func (v *vault) signIn(address, name string) *url.URL {
	request := must.Get(url.Parse(address))
	token := v.call("", "auth/userpass/login/"+name, `{"password": "secret"}`).Auth.Token
	answer := v.call(token, "identity/oidc/provider/staff/authorize?"+request.RawQuery, "")
	back := must.Get(url.Parse(request.Query().Get("redirect_uri")))
	back.RawQuery = url.Values{"code": {answer.Code}, "state": {answer.State}}.Encode()
	return back
}
