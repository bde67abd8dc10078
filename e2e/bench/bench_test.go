//go:build long

package bench

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestMain(m *testing.M) {
	if os.Getenv(bareVariable) != "" {
		serveBare(os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5])
	}
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// The inputs of Encrypt and Sign.
var (
	plaintext = bytes.Repeat([]byte("keyward!"), 8)
	digest    = plaintext[:sha256.Size]
)

// target is an installation with a key to encrypt or sign with.
type target struct {
	*keywardtest.Installation
	key     string
	signs   bool
	callers []aws.Credentials
	pids    []int // of the API process and its HSMs
}

func startTarget(b *testing.B, options keywardtest.Options, inStore bool) *target {
	b.Helper()
	return newTarget(b, keywardtest.Start(b, options), inStore)
}

func newTarget(b *testing.B, i *keywardtest.Installation, inStore bool) *target {
	b.Helper()
	credentials, err := i.Config().Credentials.Retrieve(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	return &target{Installation: i, key: createKey(b, i, inStore), callers: []aws.Credentials{credentials}, pids: processes(i)}
}

// processes returns the process IDs of an installation and its HSMs.
func processes(i *keywardtest.Installation) []int {
	pids := []int{i.PID()}
	for _, h := range i.HSMs() {
		pids = append(pids, h.PID)
	}
	return pids
}

func (t *target) measure(b *testing.B, connections int) Result {
	b.Helper()
	address := strings.TrimPrefix(t.Endpoint, "http://")
	if t.signs {
		input := map[string]any{"KeyId": t.key, "Message": digest, "MessageType": "DIGEST", "SigningAlgorithm": "RSASSA_PKCS1_V1_5_SHA_256"}
		return measure(b, address, signedCalls(b, address, "Sign", input, t.callers), connections)
	}
	return measure(b, address, signed(b, address, t.key, t.callers...), connections)
}

// side returns a side for bursts of calls. It packs their events after each turn, so that packing does not slow another side. That counts
// as CPU time, but not as part of the turn.
func (t *target) side(b *testing.B, name string, connections int, against ...*side) *side {
	return &side{name: name, pids: t.pids, against: against, load: func() Result {
		result := t.measure(b, connections)
		t.newestEvent(b)
		return result
	}}
}

// newestEvent returns the record of the last call. The search packs all events first.
func (t *target) newestEvent(b *testing.B) string { return newestEvent(b, t.Config()) }

func newestEvent(b *testing.B, account aws.Config) string {
	b.Helper()
	api := cloudtrail.NewFromConfig(account, func(o *cloudtrail.Options) {
		o.Retryer = retry.AddWithMaxAttempts(retry.NewStandard(), 10) // the limit is two searches a second
	})
	found, err := api.LookupEvents(b.Context(), &cloudtrail.LookupEventsInput{MaxResults: aws.Int32(1)})
	if err != nil {
		b.Fatal(err)
	}
	return *found.Events[0].CloudTrailEvent
}

// eventSize returns the bytes that the journal stores for one of the target's calls.
func (t *target) eventSize(b *testing.B) int {
	b.Helper()
	t.measure(b, 1)
	return len(fmt.Sprintln(time.Now().UnixMilli(), t.newestEvent(b)))
}

func createKey(b *testing.B, i *keywardtest.Installation, inStore bool) string {
	b.Helper()
	in := &kms.CreateKeyInput{}
	if inStore {
		page, err := i.KMS().DescribeCustomKeyStores(b.Context(), &kms.DescribeCustomKeyStoresInput{})
		if err != nil {
			b.Fatal(err)
		}
		in.Origin, in.CustomKeyStoreId = types.OriginTypeAwsCloudhsm, page.CustomKeyStores[0].CustomKeyStoreId
	}
	made, err := i.KMS().CreateKey(b.Context(), in)
	if err != nil {
		b.Fatal(err)
	}
	return aws.ToString(made.KeyMetadata.KeyId)
}

// statements is the number of key policy statements that are evaluated for each request but do not apply.
const statements = 19

// rule gives a key a policy of twenty statements, and the caller ten grants. Only the last statement applies to the requests.
func rule(b *testing.B, i *keywardtest.Installation, key string) {
	b.Helper()
	var policy strings.Builder
	policy.WriteString(`{"Version":"2012-10-17","Statement":[`)
	for n := range statements {
		fmt.Fprintf(&policy, `{"Sid":"S%d","Effect":"Deny","Principal":"*","Action":["kms:Encrypt","kms:Decrypt","kms:GenerateDataKey*"],`+
			`"Resource":"*","Condition":{"StringEquals":{"kms:EncryptionContext:tenant":["t%d","u%d"]},`+
			`"StringLike":{"aws:PrincipalArn":"arn:aws:iam::*:role/*"}}},`, n, n, n)
	}
	policy.WriteString(`{"Sid":"account","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":"kms:*","Resource":"*"}]}`)
	if _, err := i.KMS().PutKeyPolicy(b.Context(), &kms.PutKeyPolicyInput{KeyId: &key, Policy: aws.String(policy.String())}); err != nil {
		b.Fatal(err)
	}
	for n := range 10 {
		_, err := i.KMS().CreateGrant(b.Context(), &kms.CreateGrantInput{
			KeyId: &key, GranteePrincipal: aws.String("arn:aws:iam::111122223333:user/admin"), Operations: []types.GrantOperation{"Encrypt"},
			Constraints: &types.GrantConstraints{EncryptionContextEquals: map[string]string{"tenant": fmt.Sprint("t", n)}},
		})
		if err != nil {
			b.Fatal(err)
		}
	}
}

// signed returns the bytes of HTTP requests that encrypt 64 bytes, one signed by each caller.
func signed(b *testing.B, address, key string, callers ...aws.Credentials) [][]byte {
	b.Helper()
	return signedCalls(b, address, "Encrypt", map[string]any{"KeyId": key, "Plaintext": plaintext}, callers)
}

func signedCalls(b *testing.B, address, operation string, input map[string]any, callers []aws.Credentials) (requests [][]byte) {
	b.Helper()
	for _, caller := range callers {
		requests = append(requests, onWire(signedCall(b, address, operation, input, caller)))
	}
	return requests
}

func signedCall(b *testing.B, address, operation string, input map[string]any, caller aws.Credentials) *http.Request {
	r, body := post(address, "/", input)
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	service := "keyward"
	if !strings.HasPrefix(operation, "Keyward.") {
		service, operation = "kms", "TrentService."+operation
	}
	r.Header.Set("X-Amz-Target", operation)
	return must.Get(r, v4.NewSigner().SignHTTP(b.Context(), caller, r, fmt.Sprintf("%x", sha256.Sum256(body)), service, "us-east-1", time.Now()))
}

// send returns the JSON of the answer to a request.
func send(client *http.Client, r *http.Request) (output map[string]any, _ error) {
	answer, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusNoContent && answer.ContentLength != 0 {
		err = json.NewDecoder(answer.Body).Decode(&output)
	}
	if answer.StatusCode >= 300 {
		return nil, fmt.Errorf("%s: %v", answer.Status, output)
	}
	return output, err
}

// post returns a request with a body of JSON.
func post(address, path string, input map[string]any) (r *http.Request, body []byte) {
	body = must.Get(json.Marshal(input))
	return must.Get(http.NewRequest(http.MethodPost, "http://"+address+path, bytes.NewReader(body))), body
}

func onWire(r *http.Request) []byte {
	var wire bytes.Buffer
	return must.Get(&wire, r.Write(&wire)).Bytes()
}
