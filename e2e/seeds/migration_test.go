//go:build long

package seeds

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

const (
	idTag       = "_custom_id_"
	materialTag = "_custom_key_material_"
)

// result holds the results of a call, so that one expression can check the error and use the value.
type result[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) result[T] { return result[T]{value, err} }

func (r result[T]) orFail(t *testing.T) T {
	t.Helper()
	if r.err != nil {
		t.Fatal(r.err)
	}
	return r.value
}

func (r result[T]) wantError(t *testing.T, text string) {
	t.Helper()
	if r.err == nil || !strings.Contains(r.err.Error(), text) {
		t.Errorf("got %v, want an error with %q", r.err, text)
	}
}

// tagged returns tags for alternating keys and values.
func tagged(pairs ...string) (all []types.Tag) {
	for n := 0; n < len(pairs); n += 2 {
		all = append(all, types.Tag{TagKey: &pairs[n], TagValue: &pairs[n+1]})
	}
	return all
}

// allEvents returns the text of all events in the installation's Region.
func allEvents(t *testing.T, i *keywardtest.Installation) string {
	var all strings.Builder
	for pages := cloudtrail.NewLookupEventsPaginator(cloudtrail.NewFromConfig(i.Config()), &cloudtrail.LookupEventsInput{}); pages.HasMorePages(); {
		for _, e := range try(pages.NextPage(t.Context())).orFail(t).Events {
			all.WriteString(*e.CloudTrailEvent)
		}
	}
	return all.String()
}

func wantHidden(t *testing.T, i *keywardtest.Installation, materials ...string) {
	t.Helper()
	recorded := allEvents(t, i) + i.Log()
	if !strings.Contains(recorded, "HIDDEN_DUE_TO_SECURITY_REASONS") {
		t.Error("no event has the hidden tag")
	}
	for _, m := range materials {
		if strings.Contains(recorded, m[:min(len(m), 60)]) {
			t.Errorf("an event or the log has the material %s", m)
		}
	}
}

type keyPair struct {
	spec            types.KeySpec
	form            string
	private, public []byte
}

// keyPairs returns a private key in each form. All are too long for an ordinary tag.
func keyPairs(t *testing.T) []keyPair {
	e, r := try(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)).orFail(t), try(rsa.GenerateKey(rand.Reader, 2048)).orFail(t)
	public := func(key any) []byte { return try(x509.MarshalPKIXPublicKey(key)).orFail(t) }
	return []keyPair{
		{"ECC_NIST_P521", "EC PRIVATE KEY", try(x509.MarshalECPrivateKey(e)).orFail(t), public(e.Public())},
		{"RSA_2048", "PRIVATE KEY", try(x509.MarshalPKCS8PrivateKey(r)).orFail(t), public(r.Public())},
		{"RSA_2048", "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(r), public(r.Public())},
	}
}

func (p keyPair) wantIn(t *testing.T, c *kms.Client, id string) {
	t.Helper()
	if got := try(c.GetPublicKey(t.Context(), &kms.GetPublicKeyInput{KeyId: &id})).orFail(t); !bytes.Equal(got.PublicKey, p.public) {
		t.Errorf("the key from the %s has another public key", p.form)
	}
}

