//go:build long

// Package seeds tests `keyward up --seed` and `keyward admin seed` with the example of docs/testing/seed-files.md.
package seeds

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
	"keyward/internal/seed"
)

func TestMain(m *testing.M) {
	status := m.Run()
	keywardtest.Cleanup()
	os.Exit(status)
}

const (
	app      = "1234abcd-12ab-34cd-56ef-1234567890ab"
	signer   = "mrk-1234abcd12ab34cd56ef1234567890ab"
	payments = "87654321-43cd-21ab-65fe-ba0987654321"
)

// example returns the file of docs/testing/seed-files.md.
func example(t *testing.T) string {
	t.Helper()
	return keywardtest.Blocks(t, "../../docs/testing/seed-files.md", "seeds", "yaml")[0].Text
}

// withoutHSMs returns the example without the key store and its key.
func withoutHSMs(t *testing.T) string {
	t.Helper()
	file := replaced(t, example(t), "keyStores:\n  - name: Payments\n", "")
	file, _, found := strings.Cut(file, "  - id: "+payments)
	if !found {
		t.Fatal("the example has no key in a key store")
	}
	return file
}

func replaced(t *testing.T, file, old, by string) string {
	t.Helper()
	if !strings.Contains(file, old) {
		t.Fatalf("the file has no %q", old)
	}
	return strings.Replace(file, old, by, 1)
}

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "seed.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// adminSeed runs `keyward admin seed` and returns its error output.
func adminSeed(t *testing.T, i *keywardtest.Installation, file string) (string, error) {
	t.Helper()
	command := exec.Command(i.Binary, "admin", "seed", write(t, file), "--data", i.Data)
	command.Env = i.Env()
	out, err := command.CombinedOutput()
	return string(out), err
}

// state returns all that clients see of keys.
func state(t *testing.T, i *keywardtest.Installation, ids ...string) string {
	t.Helper()
	var all strings.Builder
	for _, region := range []string{"us-east-1", "eu-west-1"} {
		c := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.Region = region })
		for _, id := range ids {
			key, err := c.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &id})
			if err != nil {
				fmt.Fprintln(&all, region, id, "is absent")
				continue
			}
			aliases, err := c.ListAliases(t.Context(), &kms.ListAliasesInput{KeyId: &id})
			tags, err2 := c.ListResourceTags(t.Context(), &kms.ListResourceTagsInput{KeyId: &id})
			policy, err3 := c.GetKeyPolicy(t.Context(), &kms.GetKeyPolicyInput{KeyId: &id})
			rotation, _ := c.GetKeyRotationStatus(t.Context(), &kms.GetKeyRotationStatusInput{KeyId: &id}) // not of asymmetric keys
			public, _ := c.GetPublicKey(t.Context(), &kms.GetPublicKeyInput{KeyId: &id})                   // of asymmetric keys
			if err := errors.Join(err, err2, err3); err != nil {
				t.Fatal(err)
			}
			for _, part := range []any{key.KeyMetadata, aliases.Aliases, tags.Tags, policy.Policy, rotation, public} {
				text, err := json.Marshal(part)
				if err != nil {
					t.Fatal(err)
				}
				fmt.Fprintln(&all, withoutRequest(text))
			}
		}
	}
	return all.String()
}

// withoutRequest removes what differs between two identical answers.
func withoutRequest(text []byte) string {
	var fields map[string]any
	if json.Unmarshal(text, &fields) != nil {
		return string(text)
	}
	delete(fields, "ResultMetadata")
	text, _ = json.Marshal(fields)
	return string(text)
}

func TestThreeStartsGiveIdenticalKeys(t *testing.T) {
	path := write(t, example(t))
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--seed", path}})
	first := state(t, i, app, signer, payments)
	if strings.Count(first, "absent") != 2 {
		t.Fatalf("all keys are in us-east-1, and a replica of one in eu-west-1: got\n%s", first)
	}
	for range 2 {
		i.Stop()
		i.Up()
		if diff := cmp.Diff(first, state(t, i, app, signer, payments)); diff != "" {
			t.Errorf("another start changed keys (- before, + after):\n%s", diff)
		}
	}
	t.Run("warnings", func(t *testing.T) { warnings(t, i) })

	i.Stop()
	i = keywardtest.Start(t, keywardtest.Options{Data: i.Data}) // without --dev
	t.Run("user", func(t *testing.T) { useAsApp(t, i) })
	t.Run("mistakes", func(t *testing.T) { conflicts(t, i) })
	if diff := cmp.Diff(first, state(t, i, app, signer, payments)); diff != "" {
		t.Errorf("a refused file changed keys (- before, + after):\n%s", diff)
	}
	t.Run("events", func(t *testing.T) { events(t, i) })
	t.Run("change", func(t *testing.T) { change(t, i) })
	t.Run("outage", func(t *testing.T) { outage(t, i) })
	t.Run("cluster", func(t *testing.T) { cluster(t, i) })
}

