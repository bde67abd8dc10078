//go:build long

package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

// TestMove loses a key's material after the clock was moved, as failure-scenarios.md does, and repairs that as on AWS. The backup has an
// older password of kmsuser. The old cluster's HSMs then fill the quota when the new one needs an HSM.
func TestMove(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev", "--quota", "hsms=4"}})
	dir := t.TempDir()
	shell := func(script string) string { return strings.TrimSpace(i.Shell(dir, script, "")) }
	store := "--custom-key-store-id " + shell("aws kms describe-custom-key-stores --query 'CustomKeyStores[0].CustomKeyStoreId' --output text")
	await := func(state string) {
		i.Await(state, func() bool { return strings.Contains(shell("aws kms describe-custom-key-stores"), `"`+state+`"`) })
	}
	cluster := func() string {
		return shell("aws kms describe-custom-key-stores --query 'CustomKeyStores[0].CloudHsmClusterId' --output text")
	}
	old := cluster()
	key := shell("aws kms create-key --origin AWS_CLOUDHSM " + store + " --query KeyMetadata.Arn --output text")
	shell("keyward clock advance 25h")
	i.Await("the daily backup", func() bool {
		out, err := i.CloudHSM().DescribeBackups(t.Context(), &cloudhsmv2.DescribeBackupsInput{Filters: map[string][]string{"states": {"READY"}}})
		return err == nil && slices.ContainsFunc(out.Backups, func(b types.Backup) bool { return time.Until(*b.CreateTimestamp) > time.Hour })
	})

	shell("aws kms disconnect-custom-key-store " + store)
	await("DISCONNECTED")
	shell(`CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") \
  keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password tempPassword3
CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:tempPassword3 keyward cloudhsm-cli key delete --filter attr.label=` + key + `
aws kms update-custom-key-store ` + store + ` --key-store-password tempPassword3
aws kms connect-custom-key-store ` + store)
	await("CONNECTED")

	endpoint, _ := likeAWS(t, i)
	var k diagnosis.KeyStore
	i.Await("the doctor to see the loss", func() bool {
		k, _ = examine(t, i, endpoint)
		return slices.Contains(ids(k), "material-deleted")
	})
	paste(t, i, k.Repair)
	shell("aws kms generate-data-key --number-of-bytes 32 --key-id " + key)

	current := cluster()
	hsms := func(states string) {
		i.Await("HSMs that are "+states, func() bool {
			return strings.Join(strings.Fields(shell("aws cloudhsmv2 describe-clusters --query 'Clusters[].Hsms[].State' --output text")), " ") == states
		})
	}
	shell("aws cloudhsmv2 delete-hsm --cluster-id " + current + " --hsm-id $(aws cloudhsmv2 describe-clusters --filters clusterIds=" + current +
		" --query 'Clusters[0].Hsms[0].HsmId' --output text)")
	hsms("ACTIVE ACTIVE ACTIVE")
	shell("aws cloudhsmv2 create-hsm --availability-zone us-east-1a --cluster-id " + old)
	hsms("ACTIVE ACTIVE ACTIVE ACTIVE")
	k, _ = examine(t, i)
	paste(t, i, k.Repair)
	if k, status := examine(t, i); status != 0 || len(k.Repair) > 0 {
		t.Errorf("status %d, %+v", status, k)
	}
}
