//go:build long

package keystore

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/provision"
)

// TestTerraform runs OpenTofu with AWS's provider, which creates the resources in testdata/terraform, finds nothing to change, and destroys
// them. Most of the time it waits: the provider looks at clusters and HSMs only 30 seconds after a change.
func TestTerraform(t *testing.T) {
	mirror := terraformProvider(t)
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	store := exampletest.Store(t, i)
	exampletest.NewOwner(t, i).Disconnect()
	if _, err := i.KMS().DeleteCustomKeyStore(t.Context(), &kms.DeleteCustomKeyStoreInput{CustomKeyStoreId: store.CustomKeyStoreId}); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	configuration, err := os.ReadFile("testdata/terraform/main.tf")
	// Without another source, Terraform downloads nothing.
	settings := "provider_installation {\n  filesystem_mirror {\n    path = \"" + mirror + "\"\n  }\n}\n"
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "main.tf"), configuration, 0o600),
		os.WriteFile(filepath.Join(dir, "settings.tfrc"), []byte(settings), 0o600)); err != nil {
		t.Fatal(err)
	}
	env := append(i.Env(), "TF_CLI_CONFIG_FILE="+filepath.Join(dir, "settings.tfrc"), "TF_IN_AUTOMATION=1",
		"CHECKPOINT_DISABLE=1", // no search for updates
		"TF_VAR_cluster="+*store.CloudHsmClusterId, "TF_VAR_backup="+readyBackup(t, i),
		"TF_VAR_anchor="+filepath.Join(i.Data, provision.ExampleName, provision.CAFile))
	run := func(want string, args ...string) {
		t.Helper()
		c := exec.CommandContext(t.Context(), "tofu", append(args, "-no-color", "-input=false")...)
		c.Dir, c.Env = dir, env
		if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("tofu %s: %v, want %q in\n%s", args[0], err, want, out)
		}
	}
	run("successfully initialized", "init")
	run("Resources: 10 added", "apply", "-auto-approve")
	run("No changes.", "plan")
	run("Resources: 10 destroyed", "destroy", "-auto-approve")
}

// TestStateEncryption lets OpenTofu encrypt its state under a key in the HSMs. The state is unreadable while the key store is disconnected.
func TestStateEncryption(t *testing.T) {
	if _, err := exec.LookPath("tofu"); err != nil {
		t.Skipf("%v; make long-tests installs OpenTofu", err)
	}
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	store := exampletest.Store(t, i).CustomKeyStoreId
	key, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{CustomKeyStoreId: store, Origin: "AWS_CLOUDHSM"})
	dir := t.TempDir()
	if err = errors.Join(err, os.CopyFS(dir, os.DirFS("testdata/state"))); err != nil {
		t.Fatal(err)
	}
	run := func(script string) string {
		return i.Shell(dir, "export TF_VAR_key="+*key.KeyMetadata.Arn+"\n"+script, "")
	}
	run("tofu init -input=false; tofu apply -input=false -auto-approve")
	if state := run("cat terraform.tfstate"); !strings.Contains(state, "encrypted_data") || strings.Contains(state, "horse") {
		t.Errorf("the state is not encrypted: %s", state)
	}
	if got := run("tofu output -raw password"); got != "correct horse" {
		t.Errorf("the state has %q", got)
	}
	exampletest.NewOwner(t, i).Disconnect()
	if got := run("fails tofu output -no-color -raw password 2>&1"); !strings.Contains(got, "Exception") || strings.Contains(got, "horse") {
		t.Errorf("without the HSMs: %s", got)
	}
}

// terraformProvider returns the directory in which .ci/install has put AWS's provider. Without it or OpenTofu, it skips the test.
func terraformProvider(t *testing.T) string {
	t.Helper()
	mirror := filepath.Join(keywardtest.ModuleRoot(t), "dist/conda/plugins")
	_, noProgram := exec.LookPath("tofu")
	_, noProvider := os.Stat(mirror)
	if err := errors.Join(noProgram, noProvider); err != nil {
		t.Skipf("%v; make long-tests installs OpenTofu and AWS's provider", err)
	}
	return mirror
}

// readyBackup waits for a backup of the example's cluster and returns its ID.
func readyBackup(t *testing.T, i *keywardtest.Installation) (id string) {
	t.Helper()
	i.Await("a backup", func() bool {
		out, err := i.CloudHSM().DescribeBackups(t.Context(), &cloudhsmv2.DescribeBackupsInput{
			Filters: map[string][]string{"states": {string(hsmtypes.BackupStateReady)}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if len(out.Backups) > 0 {
			id = *out.Backups[0].BackupId
		}
		return id != ""
	})
	return id
}
