//go:build long

package doctor

import (
	"fmt"
	"slices"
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
	paste(t, i, k.Repair)
	if k, status := examine(t, i); status != 0 {
		t.Errorf("after the repair: %+v", k.Findings)
	}
}
