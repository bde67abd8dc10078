//go:build long

package install

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
)

// A single server's HSMs listen only on loopback, so another host cannot activate their cluster.
func TestCreateKeyStoreFromAnotherHost(t *testing.T) {
	needRoot(t)
	m := connectMachines(t)
	binary := keywardtest.BinaryForContainer(t)
	dir := t.TempDir()
	data := filepath.Join(dir, "data")

	server := start(t, exec.Command("ip", "netns", "exec", m.server, binary,
		"up", "--empty", "--data", data, "--listen", "0.0.0.0:4766", "--tls-self-signed"))
	server.waitFor("is ready")

	create := "env HOME=" + dir + " " + binary + " admin create-key-store Search --to " + dir + "/search\n"
	states := m.shell(t, data, "\nunset KEYWARD_DATA\nfails "+create+
		"aws cloudhsmv2 describe-clusters --query 'Clusters[].State' --output text")
	if !strings.HasSuffix(states, "\nUNINITIALIZED\n") {
		t.Fatalf("the cluster must stay uninitialized, so that nobody else can activate it:\n%s", states)
	}

	resume := shell.Prelude + "source " + data + "/env\n" + create
	t.Log(states, run(t, exec.Command("ip", "netns", "exec", m.server, "bash", "-c", resume)))
}
