//go:build long

package trail

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
)

// answers is an HTTP transport that records the request IDs of all responses.
type answers struct {
	mu  sync.Mutex
	ids []string
}

// RoundTrip implements http.RoundTripper.
func (a *answers) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		a.mu.Lock()
		a.ids = append(a.ids, response.Header.Get("x-amzn-RequestId"))
		a.mu.Unlock()
	}
	return response, err
}

// recordedKMS returns a KMS client whose request IDs are recorded in a.
func recordedKMS(i *keywardtest.Installation, a *answers) *kms.Client {
	config := i.Config()
	config.HTTPClient = &http.Client{Transport: a}
	return kms.NewFromConfig(config)
}

// TestEveryCallHasOneEvent kills the API process while clients make calls. Each answered call must have exactly one event, and
// each interrupted call at most one.
func TestEveryCallHasOneEvent(t *testing.T) {
	t.Parallel()
	const clients, rounds, enough = 4, 2, 60
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	a := &answers{}
	created, err := recordedKMS(i, a).CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	key := created.KeyMetadata.KeyId
	for range rounds {
		var calls atomic.Int64
		reached, once := make(chan struct{}), sync.Once{}
		var done sync.WaitGroup
		for range clients {
			client := recordedKMS(i, a)
			done.Go(func() {
				for n := 0; callSomething(t, client, key, n) == nil; n++ {
					if calls.Add(1) >= enough {
						once.Do(func() { close(reached) })
					}
				}
			})
		}
		<-reached
		i.KillUp()
		done.Wait()
		i.Up()
	}
	answered := map[string]int{}
	for _, id := range a.ids {
		answered[id] = 0
	}
	unanswered := 0
	for _, e := range apitest.LookUp(t, i, cloudtrail.LookupEventsInput{}) {
		id := apitest.RequestID(t, e)
		if _, ok := answered[id]; !ok {
			unanswered++
		}
		answered[id]++
	}
	for id, n := range answered {
		if n != 1 {
			t.Errorf("request %s has %d events", id, n)
		}
	}
	if unanswered > clients*rounds {
		t.Errorf("%d events of unanswered calls; at most %d calls were interrupted", unanswered, clients*rounds)
	}
	verifyFiles(t, i)
}

// callSomething makes one of four calls, chosen by n. Two of them are always rejected. It returns an error if the call has any
// other outcome.
func callSomething(t *testing.T, client *kms.Client, key *string, n int) error {
	var err error
	switch n % 4 {
	case 0:
		_, err = client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")})
	case 1:
		_, err = client.UpdateKeyDescription(t.Context(), &kms.UpdateKeyDescriptionInput{KeyId: key, Description: aws.String("d")})
	case 2:
		_, err = client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: aws.String("alias/missing")})
		return apitest.UnlessCode(err, "NotFoundException")
	default:
		_, err = client.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: []byte("no ciphertext of ours")})
		return apitest.UnlessCode(err, "InvalidCiphertextException")
	}
	return err
}