func TestLocalStackTags(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	c, ctx, raw := i.KMS(), t.Context(), []byte("eighteen bytes: ok")
	short := base64.StdEncoding.EncodeToString(raw)
	materials := []string{short}
	for _, p := range keyPairs(t) {
		encoded := base64.StdEncoding.EncodeToString(p.private)
		materials = append(materials, encoded)
		key := try(c.CreateKey(ctx, &kms.CreateKeyInput{KeySpec: p.spec, KeyUsage: "SIGN_VERIFY", Tags: tagged(materialTag, encoded)})).orFail(t)
		p.wantIn(t, c, *key.KeyMetadata.KeyId)
	}
	var known operator.ListWarningsOutput
	err := operatorclient.New(i.Config()).Call(ctx, "ListWarnings", &operator.ListWarningsInput{}, &known)
	if err != nil || !strings.Contains(fmt.Sprint(known), "loaded key material") {
		t.Errorf("warnings after material without an ID: %v, %v", known, err)
	}

	want := hmac.New(sha256.New, raw)
	want.Write(raw)
	for _, region := range []string{"us-east-1", "eu-west-1"} { // tests with a Region each run the same script
		c := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.Region = region })
		try(c.CreateKey(ctx, &kms.CreateKeyInput{KeySpec: "HMAC_256", KeyUsage: "GENERATE_VERIFY_MAC", Tags: tagged(idTag, app, materialTag, short)})).orFail(t)
		try(c.VerifyMac(ctx, &kms.VerifyMacInput{KeyId: aws.String(app), MacAlgorithm: "HMAC_SHA_256", Message: raw, Mac: want.Sum(nil)})).orFail(t)
	}
	if tags := try(c.ListResourceTags(ctx, &kms.ListResourceTagsInput{KeyId: aws.String(app)})).orFail(t).Tags; len(tags) != 1 || *tags[0].TagKey != idTag {
		t.Errorf("the key has %d tags, want only %s", len(tags), idTag)
	}

	try(c.CreateKey(ctx, &kms.CreateKeyInput{Tags: tagged(idTag, signer, materialTag, short)})).orFail(t)
	same := fmt.Sprintf("keys: [{id: %s, replicas: [eu-west-1], material: %x}]\nusers: [{name: guest, accessKey: {id: guest, secret: guest}}]", signer, sha256.Sum256(raw))
	if out, err := adminSeed(t, i, same); err != nil {
		t.Fatalf("the same key in a seed file: %v\n%s", err, out)
	}
	guest := i.Config()
	guest.Credentials = credentials.NewStaticCredentialsProvider("guest", "guest", "")
	try(kms.NewFromConfig(guest).CreateKey(ctx, &kms.CreateKeyInput{Tags: tagged(idTag, app, materialTag, short)})).wantError(t, "AccessDenied")

	for text, in := range map[string]*kms.CreateKeyInput{
		"AlreadyExistsException": {Tags: tagged(idTag, app)},
		"must be a UUID":         {Tags: tagged(idTag, "../app", materialTag, short)},
		"must be mrk-":           {MultiRegion: aws.Bool(true), Tags: tagged(idTag, payments)},
		"must be in base64":      {Tags: tagged(materialTag, short+"!")},
		"Duplicate tag keys":     {Tags: tagged(materialTag, short, materialTag, short)},
		"have at most 32":        {KeySpec: "HMAC_256", KeyUsage: "GENERATE_VERIFY_MAC", Tags: tagged(materialTag, strings.Repeat(short, 30_000))},
		"KeySpec ECC_NIST_P256":  {KeySpec: "ECC_NIST_P256", KeyUsage: "SIGN_VERIFY", Tags: tagged(materialTag, materials[1])},
		"in a custom key store":  {Origin: "AWS_CLOUDHSM", CustomKeyStoreId: aws.String("cks-1234567890abcdef0"), Tags: tagged(materialTag, short)},
	} {
		try(c.CreateKey(ctx, in)).wantError(t, text)
	}
	wantHidden(t, i, materials...)
}

func TestLocalStackTagsWithoutDev(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	c, ctx, material := i.KMS(), t.Context(), rand.Text()
	for range 2 {
		id := try(c.CreateKey(ctx, &kms.CreateKeyInput{Tags: tagged(idTag, app, materialTag, material)})).orFail(t).KeyMetadata.KeyId
		if tags := try(c.ListResourceTags(ctx, &kms.ListResourceTagsInput{KeyId: id})).orFail(t).Tags; *id == app || len(tags) != 2 || *tags[1].TagValue != material {
			t.Errorf("the tags of %s are not ordinary", *id)
		}
	}
	const tooLong = "length less than or equal to 256"
	long := tagged(materialTag, strings.Repeat(material, 10))
	try(c.CreateKey(ctx, &kms.CreateKeyInput{Tags: long})).wantError(t, tooLong)
	try(c.TagResource(ctx, &kms.TagResourceInput{KeyId: aws.String(app), Tags: long})).wantError(t, tooLong)
	try(c.ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: aws.String(signer), ReplicaRegion: aws.String("eu-west-1"), Tags: long})).wantError(t, tooLong)
	wantHidden(t, i, material)
	i.Stop()
	if strings.Count(i.Log(), "ordinary tags") != 1 {
		t.Errorf("want one warning in the log:\n%s", i.Log())
	}
}

