package conformance

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
)

// TestCluster types the commands of docs/keys/kubernetes-vault-s3.md for the programs that are on the PATH. They use their default ports.
func TestCluster(t *testing.T) {
	const page = "../docs/keys/kubernetes-vault-s3.md"
	for _, program := range []struct {
		name, section string
		wants         []string
	}{
		{"weed", "cluster-seaweedfs", []string{"aws:kms", "attack at dawn", "invoice.txt", "attack at dawn"}},
		{"vault", "cluster-vault", []string{"false"}},
	} {
		t.Run(program.name, func(t *testing.T) {
			if _, err := exec.LookPath(program.name); err != nil {
				t.Skipf("%s is not installed", program.name)
			}
			keywardtest.NeedTools(t)
			dir := t.TempDir()
			logs.Files(t, dir, "*.log")
			seed := filepath.Join(dir, "cluster.yaml")
			if err := os.WriteFile(seed, []byte(keywardtest.Blocks(t, page, "cluster", "yaml")[0].Text), 0o600); err != nil {
				t.Fatal(err)
			}
			i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seed", seed, "--tls-self-signed"}})
			script := keywardtest.Script(append(keywardtest.Blocks(t, page, "cluster", "sh"), keywardtest.Blocks(t, page, program.section, "sh")...))
			wants(t, i.Shell(dir, "trap 'kill $(jobs -p); wait' EXIT\n"+script, ""), program.wants...)
		})
	}
}
