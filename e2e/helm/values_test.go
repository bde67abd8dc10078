//go:build long && linux

package helm

import (
	"regexp"
	"testing"

	"keyward/internal/keywardtest"
)

// withClaim also has a user ID like OpenShift's, which the image does not know.
const withClaim = "--set replicas=1,backup.claim=backups,userID=1000680000,settings.region=eu-west-1 " +
	"-f operator.yaml "

// TestOtherValues has a database with an operator's Secrets, and backs up to a claim.
func TestOtherValues(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)

	c.step("install", func(c *cluster) {
		values := keywardtest.Script(keywardtest.Blocks(c.t, manual, "operator", "yaml"))
		c.run(createSecrets, "unused")
		c.run(`kubectl create secret generic postgres-app --from-literal=uri="$1"
			echo "$2" >operator.yaml`, database, values)
		c.run(`add_volume backups 5Gi ReadWriteMany
			kubectl create -f - <<<"$1"`, `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 5Gi}}}`)

		installAfterFailures(c)
		c.follow("access")
		c.run("grep eu-west-1 alice.env")
	})
	c.step("unverified database", stopUnverifiedUpgrade)
	c.step("renewed certificate", renewCertificate)
	c.step("renewed database CA", renewDatabaseCA)
	c.step("lost database and seal", restoreWithPassphrase)
	c.step("credentials", useGivenCredentials)
}

// publishCA is a script that creates a CA in a directory, and stores it in the operator's Secret.
const publishCA = `mkdir "$1"
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
		-keyout "$1/ca.key" -out "$1/ca.crt"
	kubectl create secret generic postgres-ca --from-file="$1" --dry-run=client -o yaml | kubectl apply -f -`

// useCA is a script that gives PostgreSQL a certificate of the CA in a directory.
const useCA = `(cd "$1"; certificate server IP:$HOST_IP; install -o nobody -m 600 server.{crt,key} /run/pg/primary)
	primary restart`

// installAfterFailures repeats one command, which fails before and after it has created the nodes.
func installAfterFailures(c *cluster) {
	const attempt = "helm upgrade --install keyward " + chart + " --wait " + withClaim +
		"--set image.repository=" + repository + " "

	c.run(publishCA, "first")
	c.wantStatus(1, attempt)
	c.wantEmptyDatabase()

	c.run(useCA, "first")
	c.run(attempt + `--set settings.no-such-flag=1 &
		await kubectl get cronjob keyward-backup-nightly
		kill -KILL $!`)
	c.wantStatus(1, attempt)
	c.follow("unlock")
	c.wantFullBackups(0)

	for range 3 {
		c.run(attempt)
		c.wantFullBackups(1)
	}
}

// stopUnverifiedUpgrade requires that no workload changes if new pods could not verify the database.
func stopUnverifiedUpgrade(c *cluster) {
	const generations = "kubectl get deployments,statefulsets,cronjobs -o jsonpath={..metadata.generation}"
	before := c.run(generations)

	c.run("fails " + upgrade + "--set databaseCA.secret= 2>&1 | grep databaseCA.secret")
	c.await(before, generations)
	c.encrypt()
}

func renewDatabaseCA(c *cluster) {
	const containers = "kubectl get pods -l app=keyward -o jsonpath={..containerID}"
	before := c.run(containers)

	c.run(publishCA, "second")
	c.run(useCA, "second")
	c.run("await kms ListKeys {}")
	c.encrypt()
	c.awaitBackup()
	c.await(before, containers)
}

func renewCertificate(c *cluster) {
	c.run(`certificate tls DNS:kms.example.com,DNS:new.example.com
		kubectl create secret tls keyward-tls --cert=tls.crt --key=tls.key --dry-run=client -o yaml |
			kubectl replace -f -
		await curl --cacert ca.crt --connect-to ::kms.example.com: https://new.example.com/healthz`)

	c.encrypt()
	c.awaitBackup()
}

func restoreWithPassphrase(c *cluster) {
	c.run("helm uninstall keyward")
	c.await("", "kubectl get pods -l '!job-name' -o name")
	c.run(`kubectl get secret/keyward secret/keyward-tls pvc/backups pvc/position-keyward-events-0
		lose_database`)

	c.wantStatus(1, install+withClaim+"--set backup.claim=,backup.bucket=none") // only the receipt tells
	c.wantEmptyDatabase()
	c.run("helm uninstall keyward; kubectl delete configmap keyward-installed")

	c.wantStatus(1, install+withClaim) // the backups show that this is not the first installation
	c.wantStatus(1, upgrade)
	c.wantEmptyDatabase()

	c.run(`helm uninstall keyward
		head -c 32 /dev/urandom >seal.key
		kubectl create secret generic keyward --from-file=seal.key,passphrase --dry-run=client -o yaml |
			kubectl patch secret keyward --patch-file /dev/stdin`)
	c.run(install + withClaim + "--set 'restore.id=1,restore.args={--passphrase-file=/etc/keyward/passphrase}'")
	c.run(decrypt)
}

func useGivenCredentials(c *cluster) {
	reconfigure := func(values string) {
		c.run(upgrade + values)
		c.await("1", "kubectl get pods -l app=keyward -o name | wc -l")
	}

	c.run("kubectl delete deployment keyward-backup-continuous --cascade=foreground")
	advice := c.wantStatus(3, "keyward doctor --production")
	if found := regexp.MustCompile(`systemctl|journalctl|keyward setup|as root`).FindString(advice); found != "" {
		c.t.Errorf("the doctor's advice mentions %q", found)
	}

	reconfigure("--set exec.useSeal=false")
	c.wantStatus(4, "keyward doctor")
	c.wantStatus(1, "keyward admin recover")
	c.run("keyward admin recover --seal-key /etc/keyward/seal.key | grep -c AWS_SECRET_ACCESS_KEY")

	const asAlice = "source ./alice.env; aws --endpoint-url https://kms.example.com "
	c.run(asAlice + "iam create-user --user-name nobody")
	c.run(asAlice + `iam create-access-key --user-name nobody |
		jq -r '.AccessKey | "AWS_ACCESS_KEY_ID=" + .AccessKeyId, "AWS_SECRET_ACCESS_KEY=" + .SecretAccessKey' |
		kubectl create secret generic nobody --from-env-file /dev/stdin`)
	reconfigure("--set 'exec.useSeal=true,envFrom[0].secretRef.name=nobody'")

	c.run(`fails keyward admin list-accounts 2>&1 | grep AccessDeniedException`)
	c.wantStatus(1, "keyward admin backup --to /tmp")
	c.wantStatus(1, "keyward admin recover")

	// The jobs still use the seal.
	c.await("true", `kubectl logs keyward-events-0 | jq -Rn 'any(inputs | fromjson?;
		.eventName == "ListAccounts" and .userIdentity.userName == "nobody")'`)
}