// events finds the creation of the keys in the audit trail.
func events(t *testing.T, i *keywardtest.Installation) {
	out, err := cloudtrail.NewFromConfig(i.Config()).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{
		LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: aws.String("CreateKey")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(out.Events) != 3 {
		t.Errorf("got %d events", len(out.Events))
	}
	for _, event := range out.Events {
		if *event.Username != "admin" || *event.EventSource != "keyward.internal" || !strings.Contains(*event.CloudTrailEvent, `"keyId":"`) {
			t.Errorf("got %s", *event.CloudTrailEvent)
		}
	}
}

// useAsApp decrypts with the access key of the file.
func useAsApp(t *testing.T, i *keywardtest.Installation) {
	c := i.Config()
	c.Credentials = credentials.NewStaticCredentialsProvider("AKIAEXAMPLEAPP000001", "everybody-knows-this-secret", "")
	if out, err := sts.NewFromConfig(c).GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{}); err != nil || !strings.HasSuffix(*out.Arn, "user/app") {
		t.Errorf("got %v, %v", out, err)
	}
	if _, err := kms.NewFromConfig(c).Encrypt(t.Context(), &kms.EncryptInput{KeyId: aws.String("alias/app"), Plaintext: []byte("hello")}); err != nil {
		t.Error(err)
	}
	if _, err := i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: aws.String("alias/payments"), Plaintext: []byte("hello")}); err != nil {
		t.Errorf("key in the key store: %v", err)
	}
}

// conflicts lets the file ask for what an installation cannot do. Each mistake has one error with its line.
func conflicts(t *testing.T, i *keywardtest.Installation) {
	const everybody = `policy: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: {AWS: "*"}, Action: "kms:Encrypt", Resource: "*"}}`
	for _, m := range []struct{ name, old, by, want string }{
		{"other spec", "rotationDays: 365", "spec: HMAC_256", "spec: key " + app + " exists with SYMMETRIC_DEFAULT, which cannot change"},
		{"other usage", "usage: SIGN_VERIFY", "usage: KEY_AGREEMENT", "usage: key " + signer + " exists with SIGN_VERIFY"},
		{"other origin", "rotationDays: 365", "origin: EXTERNAL", "origin: key " + app + " exists with AWS_KMS"},
		{"other Region", "replicas: [eu-west-1]", "region: eu-west-1", "region: key " + signer + " exists with us-east-1"},
		{"Region without the key", "replicas: [eu-west-1]", "region: eu-central-1", "region: key " + signer + " exists with us-east-1"},
		{"other material", "material: 5c", "material: 6c", "material: key " + app + " exists with different key material"},
		{"other key store", "    keyStore: Payments", "", "exists with AWS_CLOUDHSM"},
		{"unknown key store", "keyStore: Payments", "keyStore: Payment", "there is no key store Payment; add it to keyStores"},
		{"new key store", "keyStores:", "keyStores:\n  - name: Orders", "key store Orders does not exist, and a seed file creates key stores only at startup"},
		{"unknown principal", "user/app}", "user/ap}", "the principal arn:aws:iam::111122223333:user/ap does not exist"},
		{"policy that locks out", "spec: ECC_NIST_P256", everybody + "\n    spec: ECC_NIST_P256", "user/admin is not allowed to call kms:DescribeKey"},
		{"unknown managed policy", "name: app", "name: app\n    policies: [ReadOnly]", "there is no policy ReadOnly"},
		{"administrator without permissions", "users:", "users:\n  - {name: admin, policies: [ReadOnlyAccess]}", "admin applies seed files; add AdministratorAccess"},
		{"administrator with a policy", "users:", "users:\n  - name: admin\n    policy: {Version: 2012-10-17, Statement: {Effect: Deny, Action: '*', Resource: '*'}}",
			"admin applies seed files, which need all permissions"},
		{"other secret", "everybody-knows", "nobody-knows", "access key AKIAEXAMPLEAPP000001 exists with a different secret"},
		{"new access key without --dev", "users:", "users:\n  - name: guest\n    accessKey: {id: AKIAEXAMPLEGUEST0001, secret: everybody-knows-this-too}",
			"secret: only a test installation"},
		{"new material without --dev", app, strings.Replace(app, "1", "2", 1), "material: only a test installation"},
		{"access key of another user", "name: app", "name: other", "access key AKIAEXAMPLEAPP000001 belongs to arn:aws:iam::111122223333:user/app"},
	} {
		t.Run(m.name, func(t *testing.T) {
			file := replaced(t, example(t), m.old, m.by)
			out, err := adminSeed(t, i, file)
			if err == nil || !strings.Contains(out, m.want) || !strings.HasPrefix(out, "keyward: ") || strings.Count(out, "\n") != 1 {
				t.Errorf("got %v and\n%s", err, out)
			}
		})
	}
}

