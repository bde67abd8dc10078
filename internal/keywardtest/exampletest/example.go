// Package exampletest operates the example key store and its cluster, which the first start of an installation creates.
package exampletest

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// Store returns the key store that the first start creates.
func Store(t *testing.T, i *keywardtest.Installation) types.CustomKeyStoresListEntry {
	t.Helper()
	page, err := i.KMS().DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: aws.String("ExampleKeyStore")})
	must.Do(t, err)
	return page.CustomKeyStores[0]
}

// Cluster returns the cluster that the first start creates.
func Cluster(t *testing.T, i *keywardtest.Installation) hsmtypes.Cluster {
	t.Helper()
	page, err := i.CloudHSM().DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{})
	must.Do(t, err)
	return page.Clusters[0]
}

// ActiveHSMs counts the HSMs of c that are ACTIVE.
func ActiveHSMs(c hsmtypes.Cluster) (n int) {
	for _, h := range c.Hsms {
		if h.State == hsmtypes.HsmStateActive {
			n++
		}
	}
	return n
}

// AwaitBothHSMs waits until both HSMs of the example cluster are ACTIVE and answer the operators' shell.
func AwaitBothHSMs(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	i.Await("both HSMs", func() bool {
		return ActiveHSMs(Cluster(t, i)) == 2 && strings.Count(i.Shell(t.TempDir(), "keyward cloudhsm-cli cluster hsm-info || true", ""), "vendor") == 2
	})
}

// CreateKey creates a key in the example key store.
func CreateKey(t *testing.T, i *keywardtest.Installation) *string {
	t.Helper()
	made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: Store(t, i).CustomKeyStoreId,
	})
	must.Do(t, err)
	return made.KeyMetadata.KeyId
}
