//go:build long

package hostile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

const (
	insiderTime = 12 * time.Second            // at least; on a slow machine, the attack goes on until it is throttled
	checkPolicy = "Keyward.CheckPolicy"       // needs no permission
	getIdentity = "Action=GetCallerIdentity&" // begins the body of another such call
	// mainMemory is what two HSMs leave of the GiB of docs/operations/configuration.md, in bytes. containerHeap is what keyward chooses in such a container.
	mainMemory    = 1<<30 - 2*64<<20
	containerHeap = "GOMEMLIMIT=772MiB"
)

var insiderAttack = attack{"refused calls", api, "memory, the disk and the audit trail, with an access key", refusedCalls}

// insider is a user without permissions.
type insider struct {
	Credentials aws.Credentials
	Region      string
	KeyID       string // of a key that it may not use
}

// call is an API request before it is signed.
type call struct {
	service, target string // the Query protocol has no target
	body            string
}

// calls returns requests of many operations, with members of about size bytes that do not compress.
func (i insider) calls(size int) []call {
	type members = map[string]any
	random := make([]byte, size/2)
	_, _ = rand.Read(random) // never fails
	text := hex.EncodeToString(random)
	policy := `{"Version":"2012-10-17","Statement":{"Sid":"` + text + `","Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}}`
	pairs := map[string]string{}
	for at := 0; at+40 <= len(text); at += 40 {
		pairs[text[at:at+20]] = text[at+20 : at+40]
	}
	inJSON := func(service, target string, m members) call {
		body, _ := json.Marshal(m) // has only texts, lists and maps
		return call{service, target, string(body)}
	}
	ofKMS := func(name string, m members) call { return inJSON("kms", "TrentService."+name, m) }
	inForm := func(service, version, name, members string) call {
		return call{service, "", "Action=" + name + "&Version=" + version + "&" + members}
	}
	return []call{
		ofKMS("Encrypt", members{"KeyId": i.KeyID, "Plaintext": "YQ==", "EncryptionContext": members{"a": text}}),
		ofKMS("GenerateDataKey", members{"KeyId": i.KeyID, "KeySpec": "AES_256", "EncryptionContext": pairs}),
		ofKMS("Decrypt", members{"CiphertextBlob": "YQ==", "EncryptionContext": members{text: "a"}}),
		ofKMS("GenerateDataKeyPair", members{"KeyId": i.KeyID, "KeyPairSpec": "RSA_4096", "EncryptionContext": members{"a": text}}),
		ofKMS("CreateKey", members{"KeySpec": "RSA_4096", "Policy": policy}),
		ofKMS("PutKeyPolicy", members{"KeyId": i.KeyID, "Policy": policy}),
		ofKMS("CreateGrant", members{
			"KeyId": i.KeyID, "GranteePrincipal": "a", "Operations": []string{"Decrypt"}, "Constraints": members{"EncryptionContextEquals": pairs},
		}),
		ofKMS("DescribeKey", members{"KeyId": text}),
		ofKMS("TagResource", members{"KeyId": i.KeyID, "Tags": []members{{"TagKey": "a", "TagValue": text}}}),
		inJSON("cloudhsm", "BaldrApiService.PutResourcePolicy", members{"ResourceArn": text, "Policy": policy}),
		inJSON("cloudtrail", "CloudTrail_20131101.LookupEvents", members{"NextToken": text}),
		inJSON("keyward", checkPolicy, members{"PolicyType": "KEY_POLICY", "KeyId": i.KeyID, "PolicyDocument": policy}),
		inJSON("keyward", "Keyward.RehearseIamCalls", members{
			"Calls":  slices.Repeat([]members{{"Operation": "CreateUser", "Input": `{"UserName":"a"}`}}, 200),
			"KeyIds": slices.Repeat([]string{strings.Repeat("a", 900)}, 1000),
		}),
		inForm("iam", "2010-05-08", "PutUserPolicy", "UserName=nobody&PolicyName=a&PolicyDocument="+url.QueryEscape(policy)),
		inForm("iam", "2010-05-08", "CreateRole", "RoleName=a&AssumeRolePolicyDocument="+url.QueryEscape(policy)),
		inForm("sts", "2011-06-15", "AssumeRole", "RoleArn=arn:aws:iam::111122223333:role/a&RoleSessionName=aa&Policy="+url.QueryEscape(policy)),
		inForm("sts", "2011-06-15", "GetCallerIdentity", "Padding="+text),
		inForm("ec2", "2016-11-15", "CreateSecurityGroup", "GroupName=a&GroupDescription="+text),
	}
}