// warnings restarts the installation without the file. It says for good that people know its secrets.
func warnings(t *testing.T, i *keywardtest.Installation) {
	const want = "This installation loaded key material or access keys from a file or a tag on 2"
	if log := i.Log(); strings.Count(log, want) != 3 {
		t.Errorf("the log does not warn at each start:\n%s", log)
	}
	if log := i.Log(); strings.Contains(log, "everybody-knows") || strings.Contains(log, "5cdaead2") {
		t.Error("the log has a secret")
	}
	answer, err := http.Get(i.Endpoint + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(answer.Body)
	if err := errors.Join(err, answer.Body.Close()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), "\nkeyward_known_secrets 1\n") {
		t.Error("keyward_known_secrets is not 1")
	}
	if out := i.Shell(t.TempDir(), "keyward doctor", ""); !strings.Contains(out, "! This installation loaded key material") {
		t.Errorf("the doctor does not warn:\n%s", out)
	}
	for _, secret := range []string{"everybody-knows", "5cdaead27fe7da2d", "\x5c\xda\xea\xd2\x7f\xe7\xda\x2d"} {
		if found := keywardtest.InFiles(t, i.Data, []byte(secret)); found != nil {
			t.Errorf("a secret of the file is in clear in %v", found)
		}
	}
}

// change applies another file to the running installation, which needs no --dev because the secrets are there already.
func change(t *testing.T, i *keywardtest.Installation) {
	file := replaced(t, example(t), "aliases: [alias/app]", "aliases: [alias/payments]\n    enabled: false")
	file = replaced(t, file, "aliases: [alias/payments]\n    keyStore", "aliases: [alias/app, alias/new]\n    keyStore")
	file = replaced(t, file, "{team: app}", "{team: data, stage: test}")
	file = replaced(t, file, "Data of the app", "Old data")
	file = replaced(t, file, "rotationDays: 365", "rotationDays: 90")
	if out, err := adminSeed(t, i, file); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	changed := state(t, i, app)
	for _, want := range []string{`"alias/payments"`, `"Old data"`, `"data"`, `"stage"`, `"Disabled"`, `"RotationPeriodInDays":90`} {
		if !strings.Contains(changed, want) {
			t.Errorf("%s is missing:\n%s", want, changed)
		}
	}
	out, err := adminSeed(t, i, replaced(t, strings.Replace(file, "enabled: false\n", "\n", 1), "rotationDays: 90", "rotationDays: 100"))
	if err != nil || !strings.Contains(out, "the rotation setting of a disabled key is not changed") || state(t, i, app) != changed {
		t.Errorf("another rotation of a disabled key: %v\n%s", err, out)
	}
	if strings.Contains(changed, "alias/app") {
		t.Errorf("the old alias remains:\n%s", changed)
	}
	if inStore := state(t, i, payments); !strings.Contains(inStore, "alias/app") || !strings.Contains(inStore, "alias/new") || strings.Contains(inStore, "alias/payments") {
		t.Errorf("got\n%s", inStore)
	}
	// A file without the keys leaves them as they are.
	if out, err := adminSeed(t, i, "users: []\n"); err != nil || state(t, i, app) != changed {
		t.Errorf("%v\n%s", err, out)
	}
}

