//go:build long

// Package kubernetes tests the files for Kubernetes with its real API server, controllers and scheduler. No kubelet runs.
package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

const manual = "../../docs/high-availability/kubernetes.md"

// TestKubernetes installs the files of 0.3.0, upgrades them, lets the scheduler place new pods, and creates a key store as the manual says.
func TestKubernetes(t *testing.T) {
	needCluster(t)
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	c, root := startCluster(t), keywardtest.ModuleRoot(t)
	c.env = append(c.env, "KEYWARD_DATABASE="+postgrestest.Database(t, ""))
	for n := range 3 {
		c.addVolume(fmt.Sprint("volume", n))
	}

	// Two workers without zones. The files of 0.3.0 let two HSM pods share one.
	c.addWorker("a1", 64, "")
	c.addWorker("a2", 64, "")
	c.shell(fmt.Sprintf(`for file in kubernetes{,-hsms}.yaml; do sed s/VERSION/old/ %q/e2e/kubernetes/testdata/0.3.0/$file > $file; done
head -c 32 /dev/urandom > seal.key
`, root) + c.commands("kubernetes") + "kubectl apply -f kubernetes-hsms.yaml")
	c.settle("the pods of 0.3.0", running("old"))

	apply := fmt.Sprintf(`for file in kubernetes{,-hsms}.yaml; do
	sed s/VERSION/new/ %q/tools/release/files/$file | kubectl apply --validate=strict --warnings-as-errors -f -
done`, root)
	c.shell(apply)
	pods := c.settle("an HSM pod to wait for a worker of its own", func(pods []pod) bool { return slices.ContainsFunc(pods, unschedulable) })
	if workers := workersOf(pods, "keyward-hsms"); len(workers) != 2 {
		t.Errorf("while one HSM pod waits, the others run on %v", workers)
	}
	c.addWorker("a3", 64, "")
	pods = c.settle("the upgrade", running("new"))
	if workers := workersOf(pods, "keyward-hsms"); !slices.Equal(workers, []string{"a1", "a2", "a3"}) {
		t.Errorf("after the upgrade, HSM pods run on %v", workers)
	}

	// By their size alone, the scheduler would prefer the workers of zone a.
	c.shell("kubectl label nodes --all topology.kubernetes.io/zone=a; kubectl scale --replicas 0 deploy/keyward statefulset/keyward-hsms")
	c.addWorker("b1", 2, "topology.kubernetes.io/zone: b")
	c.addWorker("c1", 2, "topology.kubernetes.io/zone: c")
	c.settle("all pods to end", func(pods []pod) bool { return len(pods) == 0 })
	c.shell(c.commands("kubernetes-grace"))
	c.await("the grace in the ReplicaSet", func() bool {
		return strings.Contains(c.shell("kubectl get replicasets -o yaml"), "KEYWARD_OUTAGE_GRACE")
	})
	c.shell(apply) // restores the number of pods, and keeps the grace
	pods = c.settle("new pods", running("new"))
	for _, app := range []string{"keyward", "keyward-hsms"} {
		if workers := workersOf(pods, app); !slices.Equal(workers[1:], []string{"b1", "c1"}) {
			t.Errorf("the pods of %s are not in three zones: %v", app, workers)
		}
	}

	c.awaitService("keyward", pods)
	c.awaitService(c.shell("kubectl get statefulset keyward-hsms -o jsonpath={.spec.serviceName}"), pods)
	c.createKeyStore(pods)

	cronJob := keywardtest.Blocks(t, manual, "kubernetes-backup", "yaml")[0].Text
	c.shell("kubectl apply --validate=strict --warnings-as-errors -f - <<'END'\n" + cronJob + "END")
	c.shell(c.commands("kubernetes-continuous"))
	c.await("the continuous backup's pod", func() bool {
		return c.shell("kubectl get pods -l app=keyward-continuous-backup -o name") != ""
	})
}

// commands returns a part of the manual.
func (c *cluster) commands(name string) string {
	return keywardtest.Script(keywardtest.Blocks(c, manual, name, "sh"))
}

// running returns a condition: six pods run with a version of the image.
func running(version string) func([]pod) bool {
	return func(pods []pod) bool {
		return len(pods) == 6 && !slices.ContainsFunc(pods, func(p pod) bool {
			return p.Status.PodIP == "" || !strings.HasSuffix(p.Spec.Containers[0].Image, ":"+version)
		})
	}
}

func unschedulable(p pod) bool {
	return len(p.Status.Conditions) > 0 && p.Status.Conditions[0].Reason == "Unschedulable"
}

// workersOf returns the worker of each scheduled pod of an app, sorted.
func workersOf(pods []pod, app string) (workers []string) {
	for _, p := range pods {
		if p.Metadata.Labels.App == app && p.Spec.NodeName != "" {
			workers = append(workers, p.Spec.NodeName)
		}
	}
	slices.Sort(workers)
	return workers
}

// awaitService waits until a Service leads to the pods of the app with its name.
func (c *cluster) awaitService(name string, pods []pod) {
	want := make(map[string]bool)
	for _, p := range pods {
		if p.Metadata.Labels.App == name {
			want[p.Status.PodIP], want[fmt.Sprint(p.Spec.Containers[0].Ports[0].ContainerPort)] = true, true
		}
	}
	c.await("the endpoints of "+name, func() bool {
		got := strings.Fields(c.shell("kubectl get endpointslices -l kubernetes.io/service-name=" + name +
			" -o 'jsonpath={.items[*].endpoints[*].addresses[*]} {.items[*].ports[*].port}'"))
		return len(got) > 0 && slices.Equal(slices.Compact(slices.Sorted(slices.Values(got))), slices.Sorted(maps.Keys(want)))
	})
}

// withoutKubelet replaces the commands of kubectl that need a kubelet. The directory pod stands for each pod.
const withoutKubelet = `mkdir pod; cp "$(command -v keyward)" .
kubectl() {
	case $1 in
	exec) while [ "$1" != -- ]; do shift; done; shift
		(cd pod; env -i PATH="$PATH" HOME="$PWD" KEYWARD_DATABASE="$KEYWARD_DATABASE" "${@/\/etc\/keyward/..}") ;;
	cp) cp -r "${2/keyward-admin:/pod/}" "${3/keyward-admin:/pod/}" ;;
	wait) ;;
	delete) command kubectl "$@" --wait=false ;;
	*) command kubectl "$@" ;;
	esac
}
chmod 600 seal.key
`

// createKeyStore runs the HSM pods and one of the others.
func (c *cluster) createKeyStore(pods []pod) {
	api := pods[slices.IndexFunc(pods, func(p pod) bool { return p.Metadata.Labels.App == "keyward" })]
	c.run(api)
	c.shell("test -d " + api.Metadata.Name + "/outage/outage")
	for _, p := range pods {
		if p.Metadata.Labels.App == "keyward-hsms" {
			c.run(p)
			c.shell("test -f " + p.Metadata.Name + "/hsms/hsms/host -a -d " + p.Metadata.Name + "/hsms/outage") // on the pod's volume
		}
	}
	script := strings.ReplaceAll(c.commands("kubernetes-access")+c.commands("kubernetes-key-store"), "https://keyward", "https://"+api.Status.PodIP+":4766")
	if said := c.shell(withoutKubelet + script); !strings.Contains(said, "Payments is connected") {
		c.Error(said)
	}
}