// signed returns the text of a request.
func (i insider) signed(ctx context.Context, host string, c call) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+host, strings.NewReader(c.body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if c.target != "" {
		r.Header = http.Header{"Content-Type": {"application/x-amz-json-1.1"}, "X-Amz-Target": {c.target}}
	}
	sum := sha256.Sum256([]byte(c.body))
	if err := v4.NewSigner().SignHTTP(ctx, i.Credentials, r, hex.EncodeToString(sum[:]), c.service, i.Region, time.Now()); err != nil {
		return "", err
	}
	var text strings.Builder
	err = r.Write(&text)
	return text.String(), err
}

// wholeContext is the size of an encryption context that the event of a refused call does not cut, in bytes.
const wholeContext = 7000

// refusedCalls repeats calls of several sizes, each size on its own connections. Most connections repeat the call with the largest event.
func refusedCalls(a *assault) {
	for _, size := range []int{100, wholeContext, 30_000, 100_000, 900_000} {
		a.repeat(1, a.target.Insider.calls(size))
	}
	a.repeat(16, a.target.Insider.calls(wholeContext)[:1])
}

// repeat sends the insider's calls in turn on n connections. The next call follows an answer.
func (a *assault) repeat(n int, calls []call) {
	var requests []string
	for _, c := range calls {
		request, err := a.target.Insider.signed(a, a.target.API, c)
		if err != nil {
			a.succeed("signing: %v", err)
		}
		requests = append(requests, request)
	}
	a.connect(n, func(c net.Conn) {
		answers := bufio.NewReader(c)
		for at := 0; ; at = (at + 1) % len(calls) {
			if _, err := io.WriteString(c, requests[at]); err != nil {
				return
			}
			answer, err := http.ReadResponse(answers, nil)
			if err != nil {
				return
			}
			open := calls[at].target == checkPolicy || strings.HasPrefix(calls[at].body, getIdentity)
			if answer.StatusCode == http.StatusOK && !open {
				a.succeed("allowed: %s %.60s", calls[at].target, calls[at].body)
			}
			_ = answer.Body.Close() // reads the rest; the next write fails if the connection has ended
		}
	})
}

// TestInsider floods both kinds of servers with the calls of a user without permissions.
func TestInsider(t *testing.T) {
	o := keywardtest.Options{Binary: keywardtest.ReleasedBinary(t), Env: []string{containerHeap}}
	t.Run("up", func(t *testing.T) {
		o := o
		o.Args = []string{"--empty"}
		i := keywardtest.Start(t, o)
		withstandInsider(t, i, filepath.Join(i.Data, "trail"), "")
	})
	t.Run("node", func(t *testing.T) {
		o := o
		o.Trails = t.TempDir()
		node, trail := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, o)[0], filepath.Join(o.Trails, "0")
		withstandInsider(t, node, trail, fmt.Sprintf(`--database "$DATABASE" --seal-key "$SEAL_KEY" --trail '%s'`, trail))
	})
}