// outage applies a file while the key store is disconnected.
func outage(t *testing.T, i *keywardtest.Installation) {
	const later = "87654321-43cd-21ab-65fe-ba0987654322"
	const file = `
keys:
  - {id: ` + payments + `, keyStore: Payments, enabled: false, aliases: []}
  - {id: ` + later + `, keyStore: Payments, aliases: [alias/new]}
`
	stores, err := i.KMS().DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		t.Fatal(err)
	}
	store := stores.CustomKeyStores[0].CustomKeyStoreId
	await := func(state kmstypes.ConnectionStateType) {
		i.Await(string(state), func() bool {
			now, err := i.KMS().DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: store})
			return err == nil && now.CustomKeyStores[0].ConnectionState == state
		})
	}
	if _, err := i.KMS().DisconnectCustomKeyStore(t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store}); err != nil {
		t.Fatal(err)
	}
	await(kmstypes.ConnectionStateTypeDisconnected)
	if out, err := adminSeed(t, i, file); err != nil || !strings.Contains(out, "a new key of the seed file waits until its key store works") {
		t.Errorf("%v\n%s", err, out)
	}
	if _, err := i.KMS().ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store}); err != nil {
		t.Fatal(err)
	}
	await(kmstypes.ConnectionStateTypeConnected)
	if old := state(t, i, payments); !strings.Contains(old, `"Disabled"`) || !strings.Contains(old, "alias/new") || strings.Contains(old, "alias/app") {
		t.Errorf("the key must be disabled, and keep the alias of the missing key:\n%s", old)
	}
	if out, err := adminSeed(t, i, file); err != nil || !strings.Contains(state(t, i, later), "alias/new") {
		t.Errorf("%v\n%s", err, out)
	}
}

// cluster applies the file of docs/keys/kubernetes-vault-s3.md and repeats the calls of the programs on that page. Each user may use only its own
// keys.
func cluster(t *testing.T, i *keywardtest.Installation) {
	if out, err := adminSeed(t, i, keywardtest.Blocks(t, "../../docs/keys/kubernetes-vault-s3.md", "cluster", "yaml")[0].Text); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	encrypt := func(c *kms.Client, key string) ([]byte, error) {
		out, err := c.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("hello")})
		if err != nil {
			return nil, err
		}
		return out.CiphertextBlob, nil
	}
	for _, program := range []struct {
		user, keys string
		encrypt    func(*kms.Client, string) ([]byte, error)
	}{
		{"seaweedfs", "alias/buckets alias/payments", func(c *kms.Client, key string) ([]byte, error) {
			out, err := c.GenerateDataKey(t.Context(), &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: kmstypes.DataKeySpecAes256})
			if err != nil {
				return nil, err
			}
			return out.CiphertextBlob, nil
		}},
		{"kubernetes", "alias/kubernetes", encrypt},
		{"vault", "alias/vault", func(c *kms.Client, key string) ([]byte, error) {
			if _, err := c.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key}); err != nil {
				return nil, err
			}
			return encrypt(c, key)
		}},
	} {
		made, err := iam.NewFromConfig(i.Config()).CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &program.user})
		if err != nil {
			t.Fatal(err)
		}
		config := i.Config()
		config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
		c := kms.NewFromConfig(config)
		for _, key := range []string{"alias/buckets", "alias/payments", "alias/kubernetes", "alias/vault"} {
			sealed, err := program.encrypt(c, key)
			if err == nil {
				_, err = c.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed})
			}
			if own := strings.Contains(program.keys, key); own != (err == nil) {
				t.Errorf("%s with %s: %v", program.user, key, err)
			}
		}
	}
}

// made elsewhere with the example of docs/testing/seed-files.md.
const foreign = "AxI0q80SqzTNVu8SNFZ4kKuh6h6Q50/ZOU134d96VHlvTL8Qo7oqnYraCglyOhmtoJnOSQQFdsrBXzx2fXP5Xmnnv6IvzTLEXPtVhFHv2LakCsC5OTJbKeXqlKg6AQ=="

// interrupted is a client whose connection breaks after a number of requests. The last one may have been executed.
type interrupted struct {
	left     atomic.Int64
	executed bool
}

var errInterrupted = errors.New("interrupted by the test")

func (c *interrupted) Do(r *http.Request) (*http.Response, error) {
	left := c.left.Add(-1)
	if left < 0 || left == 0 && !c.executed {
		return nil, errInterrupted
	}
	answer, err := http.DefaultClient.Do(r)
	if err == nil && left == 0 {
		return nil, errors.Join(errInterrupted, answer.Body.Close())
	}
	return answer, err
}

