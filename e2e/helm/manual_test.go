//go:build long && linux

package helm

import (
	"regexp"
	"testing"

	"keyward/internal/base/version"
)

// TestManual follows the page from the installation to a restore.
func TestManual(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)

	c.step("install", installForProduction)
	c.step("key store", addKeyStore)
	c.step("omitted HSM pods", keepHSMPods)
	c.step("commands", runCommands)
	c.step("upgrade", upgradeToNextVersion)
	c.step("restore", restoreDatabase)
	c.step("leftover restore value", ignoreLeftoverRestore)
	c.step("no HSM pods", func(c *cluster) {
		c.run(deploy + "--set hsms.replicas=0")
		c.await("", "hsm_pods metadata.name")
	})
}

func installForProduction(c *cluster) {
	c.follow("install")
	c.wantFullBackups(1)
	c.follow("access")

	c.wantStatus(3, "keyward doctor --production")
	c.run("get_from_nodes /metrics")
	c.follow("doctor")

	c.follow("key")
	c.encrypt()
}

func addKeyStore(c *cluster) {
	c.setValue(c.documentedValue("key-store"))
	password := regexp.MustCompile(`\b[A-Z2-7]{20}\b`).FindString(c.follow("key-store"))
	c.encrypt()

	c.run(`echo "$1" >admin-password
		keyward key-store reset-password Payments --force --yes --password-file /dev/stdin <admin-password`,
		password)
	c.awaitDecrypt()

	// The cluster of a deleted key store has another password.
	c.run(`store=$(keyward admin create-key-store Trial | grep -o 'cks-.*' | jq -R '{CustomKeyStoreId: .}')
		kms DisconnectCustomKeyStore "$store"
		await kms DeleteCustomKeyStore "$store"`)
	if printed := c.wantStatus(1, "keyward admin create-key-store Trial"); printed != "" {
		c.t.Errorf("got %q for a cluster that exists", printed)
	}

	// grep's status is 1 if no volume or log of any pod has the password.
	c.wantStatus(1, "grep -rlFf admin-password volumes state/worker*/{lib/kubelet/pods,log}")
}

// keepHSMPods repeats the installation with the values from before the key store.
func keepHSMPods(c *cluster) {
	before := c.run("hsm_pods metadata.uid")
	c.run("mv values.yaml saved.yaml; " + createValues)
	c.run(deploy + "; mv saved.yaml values.yaml")

	c.await(before, "hsm_pods metadata.uid")
	c.awaitHSMPods("true true true")
	c.run(decrypt)
}

func runCommands(c *cluster) {
	c.run(`keyward console
		keyward wait key-store Payments
		keyward key-store delete-orphans Payments --yes
		keyward admin hsm-hosts
		keyward admin records check
		keyward admin rotate-root-key
		keyward admin create-account --account 444455556666 | grep AWS_SECRET_ACCESS_KEY
		kubectl exec keyward-hsms-0 -- keyward admin ready --hsms
		kubectl exec keyward-hsms-0 -- keyward doctor
		cluster=$(kms DescribeCustomKeyStores {} | jq -r '.CustomKeyStores[0].CloudHsmClusterId')
		kubectl exec keyward-hsms-0 -- keyward cloudhsm-cli user list --cluster-id "$cluster"`)

	c.await("true", `kubectl logs keyward-events-0 | jq -Rn 'any(inputs | fromjson?;
		.additionalEventData == {hostUser: "keyward-hsms-0", command: "keyward doctor"})'`)

	c.run(`kubectl create job nightly --from cronjob/keyward-backup-nightly
		kubectl wait job/nightly --for condition=Complete --timeout 3m
		keyward admin restore --check s3://backups/keyward`)

	c.run(`backup=$(keyward admin backup)
		key=$(kms ListKeys {} | jq -r '.Keys[0].KeyId')
		keyward admin restore-keys --key "$key" --file "$backup"
		keyward admin restore-keys --key "$key" --file s3://backups/keyward --missing
		keyward admin restore-root-key "$backup"`)
	c.wantStatus(1, "keyward admin seal add --new-seal-key /tmp/new.key")
}

// upgradeToNextVersion gives the chart another image name, so that every pod is replaced.
func upgradeToNextVersion(c *cluster) {
	c.run(`tar -xf keyward-*.tgz; helm package keyward --app-version next
		images tag "$1:$2" "$1:next"`, repository, version.Release)

	c.underTraffic(func() { c.follow("upgrade") })
	c.await(repository+":next", `hsm_pods 'spec.containers[0].image' | tr ' ' '\n' | sort -u`)
}

func restoreDatabase(c *cluster) {
	c.encrypt() // only a continuous backup has this key
	c.awaitBackup()
	c.wantStatus(1, upgrade+"--set restore.id=over-live-data")

	c.run("lose_database; replace_pods keyward-hsms-0")
	c.await("1", "get_from_nodes /readyz | grep -c empty-database")
	c.wantStatus(4, "kubectl exec keyward-hsms-0 -- keyward doctor")
	c.wantStatus(1, upgrade+"--set restore.id=under-running-nodes")
	c.wantEmptyDatabase()

	c.setValue(c.documentedValue("restore"))
	c.follow("restore")
	c.run(decrypt)
	c.encrypt()
	c.awaitBackup()
}

func ignoreLeftoverRestore(c *cluster) {
	c.run("kubectl delete configmap -l app=keyward-database") // as if Helm had died during the restore
	c.run(deploy)
	c.run(decrypt)

	c.run("lose_database; replace_pods -l app")
	c.wantStatus(1, deploy)
	c.run("kubectl logs job/keyward-database")
	c.wantEmptyDatabase()

	// Like the loss of the namespace, this leaves only the backups as evidence.
	c.run("helm uninstall keyward; kubectl delete configmap -l app=keyward-database")
	c.await("", "kubectl get pods -l '!job-name' -o name")
	c.wantStatus(1, deploy)
	c.wantEmptyDatabase()

	c.setValue("restore: {id: second}")
	c.follow("restore")
	c.run(decrypt)
}
