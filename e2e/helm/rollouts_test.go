//go:build long && linux

package helm

import (
	"testing"
)

const createSecrets = `head -c 32 /dev/urandom >seal.key
	kubectl create secret generic keyward --from-file=seal.key --from-file=ca.crt \
		--from-literal=database="${1:-$KEYWARD_DATABASE}"
	kubectl create secret tls keyward-tls --cert=tls.crt --key=tls.key`

// install is the beginning of a command that installs the chart.
const install = "helm install keyward " + chart + " --wait --set image.repository=" + repository + " "

// drain is the beginning of a command that drains the worker of the first HSM pod.
const drain = `kubectl drain "$(hsm_pods spec.nodeName | cut -d' ' -f1)" --delete-emptydir-data `

// TestHSMPods checks that maintenance never takes the last working HSMs, and never gets stuck.
func TestHSMPods(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)

	c.step("first start", func(c *cluster) {
		c.run(createSecrets)
		c.run(install + "--set replicas=2,hsms.replicas=3,outageGrace=5m,events.enabled=false " +
			"--set backup.bucket=none")
		c.run(`keyward admin transfer-admin alice >alice.env
			keyward admin create-key-store Payments --hsms 3`)
		c.encrypt()
		c.awaitHSMPods("true true true")
	})
	c.step("drain", func(c *cluster) { c.underTraffic(c.drainWorker) })
	c.step("drain without the database", func(c *cluster) { c.underTraffic(c.drainDuringOutage) })
	c.step("blocked rollout", func(c *cluster) { c.underTraffic(c.blockRollout) })

	c.step("all pods down", func(c *cluster) {
		c.run("replace_pods -l app")
		c.awaitHSMPods("true true true")
		c.run("keyward doctor --watch")
		c.run(decrypt)
		c.encrypt()
	})
}

func (c *cluster) drainWorker() {
	c.run(drain + "--timeout 3m")
	c.wantNoEviction("keyward-hsms-1")
	c.wantStatus(1, upgrade+"--dry-run=server")
	c.run(upgrade + "--dry-run=server --set hsms.checkBeforeUpgrade=false")

	c.run("kubectl uncordon worker{1..3}")
	c.awaitHSMPods("true true true")
}

// drainDuringOutage evicts one pod, which cannot start again. The others must stay.
func (c *cluster) drainDuringOutage() {
	const lastTwo = "hsm_pods metadata.uid | cut -d' ' -f2,3"
	before := c.run(lastTwo)

	c.run("primary stop")
	c.wantStatus(4, "keyward doctor")
	c.run("await evict keyward-hsms-0")
	c.awaitHSMPods("false true true")
	c.wantNoEviction("keyward-hsms-1")

	c.run("primary start")
	c.awaitHSMPods("true true true")
	c.await(before, lastTwo)
}

// blockRollout makes the HSMs of new pods unreachable, as a wrong NetworkPolicy would.
func (c *cluster) blockRollout() {
	const firstTwo = "hsm_pods metadata.uid | cut -d' ' -f1,2"
	before := c.run(firstTwo)

	c.run(`iptables -N hsms
		for address in $(hsm_pods status.podIP); do iptables -A hsms -d "$address" -j RETURN; done
		iptables -A hsms -j DROP
		iptables -I FORWARD -p tcp --dport 2200:2299 -j hsms
		kubectl rollout restart statefulset/keyward-hsms`)

	// /readyz, which is not the probe, gives up on the HSM after a minute.
	c.await("1", "kubectl get statefulset keyward-hsms -o jsonpath={.status.updatedReplicas}")
	c.await("200", "get_from_nodes /readyz | sort -u")
	c.wantStatus(1, "kubectl rollout status statefulset/keyward-hsms --timeout 20s")
	c.wantNoEviction("keyward-hsms-0")
	if after := c.run(firstTwo); after != before {
		c.t.Fatal("the rollout has continued past a broken HSM")
	}

	c.run(`iptables -F hsms
		replace_pods keyward-hsms-2
		kubectl rollout status statefulset/keyward-hsms --timeout 5m`)
}

func (c *cluster) wantNoEviction(pod string) {
	c.t.Helper()

	c.run(`fails evict "$1" 2>&1 | grep TooManyRequests`, pod)
}

func TestMoveToChart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)

	c.run(createSecrets)
	c.run("kubectl apply --warnings-as-errors -f kubernetes.yaml -f kubernetes-hsms.yaml")
	c.await("empty-database", "get_from_nodes /readyz | cut -d' ' -f2 | sort -u")
	c.wantEmptyDatabase()
	c.follow("initialize")
	c.run(awaitRollouts)
	c.createKeyStore()

	c.run(createValues + "; echo 'hsms: {replicas: 3}' >>values.yaml")
	c.underTraffic(func() { c.follow("adopt") })
	c.run("keyward doctor")
}

const awaitRollouts = "kubectl rollout status deploy/keyward && kubectl rollout status statefulset/keyward-hsms"