// The next start completes what an interrupted one left, wherever that was.
func TestInterruptions(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	text := replaced(t, withoutHSMs(t), "replicas: [eu-west-1]", "replicas: [eu-west-1]\n    enabled: false")
	apply := func(client aws.HTTPClient) error {
		f, err := seed.Parse("seed.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		c := i.Config()
		c.HTTPClient = client
		s := seed.New("seed.yaml", f, c, slog.New(slog.DiscardHandler))
		if err := s.Check(context.Background(), false); err != nil {
			return err
		}
		return s.Apply(context.Background())
	}
	requests := 0
	for err := errInterrupted; err != nil; requests++ {
		client := &interrupted{executed: requests%2 == 0}
		client.left.Store(int64(requests))
		if err = apply(client); err != nil && !errors.Is(err, errInterrupted) {
			t.Fatalf("after %d requests: %v", requests, err)
		}
	}
	t.Logf("the last run made %d requests", requests)
	once := state(t, i, app, signer)
	if strings.Count(once, `"Disabled"`) != 2 {
		t.Errorf("the signer and its replica must be disabled:\n%s", once)
	}
	if err := apply(http.DefaultClient); err != nil || once != state(t, i, app, signer) {
		t.Errorf("applying the file again changed something: %v", err)
	}
	put, err := cloudtrail.NewFromConfig(i.Config()).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{LookupAttributes: []types.LookupAttribute{
		{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: aws.String("PutKeyPolicy")},
	}})
	if err != nil || len(put.Events) != 1 {
		t.Errorf("the key policy was put again: %d events, %v", len(put.Events), err)
	}
	blob, err := base64.StdEncoding.DecodeString(foreign)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: blob}); err != nil || string(out.Plaintext) != "hello" {
		t.Errorf("a ciphertext of another installation: got %v, %v", out, err)
	}
}

// repeating is a client that sends each request twice, as SDKs do when an answer is lost.
type repeating struct{}

func (repeating) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	if err := answer.Body.Close(); err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return http.DefaultClient.Do(r)
}

