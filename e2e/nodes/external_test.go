//go:build long

package nodes

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	_ "github.com/jackc/pgx/v5/stdlib"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestExternalKeyStore uses an external key store at two nodes, and replaces its credential and the root key under load.
func TestExternalKeyStore(t *testing.T) {
	t.Parallel()
	proxy, database, ctx := xkstest.Start(t), postgrestest.Database(t, ""), t.Context()
	nodes := keywardtest.Nodes(t, database, 2, keywardtest.Options{Args: proxy.Flags(t)})
	first := nodes[0].KMS()

	store, err := first.CreateCustomKeyStore(ctx, xkstest.Store("Outside"))
	must.Do(t, err)
	id := store.CustomKeyStoreId
	must.Value(nodes[1].KMS().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id}))(t)
	var key *kms.CreateKeyOutput
	nodes[0].Await("a key in the store", func() bool {
		key, err = first.CreateKey(ctx, &kms.CreateKeyInput{Origin: types.OriginTypeExternalKeyStore, CustomKeyStoreId: id, XksKeyId: aws.String("payroll")})
		return err == nil
	})
	if m := key.KeyMetadata; *m.XksKeyConfiguration.Id != "payroll" || m.CurrentKeyMaterialId != nil || m.CloudHsmClusterId != nil {
		t.Errorf("the key is %+v", m)
	}
	sealed, err := first.Encrypt(ctx, &kms.EncryptInput{KeyId: key.KeyMetadata.KeyId, Plaintext: []byte("message")})
	must.Do(t, err)
	decrypt := &kms.DecryptInput{CiphertextBlob: sealed.CiphertextBlob}
	nodes[1].Await("the other node to decrypt", func() bool { _, err := nodes[1].KMS().Decrypt(ctx, decrypt); return err == nil })

	var calls atomic.Int64
	var stop atomic.Bool
	var load sync.WaitGroup
	end := func() { stop.Store(true); load.Wait() }
	defer end()
	for n := range 4 {
		client := nodes[n%2].KMS()
		load.Go(func() {
			for ; !stop.Load(); calls.Add(1) {
				if out, err := client.Decrypt(ctx, decrypt); err != nil || string(out.Plaintext) != "message" {
					t.Errorf("under load: %v", err)
					return
				}
			}
		})
	}
	old := xkstest.AccessKeyID
	for n, next := range []string{"AAAAAAAAAAAAAAAAAAAA", "BBBBBBBBBBBBBBBBBBBB"} {
		proxy.Credentials.Store(next, xkstest.Secret+next)
		must.Value(nodes[n].KMS().UpdateCustomKeyStore(ctx, &kms.UpdateCustomKeyStoreInput{
			CustomKeyStoreId: id, XksProxyAuthenticationCredential: xkstest.Credential(next, xkstest.Secret+next),
		}))(t)
		proxy.Credentials.Delete(old)
		old = next
		enough := calls.Load() + 50
		nodes[0].Await("more calls", func() bool { return calls.Load() > enough || t.Failed() })
	}
	nodes[0].Shell(t.TempDir(), "keyward admin rotate-root-key", "")
	must.Value(first.UpdateCustomKeyStore(ctx, &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: id, XksProxyUriPath: aws.String(xks.PathSuffix)}))(t) // opens the credential
	end()

	response, err := http.Get(*nodes[1].Config().BaseEndpoint + "/metrics")
	must.Do(t, err)
	seen, err := io.ReadAll(response.Body)
	must.Do(t, err)
	must.Do(t, response.Body.Close())
	for _, name := range []string{"CreateCustomKeyStore", "UpdateCustomKeyStore", "CreateKey", "Encrypt"} {
		nodes[0].Await("the event "+name, func() bool {
			out, err := cloudtrail.NewFromConfig(nodes[0].Config()).LookupEvents(ctx, &cloudtrail.LookupEventsInput{
				LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: &name}},
			})
			must.Do(t, err)
			for _, e := range out.Events {
				seen = append(seen, *e.CloudTrailEvent...)
			}
			return len(out.Events) > 0
		})
	}
	for _, want := range []string{
		`keyward_xks_requests_total{call="Decrypt",exception="",key_store="` + *id, "keyward_xks_certificate_expiry_timestamp_seconds{",
		`"xksProxyUriEndpoint":"https://xks.example.com"`, `"xksProxyAuthenticationCredential":"HIDDEN"`, `"xksKeyConfiguration":{"id":"payroll"}`,
		`"customKeyStoreId":"` + *id + `","xksKeyId":"payroll"}`,
	} {
		if !strings.Contains(string(seen), want) {
			t.Errorf("neither metrics nor events have %s", want)
		}
	}
	for _, unwanted := range []string{xkstest.Secret, old, "keyward_key_store_reachable_hsms{", "clusterId"} {
		if strings.Contains(string(seen)+nodes[0].Log(), unwanted) {
			t.Errorf("metrics, events or the log have %s", unwanted)
		}
	}
}
