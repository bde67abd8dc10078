//go:build long

package seals

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
)

// TestSealInAnotherKMS seals an installation with a key of another one. It starts while the other one cannot answer yet, and its backup
// restores with nothing but that key.
func TestSealInAnotherKMS(t *testing.T) {
	t.Parallel()
	other := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(other.Endpoint, "://")
		r.Out.Host = r.In.Host // which is signed
	}}
	called, isBack := make(chan struct{}, 100), make(chan struct{})
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-isBack:
			proxy.ServeHTTP(w, r)
		default:
			called <- struct{}{}
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	t.Cleanup(endpoint.Close)
	seal, env := other.SealForOthers(t, endpoint.URL)
	i := keywardtest.Prepare(t, keywardtest.Options{Args: []string{"--empty", "--seal", seal}, Env: env})
	i.Launch()
	<-called
	<-called
	close(isBack)
	if err := i.Ready(); err != nil {
		t.Fatalf("%v:\n%s", err, i.Log())
	}
	sealed := apitest.EncryptText(t, i, apitest.CreateKey(t, i))

	dir := t.TempDir()
	out := i.Shell(dir, "export "+strings.Join(env, " ")+" SEAL="+seal+`
keyward admin seal list --seal "$SEAL" | cut -c 1-10
keyward admin seal add --seal "$SEAL" --new-seal "$SEAL" | cut -c 1-10
keyward admin seal add --seal "$SEAL" --new-seal-key second.key 2> made
own=aws-kms:$(aws kms create-key --query KeyMetadata.Arn --output text)
for endpoint in "$AWS_ENDPOINT_URL" "${AWS_ENDPOINT_URL/127.0.0.1/localhost}"; do
	AWS_ENDPOINT_URL=$endpoint KEYWARD_SEAL_PROFILE= fails keyward admin seal add --seal-key second.key --new-seal "$own" 2> refused
	grep -q 'an installation cannot unlock its own root key' refused
	grep -q '^hint: add the other KMS.s endpoint and credentials to a profile' refused
done
(umask 077; echo correct horse battery staple > paper)
keyward admin seal add --seal "$SEAL" --new-seal-passphrase-file paper > made
keyward admin seal list --seal "$SEAL" --seal-passphrase-file paper | grep 'used by this command' | cut -c 1-13
keyward admin seal remove 3 --seal "$SEAL" > made 2>&1
keyward admin seal remove 2 --seal "$SEAL" 2> copies
grep -q '^warning: if the key in the other KMS is lost' copies
mkdir backups
keyward admin backup --to backups --seal "$SEAL" > made
keyward admin restore --check "$(cat made)" --seal "$SEAL" > checked
keyward admin restore "$(cat made)" --data restored --seal "$SEAL" --seal-key second.key | tail -n 1`, "")
	if want := "1  KMS key\nseal 1 (KM\nadded seal 2 (key file)\n3  passphrase\nremoved seal 2 (key file)\nkeyward up --data restored --seal-key second.key --seal " + seal + "\n"; out != want {
		t.Errorf("%s, want %s", out, want)
	}
	i.Stop()
	restored := keywardtest.Start(t, keywardtest.Options{Data: dir + "/restored", Args: []string{"--empty", "--seal", seal}, Env: env})
	apitest.CheckDecrypts(t, restored, sealed)
}
