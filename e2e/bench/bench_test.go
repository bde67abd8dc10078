//go:build long

package bench

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/e2e/bench/bare"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest"
)

// bareVariable, if set, makes the test binary run the bare server. Like keyward, it needs a process of its own.
const bareVariable = "KEYWARD_BENCH_BARE"

func TestMain(m *testing.M) {
	if credentials := os.Getenv(bareVariable); credentials != "" {
		serveBare(credentials)
		return
	}
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// serveBare prints its address and serves until it is killed.
func serveBare(credentials string) {
	id, secretKey, _ := strings.Cut(credentials, ":")
	handler, err := bare.New(id, secret.FromString(secretKey), time.Now)
	if err != nil {
		panic(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	fmt.Println(l.Addr())
	panic(http.Serve(l, handler))
}

func startBare(b *testing.B, credentials aws.Credentials) (address string) {
	b.Helper()
	server := exec.Command(os.Args[0])
	server.Env = append(os.Environ(), bareVariable+"="+credentials.AccessKeyID+":"+credentials.SecretAccessKey)
	server.Stderr = os.Stderr
	out, err := server.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := server.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = server.Process.Kill() // it has no other way to end
		_ = server.Wait()
	})
	if _, err := fmt.Fscanln(out, &address); err != nil {
		b.Fatal(err)
	}
	return address
}

// budgets are the targets of docs/performance.md, as ratios of keyward's throughput to the bare server's.
var budgets = []struct {
	name        string
	args        []string
	connections int
	callers     int // users who call in turn
	store       bool
	ruled       bool // the key has a long key policy and grants
	target      float64
}{
	{"default-store/audit=durable", nil, 64, 1, false, false, 0.60},
	{"default-store/audit=durable/16-connections", nil, 16, 1, false, false, 0.45},
	{"default-store/audit=durable/1000-callers", nil, 64, 1000, false, false, 0.60},
	{"default-store/audit=relaxed", []string{"--audit", "relaxed"}, 64, 1, false, false, 0.75},
	{"default-store/20-statements-10-grants/audit=durable", nil, 64, 1, false, true, 0.60},
	{"default-store/20-statements-10-grants/audit=relaxed", []string{"--audit", "relaxed"}, 64, 1, false, true, 0.75},
	{"two-HSM-store/audit=durable", nil, 64, 1, true, false, 0.35},
}

// slice is the duration of one measurement. Measurements of the two servers alternate, so that other load on the machine
// affects both.
const slice = time.Second

// BenchmarkEncrypt replays one signed Encrypt of 64 bytes, over plain HTTP. An iteration is one slice of each server.
func BenchmarkEncrypt(b *testing.B) {
	for _, budget := range budgets {
		b.Run(budget.name, func(b *testing.B) {
			ours := startTarget(b, keywardtest.Options{Args: budget.args}, budget.store)
			if budget.callers > 1 {
				ours.addCallers(b, budget.callers)
			}
			if budget.ruled {
				rule(b, ours.Installation, ours.key)
			}
			yardstick := startBare(b, ours.callers[0])
			bare := func() Result {
				return measure(b, yardstick, signed(b, yardstick, ours.key, ours.callers[0]), budget.connections)
			}
			bare() // both once, to warm up
			ours.measure(b, budget.connections)
			var all, bares []Result
			began := ours.cpuTime(b)
			for b.Loop() {
				bares = append(bares, bare())
				all = append(all, ours.measure(b, budget.connections))
			}
			used := ours.cpuTime(b) - began
			rate, bareRate := mean(all), mean(bares)
			b.ReportMetric(0, "ns/op") // the duration of an iteration is fixed
			b.ReportMetric(rate, "req/s")
			b.ReportMetric(bareRate, "bare-req/s")
			b.ReportMetric(float64(used.Microseconds())/(rate*slice.Seconds()*float64(len(all))), "cpu-µs/req")
			b.ReportMetric(medianMillis(all, func(r Result) time.Duration { return r.P50 }), "ms-p50")
			b.ReportMetric(medianMillis(all, func(r Result) time.Duration { return r.P99 }), "ms-p99")
			b.ReportMetric(rate/bareRate, "ratio")
			b.ReportMetric(budget.target, "budget")
			b.ReportMetric(rate/bareRate/budget.target, "of-budget") // below 1: too slow
		})
	}
}

func mean(all []Result) (perSecond float64) {
	for _, r := range all {
		perSecond += r.PerSecond / float64(len(all))
	}
	return perSecond
}

// medianMillis returns the median of a duration of the results, in milliseconds.
func medianMillis(all []Result, of func(Result) time.Duration) float64 {
	sorted := make([]float64, 0, len(all))
	for _, r := range all {
		sorted = append(sorted, float64(of(r).Microseconds())/1000)
	}
	return median(sorted)
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

// target is an installation with a key to encrypt with.
type target struct {
	*keywardtest.Installation
	key     string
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
	return &target{i, createKey(b, i, inStore), []aws.Credentials{credentials}, processes(i)}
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
	return measure(b, address, signed(b, address, t.key, t.callers...), connections)
}

// cpuTime returns the CPU time that the processes have used. Unlike throughput, it hardly depends on other load on the machine.
func (t *target) cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var all time.Duration
	for _, pid := range t.pids {
		all += keywardtest.CPUTime(b, pid)
	}
	return all
}

func measure(b *testing.B, address string, requests [][]byte, connections int) Result {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), slice)
	defer cancel()
	result, err := Load(ctx, address, requests, connections)
	if err != nil {
		b.Fatal(err)
	}
	return result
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
func signed(b *testing.B, address, key string, callers ...aws.Credentials) (requests [][]byte) {
	b.Helper()
	body, err := json.Marshal(map[string]string{
		"KeyId": key, "Plaintext": base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("keyward!"), 8)),
	})
	if err != nil {
		b.Fatal(err)
	}
	hash := sha256.Sum256(body)
	signer := v4.NewSigner()
	for _, credentials := range callers {
		r, err := http.NewRequest(http.MethodPost, "http://"+address+"/", bytes.NewReader(body))
		if err != nil {
			b.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-amz-json-1.1")
		r.Header.Set("X-Amz-Target", "TrentService.Encrypt")
		if err := signer.SignHTTP(b.Context(), credentials, r, hex.EncodeToString(hash[:]), "kms", "us-east-1", time.Now()); err != nil {
			b.Fatal(err)
		}
		var wire bytes.Buffer
		if err := r.Write(&wire); err != nil {
			b.Fatal(err)
		}
		requests = append(requests, wire.Bytes())
	}
	return requests
}
