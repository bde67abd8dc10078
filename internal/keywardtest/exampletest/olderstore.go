package exampletest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/delay"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// OlderStore is the name of the healthy key store that no repair may disturb.
const OlderStore = "Older"

// createStores puts the older store in its own VPC, because drills break the example's network.
// create-key-store adopts the cluster that has its tag.
const createStores = `
vpc=$(aws ec2 create-vpc --cidr-block 10.77.0.0/16 --query Vpc.VpcId --output text)
subnet() {
  aws ec2 create-subnet --vpc-id $vpc --cidr-block $1 --availability-zone $2 --query Subnet.SubnetId --output text
}
aws cloudhsmv2 create-cluster --hsm-type hsm2m.medium --mode FIPS --tag-list Key=keyward:example,Value=Older \
  --subnet-ids $(subnet 10.77.1.0/24 us-east-1a) $(subnet 10.77.2.0/24 us-east-1b)
keyward admin create-key-store Older --to older
keyward admin create-key-store ExampleKeyStore --to "$KEYWARD_DATA/ExampleKeyStore"`

// DefaultHsmQuota is AWS's limit for an account and Region.
const DefaultHsmQuota = 6

// StartBesideOlderStore starts an installation in which the example is the second key store, with
// room for hsmQuota HSMs. The test fails unless the older store serves every request until the end.
func StartBesideOlderStore(t *testing.T, hsmQuota int) *keywardtest.Installation {
	t.Helper()
	keywardtest.NeedTools(t)

	args := []string{"--dev", "--empty", "--quota", "clusters=5", "--quota", fmt.Sprint("hsms=", hsmQuota+2)}
	i := keywardtest.Start(t, keywardtest.Options{Args: args})
	i.Shell(t.TempDir(), createStores, "")

	client := i.KMS() // does not retry
	key := must.Value(client.CreateKey(t.Context(), &kms.CreateKeyInput{
		Origin:           types.OriginTypeAwsCloudhsm,
		CustomKeyStoreId: StoreNamed(t, i, OlderStore).CustomKeyStoreId,
	}))(t).KeyMetadata.KeyId
	encrypted := must.Value(client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("text")}))(t)

	var traffic sync.WaitGroup
	traffic.Go(func() {
		for running := true; running; {
			running = delay.Sleep(t.Context(), 100*time.Millisecond)

			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			_, err := client.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: encrypted.CiphertextBlob})
			cancel()
			if err != nil {
				t.Errorf("the older key store failed a request: %v", err)
				return
			}
		}
	})
	t.Cleanup(traffic.Wait)

	return i
}

// StoreNamed describes the key store with the given name.
func StoreNamed(t testing.TB, i *keywardtest.Installation, name string) types.CustomKeyStoresListEntry {
	t.Helper()

	in := &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: &name}
	return must.Value(kms.NewFromConfig(i.DrillConfig()).DescribeCustomKeyStores(t.Context(), in))(t).CustomKeyStores[0]
}