func TestLostAnswers(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	c := i.Config()
	c.HTTPClient = repeating{}
	text := withoutHSMs(t)
	first := replaced(t, text, "  - name: app", "  - name: app\n    policies: [ReadOnlyAccess]")
	first = replaced(t, first, "[alias/app]", "[alias/app, alias/old]")
	second := replaced(t, text, "  - name: app", "  - name: app\n    policies: []")
	second = replaced(t, second, "[alias/signer]", "[alias/signer, alias/old]")
	for _, text := range []string{first, second} {
		f, err := seed.Parse("seed.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		s := seed.New("seed.yaml", f, c, slog.New(slog.DiscardHandler))
		if err := errors.Join(s.Check(t.Context(), false), s.Apply(t.Context())); err != nil {
			t.Error(err)
		}
	}
}

// TestSameFileTogether applies a file several times at once, as nodes that start together do.
func TestSameFileTogether(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	for round := range 3 {
		text := "keys:\n"
		for n := range 20 {
			text += fmt.Sprintf("  - {id: 1234abcd-12ab-34cd-56ef-12345678%02x%02x, aliases: [alias/a%d-%d], rotationDays: 100, enabled: false}\n", round, n, round, n)
		}
		var all errgroup.Group
		for range 4 {
			all.Go(func() error {
				f, err := seed.Parse("seed.yaml", []byte(text))
				if err != nil {
					return err
				}
				s := seed.New("seed.yaml", f, i.Config(), slog.New(slog.NewTextHandler(t.Output(), nil)))
				return errors.Join(s.Check(t.Context(), false), s.Apply(t.Context()))
			})
		}
		if err := all.Wait(); err != nil {
			t.Error(err)
		}
	}
}

// TestEmulators uses the access key that tests have for other emulators. Without --dev, neither a file nor a request may use it.
func TestEmulators(t *testing.T) {
	path := write(t, `users:
  - name: test
    accessKey: {id: test, secret: test}
    policies: [AdministratorAccess]
keys: [{aliases: [alias/app]}]`)
	account := []string{"--empty", "--account", "000000000000"}
	i := keywardtest.Start(t, keywardtest.Options{Args: append(account, "--dev", "--seed", path)})
	describe := func(i *keywardtest.Installation) (string, error) {
		c := i.Config()
		c.Credentials = credentials.NewStaticCredentialsProvider("test", "test", "")
		out, err := kms.NewFromConfig(c).DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: aws.String("alias/app")})
		if err != nil {
			return "", err
		}
		return *out.KeyMetadata.Arn, nil
	}
	if arn, err := describe(i); err != nil || !strings.HasPrefix(arn, "arn:aws:kms:us-east-1:000000000000:key/") {
		t.Errorf("got %s, %v", arn, err)
	}
	absentAccounts(t, i, true)
	i.Stop()
	strict := keywardtest.Prepare(t, keywardtest.Options{Data: i.Data, Args: append(account, "--seed", path)})
	strict.Launch()
	if err := strict.Ready(); err == nil || !strings.Contains(strict.Log(), "require --dev") {
		t.Errorf("a start without --dev: %v\n%s", err, strict.Log())
	}
	if err := os.WriteFile(path, []byte("users: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	strict.Up()
	absentAccounts(t, strict, false)
	if _, err := describe(strict); err == nil || !strings.Contains(err.Error(), "UnrecognizedClientException") {
		t.Errorf("the access key of an earlier start: %v", err)
	}
	out, err := adminSeed(t, strict, "users: [{name: test, accessKey: {id: AKIAEXAMPLEEXAMPLE01, secret: test}}]")
	if err == nil || !strings.Contains(out, "--dev") {
		t.Errorf("a guessable secret: got %v and\n%s", err, out)
	}
}

// absentAccounts names principals that do not exist in a key policy, a trust policy and a seed file. The installation has only the account
// 000000000000. With --dev, it also accepts other accounts.
func absentAccounts(t *testing.T, i *keywardtest.Installation, dev bool) {
	for n, c := range []struct {
		principal string
		accepted  bool
	}{
		{"444455556666", dev}, {"arn:aws:iam::444455556666:role/app", dev}, {"arn:aws:iam::000000000000:role/app", false},
	} {
		document := `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ["000000000000", "` + c.principal + `"]}, %s}]}`
		keyPolicy, trust := fmt.Sprintf(document, `"Action": "kms:*", "Resource": "*"`), fmt.Sprintf(document, `"Action": "sts:AssumeRole"`)
		_, key := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Policy: &keyPolicy})
		_, role := iam.NewFromConfig(i.Config()).CreateRole(t.Context(), &iam.CreateRoleInput{
			RoleName: aws.String(fmt.Sprintf("role%d-%v", n, dev)), AssumeRolePolicyDocument: &trust,
		})
		out, seeded := adminSeed(t, i, "keys: [{id: "+app+", policy: "+keyPolicy+"}]")
		if (key == nil) != c.accepted || (role == nil) != c.accepted || (seeded == nil) != c.accepted {
			t.Errorf("%s, --dev=%v: CreateKey: %v; CreateRole: %v; admin seed: %s", c.principal, dev, key, role, out)
		}
		if want := !dev && strings.Contains(c.principal, "444455556666"); strings.Contains(out, "start with --dev") != want {
			t.Errorf("%s, --dev=%v: the wrong repair: %s", c.principal, dev, out)
		}
	}
}

