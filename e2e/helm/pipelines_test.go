//go:build long && linux

package helm

import (
	"testing"
	"time"

	"keyward/internal/keywardtest"
)

// newClusterWithOldImage also has the last release's image with the tag "old", and the manual's Secrets.
func newClusterWithOldImage(t *testing.T) *cluster {
	binary := keywardtest.LastReleaseBinary(t)
	c := newCluster(t, 3)

	c.run(`make_image "$1:old" "$2"`, repository, binary)
	c.run(createSecrets)
	c.run(`kubectl create secret generic keyward --from-file=s3.env --dry-run=client -o yaml |
		kubectl patch secret keyward --patch-file /dev/stdin`)
	return c
}

func (c *cluster) createKeyStore() {
	c.run(`keyward admin transfer-admin alice >alice.env
		keyward admin create-key-store Payments --hsms 3`)
	c.encrypt()
	c.awaitHSMPods("true true true")
}

// sync sets a top-level value, and applies the rendered chart twice.
func (c *cluster) sync(key, value string) {
	c.t.Helper()

	c.setValue(key + ": " + value)
	script := keywardtest.Script(keywardtest.Blocks(c.t, manual, "render", "sh"))
	c.run(script)
	c.run(script)
}

// awaitJobs waits for the results of the database Jobs, oldest first.
func (c *cluster) awaitJobs(want string) {
	c.t.Helper()

	c.await(want, `kubectl get jobs -l app=keyward-database -o json | jq -r '.items |
		sort_by(.metadata.creationTimestamp) | map(.status.conditions[-1].type) | join(" ")'`)
}

// TestRenderedChart never deletes a Job. The rendered chart has no hooks, so Argo CD applies the same.
func TestRenderedChart(t *testing.T) {
	t.Parallel()
	c := newClusterWithOldImage(t)

	c.step("install before the database runs", func(c *cluster) {
		c.run(createValues + `; printf '%s\n' 'hsms: {replicas: 3}' 'replicas: 2' >>values.yaml; primary stop`)
		c.sync("image", "{repository: "+repository+", tag: old}")
		c.await("true", `kubectl get pods -l app=keyward-database -o json |
			jq '.items[0].status.phase == "Running"'`)

		c.run("primary start; " + awaitRollouts)
		c.createKeyStore()
	})

	c.step("upgrade", func(c *cluster) {
		c.underTraffic(func() {
			c.sync("image", "{repository: "+repository+"}")
			c.run(awaitRollouts)
		})
		c.awaitBackup()
		c.awaitJobs("Complete Complete")
		c.wantFullBackups(0)
	})

	awaitRestore := func(c *cluster) {
		c.run(awaitRollouts)
		c.run("await keyward admin ready; keyward doctor --watch")
		c.run(decrypt)
	}
	c.step("restore that is evicted before the database runs", func(c *cluster) {
		c.run("lose_database; replace_pods -l app; primary stop")
		c.sync("restore", "{id: first}")

		const running = "kubectl get pods -l app=keyward-database --field-selector status.phase=Running -o name"
		c.await("1", running+" | wc -l")
		c.run(`evict "$(` + running + ` | cut -d/ -f2)"`)
		c.await("2", "kubectl get events --field-selector reason=SuccessfulCreate -o json | "+
			`jq '[.items[].involvedObject.name | select(test("database"))] | group_by(.) | map(length) | max'`)

		c.run("primary start")
		awaitRestore(c)
		c.encrypt()
		c.awaitBackup()
	})

	c.step("leftover restore value", func(c *cluster) {
		c.sync("jobAnnotations", "{change: one}")
		c.awaitJobs("Complete Complete Complete Complete")

		c.run("lose_database; replace_pods -l app")
		c.sync("jobAnnotations", "{change: two}")
		c.awaitJobs("Complete Complete Complete Complete Failed")
		c.wantEmptyDatabase()

		c.sync("restore", "{id: second}")
		awaitRestore(c)
	})
}

func (c *cluster) extractOldChart() {
	c.run(`mkdir old; git -C "$1" archive "$2" charts | tar -xC old`,
		keywardtest.ModuleRoot(c.t), keywardtest.LastRelease)
}

// TestReplaceDuplicateVariables takes the upgrade step for a release that began with the chart of
// 0.9.0 and client-side apply. A patch that removes one of two definitions removes the other too.
// The test needs no running pods.
func TestReplaceDuplicateVariables(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)

	// The last release's chart keeps the duplicates of such a release.
	c.extractOldChart()
	c.run(`sed -i 's/(include "keyward.hasDuplicateVariables" .root)/true/' old/charts/keyward/templates/*.tpl`)

	c.run(createValues)
	c.setValue("initialize: never")
	c.setValue("hsms: {replicas: 1}")
	c.setValue("env: [{name: KEYWARD_DATABASE, valueFrom: {secretKeyRef: {name: pg, key: uri}}}]")

	const flags = " -f values.yaml --no-hooks "
	wantDefinitions := func(want string) {
		t.Helper()
		c.await(want, `kubectl get deployments,statefulsets,cronjobs -o json | jq -c '[.items[].spec |
			(.jobTemplate.spec // .).template.spec.containers[0].env |
			map(select(.name == "KEYWARD_DATABASE").valueFrom.secretKeyRef.name)] | unique'`)
	}

	c.run("helm install keyward old/charts/keyward" + flags + "--server-side=false")
	wantDefinitions(`[["keyward","pg"]]`)

	c.run("helm upgrade keyward " + chart + flags + "--force-replace")
	wantDefinitions(`[["pg"]]`)

	c.run("helm upgrade keyward " + chart + flags)
	wantDefinitions(`[["pg"]]`)
}

func TestUpgradeAndLongOutage(t *testing.T) {
	t.Parallel()
	c := newClusterWithOldImage(t)

	c.step("install the last release", func(c *cluster) {
		c.extractOldChart()
		c.run(`helm install keyward old/charts/keyward --wait --set "image.repository=$1,image.tag=old,replicas=2" \
				--set url=https://kms.example.com,backup.bucket=s3://backups/keyward
			helm upgrade keyward old/charts/keyward --reuse-values --wait --set hsms.replicas=3`, repository)
		c.createKeyStore()
	})

	c.step("upgrade", func(c *cluster) {
		c.run("helm get values keyward -o json | jq 'del(.image.tag)' >values.yaml")
		c.underTraffic(func() {
			c.run(upgrade)
			c.wantFullBackups(1)
			c.follow("upgrade")
		})
		c.wantFullBackups(2)
	})

	c.step("outage during a stuck rollout", outlastOutage)
}

// outlastOutage checks that the old pods are never unready, because Kubernetes 1.37 would delete them.
func outlastOutage(c *cluster) {
	const readySince = `kubectl get pods keyward-hsms-{0,1} -o json |
		jq -c '.items[].status.conditions[] | select(.type == "Ready")'`
	c.awaitHSMPods("true true true")
	before := c.run(readySince)

	c.run("kubectl set image statefulset/keyward-hsms keyward=localhost/missing:1")
	c.await("1", "kubectl get statefulset keyward-hsms -o jsonpath={.status.updatedReplicas}")

	c.run("primary stop")
	<-time.After(5 * time.Minute) // the length of the fault
	c.run("primary start")

	c.run("await kubectl exec keyward-hsms-0 -- keyward admin ready --hsms")
	c.awaitDecrypt()
	c.encrypt()
	if after := c.run(readySince); after != before {
		c.t.Errorf("the readiness has changed from\n%s\nto\n%s", before, after)
	}
}