// withstandInsider runs the attack beside other clients, and verifies the files in the directory trail with these flags.
func withstandInsider(t *testing.T, i *keywardtest.Installation, trail, flags string) {
	made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	key, directory, name := made.KeyMetadata.KeyId, iam.NewFromConfig(i.Config()), aws.String("nobody")
	if _, err := directory.CreateUser(t.Context(), &iam.CreateUserInput{UserName: name}); err != nil {
		t.Fatal(err)
	}
	access, err := directory.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: name})
	if err != nil {
		t.Fatal(err)
	}
	v := &victim{Installation: i, target: target{API: strings.TrimPrefix(i.Endpoint, "http://"), Insider: insider{
		aws.Credentials{AccessKeyID: *access.AccessKey.AccessKeyId, SecretAccessKey: *access.AccessKey.SecretAccessKey}, i.Config().Region, *key,
	}}}
	users := newUsers(t)
	for _, client := range []*kms.Client{i.KMS(), kms.NewFromConfig(v.newcomer())} {
		users.work("encrypt and decrypt", 30*time.Millisecond, func(ctx context.Context) error { return roundTrip(ctx, client, key) })
	}
	users.work("create a key", 500*time.Millisecond, func(ctx context.Context) error {
		_, err := i.KMS().CreateKey(ctx, &kms.CreateKeyInput{})
		return err
	})

	began, attacker := time.Now(), begin(t, v, insiderAttack.name, time.Hour)
	defer attacker.stop()
	<-attacker.report.connected
	pause(t, insiderTime)
	v.awaitThrottling(t)
	attacker.stop()
	attacker.end()
	most := 25e6 + 250e3*time.Since(began).Seconds() // the limits of docs/operations/audit-log.md, and room for summaries
	var events, size, throttled int
	i.Await("a log file with the number of throttled calls", func() bool {
		i.Shell(t.TempDir(), "keyward admin trail deliver", "")
		events, size, throttled = recordsOf(t, trail, *name)
		return throttled > 0
	})
	report, peak := users.report(), keywardtest.ResidentMemory(t, i.PID()).Peak
	users.stop()
	report.check(t)
	if peak > mainMemory {
		t.Errorf("keyward took %d MiB", peak>>20)
	}
	if out := i.Shell(t.TempDir(), "keyward admin trail verify "+flags, ""); !strings.HasSuffix(out, ": valid\n") {
		t.Errorf("trail verify: %s", out)
	}
	t.Logf("%v; %d MiB of memory; the insider has %d events with %d MB, and %d throttled calls", report, peak>>20, events, size/1e6, throttled)
	if float64(size) > most {
		t.Errorf("the insider's events may have %.0f MB", most/1e6)
	}
	if logged := len(i.Log()); float64(logged) > most {
		t.Errorf("the log has %d MB, more than the events may have", logged/1e6)
	}
}

// awaitThrottling waits until a call of the insider is throttled.
func (v *victim) awaitThrottling(t *testing.T) {
	t.Helper()
	config := v.Config()
	config.Credentials = credentials.StaticCredentialsProvider{Value: v.Insider.Credentials}
	in := &kms.EncryptInput{KeyId: &v.Insider.KeyID, Plaintext: []byte("a"), EncryptionContext: map[string]string{"a": strings.Repeat("a", wholeContext)}}
	wait.Within(t, 2*time.Minute, "the insider to be throttled", func() bool {
		_, err := kms.NewFromConfig(config).Encrypt(t.Context(), in)
		return apitest.ErrorCode(t, err) == "ThrottlingException"
	})
}

// recordsOf returns the number and size of a user's records in the log files of a trail, and the number of its throttled calls.
func recordsOf(t *testing.T, trail, user string) (events, size, throttled int) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(trail, "AWSLogs/*/CloudTrail/*/*/*/*/*.json.gz")) // the pattern is valid
	for _, path := range files {
		packed, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text, err := gzip.NewReader(bytes.NewReader(packed))
		if err != nil {
			t.Fatal(err)
		}
		var log struct{ Records []json.RawMessage }
		if err := json.NewDecoder(text).Decode(&log); err != nil {
			t.Fatal(err)
		}
		for _, raw := range log.Records {
			var r struct {
				UserIdentity        struct{ UserName string }
				AdditionalEventData struct{ ThrottledCalls int }
			}
			if err := json.Unmarshal(raw, &r); err != nil {
				t.Fatal(err)
			}
			if r.UserIdentity.UserName == user {
				events, size, throttled = events+1, size+len(raw), throttled+r.AdditionalEventData.ThrottledCalls
			}
		}
	}
	return events, size, throttled
}
