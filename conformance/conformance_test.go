// Package conformance runs third-party clients of AWS KMS against an installation, with the commands and code that
// docs/keys/clients.md shows. It is a separate Go module, so that these clients do not become dependencies of keyward.
package conformance

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

const page = "../docs/keys/clients.md"

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// installation is shared by all clients. It has a key in the default and one in the custom key store.
type installation struct {
	*keywardtest.Installation
	plain  string // ARN of a symmetric key
	stored string // ARN of a symmetric key in the custom key store
}

// TestClients runs each client against the same installation. They find its endpoint through environment variables.
func TestClients(t *testing.T) {
	keywardtest.NeedTools(t)
	h := installation{Installation: keywardtest.Start(t, keywardtest.Options{Args: []string{"--tls-self-signed"}})}
	adoptEnvironment(t, h.Installation)
	h.plain, h.stored = h.symmetricKey(t, types.OriginTypeAwsKms), h.symmetricKey(t, types.OriginTypeAwsCloudhsm)
	for _, client := range []struct {
		name string
		run  func(*testing.T, installation)
	}{
		{"aws-cli", awsCLI},
		{"aws-sdk-go", awsSDKForGo},
		{"aws-sdk-js", awsSDKForJavaScript},
		{"sops", sops},
		{"cosign", cosign},
		{"tink", tinkEnvelopes},
		{"gocloud", goCloudSecrets},
		{"encryption-sdk-js", encryptionSDKForJavaScript},
		{"vault", vault},
		{"aws-encryption-provider", encryptionProvider},
		{"spire", spire},
		{"s3-encryption-client", s3EncryptionClient},
		{"mongodb", mongoDB},
	} {
		t.Run(client.name, func(t *testing.T) { client.run(t, h) })
	}
}

// adoptEnvironment sets the variables of DIR/env in this process. It turns retries off, so that they cannot hide a failure.
func adoptEnvironment(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	for _, variable := range i.Env() {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, value)
		}
	}
	t.Setenv("AWS_MAX_ATTEMPTS", "1")
	t.Setenv("NODE_EXTRA_CA_CERTS", os.Getenv("AWS_CA_BUNDLE"))
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none")) // ignore the developer's own configuration
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
}

// symmetricKey creates a key. For the origin AWS_CLOUDHSM it uses the example key store.
func (h installation) symmetricKey(t *testing.T, origin types.OriginType) string {
	t.Helper()
	client, input := kms.NewFromConfig(configuration(t)), &kms.CreateKeyInput{Origin: origin}
	if origin == types.OriginTypeAwsCloudhsm {
		stores, err := client.DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
		if err != nil || len(stores.CustomKeyStores) != 1 {
			t.Fatal(stores, err)
		}
		input.CustomKeyStoreId = stores.CustomKeyStores[0].CustomKeyStoreId
	}
	made, err := client.CreateKey(t.Context(), input)
	if err != nil {
		t.Fatal(err)
	}
	return aws.ToString(made.KeyMetadata.Arn)
}

// on runs a check with a key in the default store and with one in the custom key store.
func (h installation) on(t *testing.T, check func(t *testing.T, key string)) {
	t.Run("default-store", func(t *testing.T) { check(t, h.plain) })
	t.Run("key-store", func(t *testing.T) { check(t, h.stored) })
}

// typed runs the page's shell blocks for a client in an empty folder. It returns the folder and the blocks' output.
func (h installation) typed(t *testing.T, client string) (dir, printed string) {
	t.Helper()
	dir = t.TempDir()
	return dir, h.shell(t, dir, keywardtest.Script(keywardtest.Blocks(t, page, client, "sh")))
}

// shell runs a script for one client's test.
func (h installation) shell(t *testing.T, dir, script string) string {
	t.Helper()
	own := *h.Installation
	own.T = t
	return own.Shell(dir, script, "")
}

// needProgram skips the test unless a command prints a version that matches the expression. Old versions of some clients would call AWS.
func needProgram(t *testing.T, version string, command ...string) {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil || !regexp.MustCompile(version).Match(out) {
		t.Skipf("%s is not installed, or too old; make long-tests installs it: %v\n%s", command[0], err, out)
	}
}

// shows checks that a source file of this package contains the page's code for a client, except for its indentation.
func shows(t *testing.T, client, language, file string) {
	t.Helper()
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range keywardtest.Blocks(t, page, client, language) {
		if !strings.Contains(unindented(string(source)), unindented(block.Text)) {
			t.Errorf("%s does not run what %s shows:\n%s", file, page, block.Text)
		}
	}
}

func unindented(code string) string {
	var b strings.Builder
	for line := range strings.Lines(code) {
		b.WriteString(strings.TrimSpace(line) + "\n")
	}
	return b.String()
}

// wants checks that the output contains the texts in this order.
func wants(t *testing.T, printed string, texts ...string) {
	t.Helper()
	rest := printed
	for _, text := range texts {
		_, after, found := strings.Cut(rest, text)
		if !found {
			t.Errorf("%q is missing, or in the wrong place, in:\n%s", text, printed)
			return
		}
		rest = after
	}
}