func TestNewerLocalKMSFiles(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	const rotating, signer = "00000000-0000-0000-0000-000000000001", "00000000-0000-0000-0000-000000000002"
	material, pair := bytes.Repeat([]byte{0xab}, 32), keyPairs(t)[0]
	fill := strings.NewReplacer("APP", app, "PAYMENTS", payments, "ROTATING", rotating, "SIGNER", signer, "HEX", fmt.Sprintf("%X", material),
		"PEM", fmt.Sprintf("%q", pem.EncodeToMemory(&pem.Block{Type: pair.form, Bytes: pair.private})))
	for _, file := range []string{`
Keys:
  Symmetric:
    Hmac:
      - Metadata: {KeyId: APP, KeySpec: HMAC_256, KeyUsage: GENERATE_VERIFY_MAC}
        BackingKeys: [HEX]
        NextKeyRotation: 2020-01-02T03:04:05Z
`, `
Version: 2
Aliases: [{AliasName: alias/mac, TargetKeyId: PAYMENTS}]
Keys:
  - {KeyId: PAYMENTS, Metadata: {KeySpec: HMAC_256, KeyUsage: GENERATE_VERIFY_MAC}, Material: {BackingKeys: [HEX]}}
  - {KeyId: ROTATING, NextKeyRotation: 2020-01-02T03:04:05Z, Material: {BackingKeys: [HEX]}}
  - {KeyId: SIGNER, Metadata: {KeySpec: ECC_NIST_P256, KeyUsage: SIGN_VERIFY}, Material: {PrivateKeyPem: PEM}}
roles: [{name: function, policies: [AWSLambdaBasicExecutionRole]}]
`} {
		if out, err := adminSeed(t, i, fill.Replace(file)); err != nil || out != "" {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	mac := hmac.New(sha256.New, material)
	mac.Write([]byte("text"))
	for _, id := range []string{app, "alias/mac"} {
		try(i.KMS().VerifyMac(t.Context(), &kms.VerifyMacInput{KeyId: &id, Message: []byte("text"), Mac: mac.Sum(nil), MacAlgorithm: "HMAC_SHA_256"})).orFail(t)
	}
	pair.wantIn(t, i.KMS(), signer)
	if got := state(t, i, rotating); !strings.Contains(got, `"RotationPeriodInDays":365`) {
		t.Errorf("the key does not rotate:\n%s", got)
	}
}

func TestLocalKMSFiles(t *testing.T) {
	page := keywardtest.Blocks(t, "../../docs/testing/migrate-from-localstack.md", "local-kms", "yaml")[0].Text
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--seed", write(t, page)}})
	config := i.Config()
	config.Credentials = credentials.NewStaticCredentialsProvider("test-key", "test", "")
	c := kms.NewFromConfig(config)
	try(c.Encrypt(t.Context(), &kms.EncryptInput{KeyId: aws.String("alias/app"), Plaintext: []byte("hello")})).orFail(t)
	if out, err := adminSeed(t, i, replaced(t, page, "- 0001", "- 1111")); err == nil || !strings.Contains(out, ":6: material: key") {
		t.Errorf("another backing key: %v\n%s", err, out)
	}

	pairs := keyPairs(t)
	entry := func(id string, p keyPair) string {
		return fmt.Sprintf("[{Metadata: {KeyId: %s, KeyUsage: SIGN_VERIFY}, PrivateKeyPem: %q}]", id, pem.EncodeToMemory(&pem.Block{Type: p.form, Bytes: p.private}))
	}
	if out, err := adminSeed(t, i, "Keys:\n  Symmetric:\n  Asymmetric:\n    Ecc: "+entry(app, pairs[0])+"\n    Rsa: "+entry(payments, pairs[1])+"\nAliases:\n"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	pairs[0].wantIn(t, c, app)
	pairs[1].wantIn(t, c, payments)

	const rotating, external = "00000000-0000-0000-0000-000000000001", "00000000-0000-0000-0000-000000000002"
	out, err := adminSeed(t, i, `Keys:
  - Metadata: {KeyId: `+rotating+`, Description: older format, Colour: red}
    NextKeyRotation: 2020-01-02T03:04:05Z
  - Metadata: {KeyId: `+external+`, Origin: EXTERNAL}
Aliases: [{AliasName: alias/lost, TargetKeyId: none}]`)
	if err != nil || !strings.Contains(out, "Colour") || !strings.Contains(out, "alias/lost is left out") {
		t.Errorf("want two warnings: %v\n%s", err, out)
	}
	got := state(t, i, rotating, external)
	for _, want := range []string{"older format", `"RotationPeriodInDays":365`, "PendingImport"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}
