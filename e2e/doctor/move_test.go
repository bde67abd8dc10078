//go:build long

package doctor

import (
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/exampletest"
)

// TestMove loses a key's material after the clock was moved, as failure-scenarios.md does, and repairs that as on AWS. The backup has an
// older password of kmsuser. The old cluster's HSMs then fill the quota when the new one needs an HSM.
func TestMove(t *testing.T) {
	t.Parallel()
	i := exampletest.StartBesideOlderStore(t, 4)
	dir := t.TempDir()
	shell := func(script string) string { return exampleShell(t, i, dir, script) }
	const store = "--custom-key-store-id $STORE"
	await := func(state string) { shell("keyward wait key-store $STORE --state " + state) }
	cluster := func() string { return shell("echo $CLUSTER") }
	old := cluster()
	key := shell("aws kms create-key --origin AWS_CLOUDHSM " + store + " --query KeyMetadata.Arn --output text")
	shell("keyward clock advance 25h")
	i.Await("the daily backup", func() bool {
		out, err := i.CloudHSM().DescribeBackups(t.Context(), &cloudhsmv2.DescribeBackupsInput{Filters: map[string][]string{"states": {"READY"}, "clusterIds": {old}}})
		return err == nil && slices.ContainsFunc(out.Backups, func(b types.Backup) bool { return time.Until(*b.CreateTimestamp) > time.Hour })
	})

	shell("aws kms disconnect-custom-key-store " + store)
	await("DISCONNECTED")
	shell(`CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") \
  hsm_cli user change-password --username kmsuser --role crypto-user --password tempPassword3
CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:tempPassword3 hsm_cli key delete --filter attr.label=` + key + `
aws kms update-custom-key-store ` + store + ` --key-store-password tempPassword3
aws kms connect-custom-key-store ` + store)
	await("CONNECTED")

	endpoint, _ := likeAWS(t, i)
	var k diagnosis.KeyStore
	i.Await("the doctor to see the loss", func() bool {
		k, _ = examine(t, i, endpoint)
		return slices.Contains(ids(k), "material-deleted")
	})
	paste(t, i, k.Repair[:slices.IndexFunc(k.Repair, interrupts)])
	k, _ = examine(t, i, endpoint) // now with the ID of the restored cluster
	newWorkingStore(t, i).paste(t, "bash", k.Repair[slices.IndexFunc(k.Repair, interrupts)],
		repairRun{name: "wrong password", mistyped: true},
		repairRun{name: "first run", disconnects: true, succeeds: true},
		repairRun{name: "second run", succeeds: true})
	shell("aws kms generate-data-key --number-of-bytes 32 --key-id " + key)

	current := cluster()
	shell("aws cloudhsmv2 delete-hsm --cluster-id " + current + " --hsm-id $(aws cloudhsmv2 describe-clusters --filters clusterIds=" + current +
		" --query 'Clusters[0].Hsms[0].HsmId' --output text)")
	shell("keyward wait hsms")
	backup := shell("keyward wait backup " + old)
	shell("aws cloudhsmv2 create-hsm --availability-zone us-east-1a --cluster-id " + old)
	shell("keyward wait hsms --active 3 " + old)
	if next := shell("keyward wait backup " + old + " --after " + backup); next == backup || next == "" {
		t.Errorf("the backup after %s is %q", backup, next)
	}
	k, _ = examine(t, i)
	paste(t, i, k.Repair)
	if k, status := examine(t, i); status != 0 || len(k.Repair) > 0 {
		t.Errorf("status %d, %+v", status, k)
	}
}