// verifyFiles delivers the trail and checks that `keyward admin trail verify` accepts it, and notices a changed byte in each
// file.
func verifyFiles(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	i.Shell(t.TempDir(), `keyward admin trail deliver`, "")
	if out := i.Shell(t.TempDir(), `keyward admin trail verify`, ""); !strings.HasSuffix(out, ": valid\n") {
		t.Errorf("running: %s", out)
	}
	validateWithAWS(t, i)
	i.Stop()
	if out := i.Shell(t.TempDir(), `keyward admin trail verify`, ""); !strings.HasSuffix(out, ": valid\n") {
		t.Errorf("stopped: %s", out)
	}
	files, err := filepath.Glob(filepath.Join(i.Data, "trail/AWSLogs/*/*/*/*/*/*/*"))
	if err != nil || len(files) < 3 {
		t.Fatal(files, err)
	}
	for _, path := range files {
		intact, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		changed := append([]byte(nil), intact...)
		changed[len(changed)/2] ^= 4
		if err := os.WriteFile(path, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		verify := exec.Command(i.Binary, "admin", "trail", "verify", "--data", i.Data)
		out, err := verify.Output()
		if verify.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), strings.TrimSuffix(filepath.Base(path), ".sig")) {
			t.Errorf("a changed byte of %s: %v\n%s", path, err, out)
		}
		if err := os.WriteFile(path, intact, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// validateWithAWS uploads the files and lets AWS's own tool verify them. A later upload copies only what is new.
func validateWithAWS(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	server := httptest.NewServer(&objectStore{objects: map[string]storedObject{}})
	defer server.Close()
	out := i.Shell(t.TempDir(), `export AWS_ENDPOINT_URL_S3=`+server.URL+`
		keyward admin trail upload
		keyward admin trail deliver
		keyward admin trail upload
		keyward admin trail upload
		aws cloudtrail validate-logs --trail-arn arn:aws:cloudtrail:us-east-1:111122223333:trail/keyward --start-time 2026-01-01T00:00:00Z`, "")
	if !strings.Contains(out, "2/2 digest files valid") || !strings.Contains(out, "log files valid") || !strings.Contains(out, "\n0 files uploaded") {
		t.Errorf("%s", out)
	}
}

// objectStore is as much of an S3 server as `aws cloudtrail validate-logs` uses.
type objectStore struct {
	mu      sync.Mutex
	objects map[string]storedObject // by "/BUCKET/KEY"
}

type storedObject struct {
	body     []byte
	metadata http.Header
}

// ServeHTTP implements http.Handler.
func (s *objectStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	object, found := s.objects[r.URL.Path]
	query := r.URL.Query()
	switch {
	case r.Method == http.MethodPut:
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		object = storedObject{body, http.Header{}}
		for name, values := range r.Header {
			if strings.HasPrefix(name, "X-Amz-Meta-") {
				object.metadata[strings.ToLower(name)] = values // as S3 returns it; clients compare the case
			}
		}
		s.objects[r.URL.Path] = object
	case found:
		maps.Copy(w.Header(), object.metadata)
		_, _ = w.Write(object.body) // the client notices
	case query.Has("location"):
		_, _ = io.WriteString(w, `<LocationConstraint xmlns="http://s3.amazonaws.com/doc/2006-03-01/"/>`)
	case query.Has("prefix"):
		_, _ = io.WriteString(w, `<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><IsTruncated>false</IsTruncated>`)
		for _, path := range slices.Sorted(maps.Keys(s.objects)) {
			if key, in := strings.CutPrefix(path, r.URL.Path+"/"); in && strings.HasPrefix(key, query.Get("prefix")) && key > query.Get("marker") {
				_, _ = io.WriteString(w, "<Contents><Key>"+key+"</Key></Contents>")
			}
		}
		_, _ = io.WriteString(w, `</ListBucketResult>`)
	default:
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, `<Error><Code>NoSuchKey</Code></Error>`)
	}
}

// TestLookupEventsWithTheCLI looks events up by each attribute, with the AWS CLI.
func TestLookupEventsWithTheCLI(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	out := i.Shell(t.TempDir(), `
key=$(aws kms create-key --query KeyMetadata.KeyId --output text)
aws kms encrypt --key-id $key --plaintext eA== >/dev/null
look() {
	aws cloudtrail lookup-events --lookup-attributes AttributeKey=$1,AttributeValue=$2 --query 'Events[].EventName' --output text | tr '\t\n' '  '
	echo
}
id=$(aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=CreateKey --query 'Events[0].EventId' --output text)
look EventId $id
look EventName Encrypt
look ReadOnly false
look ResourceType AWS::KMS::Key
look ResourceName arn:aws:kms:$AWS_REGION:111122223333:key/$key
look EventSource kms.amazonaws.com
look AccessKeyId AKIAIOSFODNN7EXAMPLE
look Username admin | tr ' ' '\n' | sort -u | tr '\n' ' '
`, "")
	want := "CreateKey \nEncrypt \nCreateKey \nEncrypt CreateKey \nEncrypt CreateKey \nEncrypt CreateKey \n\n CreateKey Encrypt LookupEvents "
	if normal(out) != normal(want) {
		t.Errorf("got\n%s\nwant\n%s", out, want)
	}
}

// normal replaces each run of white space with one space.
func normal(s string) string { return strings.Join(strings.Fields(s), " ") }
