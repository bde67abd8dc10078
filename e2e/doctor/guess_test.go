//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

// guess tries wrong passwords of kmsuser on one HSM, and then connects the key store.
func guess(t *testing.T, i *keywardtest.Installation) {
	exampleShell(t, i, t.TempDir(), `
aws kms disconnect-custom-key-store --custom-key-store-id $STORE
keyward wait key-store $STORE --state DISCONNECTED
address=$(aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER --query 'Clusters[0].Hsms[0].EniIp' --output text)
for attempt in 1 2 3; do
  CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:notThePassword hsm_cli --address $address:2223 key list || true
done`)
	const sentence = "3 consecutive kmsuser logins have failed. The HSM locks the user after 5."
	warns := func(k diagnosis.KeyStore) bool {
		return slices.ContainsFunc(k.Findings, func(f diagnosis.Finding) bool { return f.Id == "near-lock-out" && f.Sentence == sentence })
	}
	var k diagnosis.KeyStore
	i.Await("the HSMs to report the failures", func() bool {
		k, _ = examine(t, i)
		return warns(k)
	})
	var report struct {
		KeyStores []struct{ Findings []struct{ Sentence string } }
	}
	err := operatorclient.New(i.Config()).Call(t.Context(), "DiagnoseKeyStore", &operator.DiagnoseKeyStoreInput{}, &report)
	if err != nil || !strings.Contains(fmt.Sprint(report), sentence) {
		t.Errorf("DiagnoseKeyStore reports %+v, %v", report, err)
	}
	earlier := earlierServer(t, i)
	if without, status := examine(t, i, "AWS_ENDPOINT_URL="+earlier); status != 1 || warns(without) || len(without.Unknown) != len(k.Unknown) {
		t.Errorf("with an earlier server: status %d, %+v", status, without)
	}
	paste(t, i, k.Repair)
	if k, status := examine(t, i); status != 0 {
		t.Errorf("after the repair: %+v", k.Findings)
	}
}

// earlierServer returns the address of a proxy that answers like servers whose audit logs were texts only.
func earlierServer(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	target, err := url.Parse(*i.Config().BaseEndpoint)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ModifyResponse = func(r *http.Response) error {
		if r.Request.Header.Get("X-Amz-Target") != "Keyward.GetHsmAuditLog" {
			return nil
		}
		var page map[string]json.RawMessage
		if err := json.NewDecoder(r.Body).Decode(&page); err != nil {
			return err
		}
		delete(page, "Entries")
		text, err := json.Marshal(page)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(string(text))), int64(len(text))
		r.Header.Set("Content-Length", strconv.Itoa(len(text)))
		return err
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Otherwise the response closes the request's body, which can cut off the response itself.
		_ = http.NewResponseController(w).EnableFullDuplex()
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}