// TestKeysWithoutID changes the aliases of keys that have no ID in the file.
func TestKeysWithoutID(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	apply := func(keys string, count int) {
		t.Helper()
		if out, err := adminSeed(t, i, "keys: ["+keys+"]"); err != nil {
			t.Fatalf("%s: %s", keys, out)
		}
		if all, err := i.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}); err != nil || len(all.Keys) != count {
			t.Fatalf("after %s: got %+v, %v; want %d keys", keys, all, err, count)
		}
	}
	expect := func(alias, id string) {
		t.Helper()
		out, err := i.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &alias})
		if err != nil {
			t.Fatal(err)
		}
		if got := *out.KeyMetadata.KeyId; !strings.HasPrefix(got, id) {
			t.Errorf("%s is key %s, not %s", alias, got, id)
		}
	}
	remove := func(alias string) {
		t.Helper()
		if _, err := i.KMS().DeleteAlias(t.Context(), &kms.DeleteAliasInput{AliasName: &alias}); err != nil {
			t.Fatal(err)
		}
	}
	const first = "49bb8a7e-ff3c-47a8-a1d1-5a3bb5d46fb7" // in every installation and release
	apply("{aliases: [alias/app]}", 1)
	remove("alias/app") // as before CreateAlias
	apply("{aliases: [alias/app]}", 1)
	expect("alias/app", first)
	apply("{aliases: [alias/renamed, alias/app]}", 1)
	remove("alias/app")
	apply("{aliases: [alias/renamed]}", 1)
	apply("{aliases: [alias/app]}", 2)
	expect("alias/renamed", first)
	apply("{id: "+app+", aliases: [alias/given, alias/split]}", 3)
	apply("{aliases: [alias/given]}, {aliases: [alias/split], replicas: [eu-west-1]}", 4)
	expect("alias/given", app)
	expect("alias/split", "mrk-")
	if out, err := adminSeed(t, i, "keys: [{aliases: [alias/given], replicas: [eu-west-1]}]"); err == nil || !strings.Contains(out, "is the single-Region key "+app) {
		t.Errorf("got %v and\n%s", err, out)
	}
	if out, err := adminSeed(t, i, "keys: [{aliases: [alias/given, alias/renamed]}]"); err == nil || !strings.Contains(out, "another listed alias points to "+app) {
		t.Errorf("aliases of two keys: got %v and\n%s", err, out)
	}
	expect("alias/renamed", first)

	// Somebody moves an alias to another key, which must keep its own.
	const both = "{aliases: [alias/moved]}, {aliases: [alias/own]}"
	apply(both, 6)
	own, err := i.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: aws.String("alias/own")})
	if err != nil {
		t.Fatal(err)
	}
	for _, keys := range []string{both, "{aliases: [alias/moved]}"} {
		if _, err := i.KMS().UpdateAlias(t.Context(), &kms.UpdateAliasInput{AliasName: aws.String("alias/moved"), TargetKeyId: own.KeyMetadata.KeyId}); err != nil {
			t.Fatal(err)
		}
		apply(keys, 6)
		expect("alias/own", *own.KeyMetadata.KeyId)
	}
}

func TestCommandsWithoutInstallation(t *testing.T) {
	keyward := func(args ...string) string {
		command := exec.Command(keywardtest.Binary(t), args...)
		command.Dir = t.TempDir() // without data
		out, _ := command.CombinedOutput()
		return string(out)
	}
	if out := keyward("admin", "seed", "--check", write(t, example(t))); out != "" {
		t.Errorf("the example has mistakes: %s", out)
	}
	misspelt := strings.Replace(example(t), "user/app}", "user/ap}", 1)
	if out := keyward("admin", "seed", "--check", write(t, misspelt)); !strings.Contains(out, "principal arn:aws:iam::111122223333:user/ap,") {
		t.Errorf("a misspelt principal causes %q", out)
	}
	if out := keyward("admin", "seed-schema"); out != string(seed.Schema()) {
		t.Errorf("got the schema\n%s", out)
	}
	if out := keyward("serve", "--database", "postgres://localhost/none", "--seed", "seed.yaml"); !strings.Contains(out, "\nhint: keyward admin seed seed.yaml") {
		t.Errorf("got %s", out)
	}
	if out := keyward("admin", "seed", write(t, "users: []"), "--data", "none"); !strings.Contains(out, "\nhint: keyward up --data none") {
		t.Errorf("got %s", out)
	}
}

func TestGuardedKeyStaysEnabled(t *testing.T) {
	path := write(t, `keys:
  - id: `+app+`
    enabled: false
    policy: |
      {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"},
        {"Effect": "Deny", "Principal": "*", "Action": "kms:DisableKey", "Resource": "*",
         "Condition": {"NumericLessThan": {"kms:TrailingDaysWithoutKeyUsage": "30"}}}]}
`)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seed", path}})
	if !strings.Contains(i.Log(), "stays enabled") {
		t.Errorf("no warning in the log:\n%s", i.Log())
	}

	// Any other refusal is an error.
	i.Shell(t.TempDir(), `aws kms put-key-policy --key-id `+app+` --policy '{"Statement": [
			{"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"},
			{"Effect": "Deny", "Principal": "*", "Action": "kms:DisableKey", "Resource": "*"}]}'
		echo 'keys: [{id: `+app+`, enabled: false}]' >seed.yaml
		fails keyward admin seed seed.yaml 2>error
		grep kms:DisableKey error`, "")
}

