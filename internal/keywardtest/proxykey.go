package keywardtest

import (
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
)

// CreateStoreWithKey creates and connects the key store of the running proxy. It creates an external key with the label, and returns its KMS key.
func (p *Proxy) CreateStoreWithKey(i *Installation, label string) *types.KeyMetadata {
	p.T.Helper()
	p.Command("create-key", label)
	ctx, client := p.T.Context(), kms.NewFromConfig(i.DrillConfig())
	store, err := client.CreateCustomKeyStore(ctx, p.KeyStore())
	must.Do(p.T, err)
	_, err = client.ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store.CustomKeyStoreId})
	must.Do(p.T, err)
	i.Await("the external key store to connect", func() bool {
		page, err := client.DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: store.CustomKeyStoreId})
		return err == nil && page.CustomKeyStores[0].ConnectionState == types.ConnectionStateTypeConnected
	})
	made, err := client.CreateKey(ctx, &kms.CreateKeyInput{Origin: types.OriginTypeExternalKeyStore, CustomKeyStoreId: store.CustomKeyStoreId, XksKeyId: &label})
	must.Do(p.T, err)
	return made.KeyMetadata
}