// Secrets that people know need an installation for tests. Key IDs do not.
func TestAdminSeedWithoutDev(t *testing.T) {
	path := write(t, "keys: [{id: x}]\n")
	i := keywardtest.Prepare(t, keywardtest.Options{Args: []string{"--empty", "--seed", path}})
	i.Launch()
	if err := i.Ready(); err == nil {
		t.Fatal("up started with a mistake in the seed file")
	}
	if _, err := os.Stat(i.Data); !errors.Is(err, os.ErrNotExist) || !strings.Contains(i.Log(), path+`:1: id: "x" is not valid`) {
		t.Errorf("got %v, and the log\n%s", err, i.Log())
	}
	if err := os.WriteFile(path, []byte("users: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	i.Up()
	if out, err := adminSeed(t, i, withoutHSMs(t)); err == nil || strings.Count(out, "accepts secrets from a file") != 3 {
		t.Errorf("got %v and\n%s", err, out)
	}
	// Earlier releases accepted statements that AWS refuses today.
	withoutResource := "keys: [{id: " + app + `, policy: {Statement: [{Effect: Allow, Principal: {AWS: "111122223333"}, Action: "kms:*", Resource: "*"},
		{Effect: Deny, Principal: "*", Action: "kms:Encrypt"}]}}]`
	if out, err := adminSeed(t, i, withoutResource); err != nil || !strings.Contains(out, "WARN") || !strings.Contains(out, "without Action or Resource") {
		t.Errorf("got %v and\n%s", err, out)
	}
	onAliases := strings.Replace(withoutResource, `"kms:Encrypt"`, `"kms:Encrypt", Resource: "*", Condition: {"Null": {"kms:ResourceAliases": "false"}}`, 1)
	if out, err := adminSeed(t, i, onAliases); err == nil || !strings.Contains(out, ":1: policy: statement 2: kms:ResourceAliases is always absent") {
		t.Errorf("got %v and\n%s", err, out)
	}
	out, err := adminSeed(t, i, "keys: [{id: "+app+", tags: {team: R&D, app: shop}}]")
	if err != nil || !strings.Contains(out, "KMS rejects this tag") {
		t.Errorf("got %v and\n%s", err, out)
	}
	tags, err := kms.NewFromConfig(i.Config()).ListResourceTags(t.Context(), &kms.ListResourceTagsInput{KeyId: aws.String(app)})
	if err != nil || len(tags.Tags) != 1 || *tags.Tags[0].TagKey != "app" {
		t.Errorf("the key has the tags %v, %v", tags, err)
	}
	if strings.Contains(i.Log(), "This installation loaded") {
		t.Error("the installation warns of secrets that it refused")
	}
}

// Only a secret that the installation really got makes it warn.
func TestRefusedSecrets(t *testing.T) {
	material := bytes.Repeat([]byte{7}, 32)
	for _, c := range []struct {
		operation         string
		refused, accepted any
	}{
		{
			"CreateKey", &operator.CreateKeyInput{KeyId: aws.String(app), KeyMaterial: material[1:]},
			&operator.CreateKeyInput{KeyId: aws.String(app), KeyMaterial: material},
		},
		{
			"CreateAccessKey", accessKeyOf("nobody"), accessKeyOf("admin"),
		},
	} {
		t.Run(c.operation, func(t *testing.T) {
			client := operatorclient.New(keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}}).Config())
			warnings := func() int {
				var out operator.ListWarningsOutput
				if err := client.Call(t.Context(), "ListWarnings", &operator.ListWarningsInput{}, &out); err != nil {
					t.Fatal(err)
				}
				return len(out.Warnings)
			}
			if err := client.Call(t.Context(), c.operation, c.refused, nil); err == nil || warnings() != 0 {
				t.Errorf("a refused call: got %v and %d warnings", err, warnings())
			}
			if err := client.Call(t.Context(), c.operation, c.accepted, nil); err != nil || warnings() != 1 {
				t.Errorf("an accepted call: got %v and %d warnings", err, warnings())
			}
		})
	}
}

func accessKeyOf(user string) *operator.CreateAccessKeyInput {
	return &operator.CreateAccessKeyInput{
		UserName: &user, AccessKeyId: aws.String("AKIAEXAMPLEEXAMPLE01"), SecretAccessKey: aws.String("everybody-knows-this"),
	}
}
