//go:build long

package bench

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

var phaseTime = flag.Duration("phase", 30*time.Second, "the duration of each overload in BenchmarkFairness")

const (
	busyAccount  = "444455556666"
	quietAccount = "777788889999"
)

// BenchmarkFairness lets one account overload the server in turn with Decrypt from 50 roles, RSA-4096
// signatures and RSA-4096 key generation. Meanwhile a quiet account uses the real SDK without retries,
// and the doctor runs once. None of the quiet account's calls may fail, and their p99 must be under a
// second, apart from its own key generation. The server has one CPU. The clients and PostgreSQL share
// another.
func BenchmarkFairness(b *testing.B) {
	if runtime.NumCPU() < 2 {
		b.Skip("needs two CPUs")
	}
	programs := append([]string{keywardtest.Binary(b)}, filepath.SplitList(os.Getenv(baselineVariable))...)

	runOn(b, "1")
	defer runOn(b, fmt.Sprint("0-", runtime.NumCPU()-1))
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // waiting calls have many stacks to scan

	for _, kind := range []string{"up", "node"} {
		for n, program := range programs {
			name := "current"
			if n > 0 {
				name = filepath.Base(program)
			}

			b.Run(kind+"/"+name, func(b *testing.B) {
				defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

				t := prepareTenants(b, kind, program)
				decrypt, sign, generate := t.busyRequests(b)

				t.overload(b, "Decrypt from 50 roles", decrypt(), 20)
				t.overload(b, "RSA-4096 signatures", sign(), 5)
				t.overload(b, "RSA-4096 key generation", generate(), 2)
				b.ReportMetric(0, "ns/op") // the duration is fixed
			})
		}
	}
}

// tenants is a server with a busy and a quiet account.
type tenants struct {
	server           *keywardtest.Installation
	program, address string
	pair             string // the path of the TLS certificate and key
	tls              *tls.Config
	busy             aws.Config
	quiet            []quietCall
}

// quietCall is something that the quiet account does at a fixed rate.
type quietCall struct {
	name      string
	perSecond float64
	call      func() error
}

func prepareTenants(b *testing.B, kind, program string) *tenants {
	dir := b.TempDir()
	t := &tenants{program: program, tls: writePair(dir), pair: filepath.Join(dir, pairFile)}
	t.server = startOnOneCPU(b, kind, program, t.pair)
	t.server.HTTPClient = &http.Client{Transport: &http.Transport{TLSClientConfig: t.tls}}
	t.address = strings.TrimPrefix(t.server.Endpoint, "https://")

	t.busy = t.createAccount(b, busyAccount)
	t.quiet = quietCalls(b, t.createAccount(b, quietAccount))
	return t
}

// createAccount returns the configuration of a new account's administrator.
func (t *tenants) createAccount(b *testing.B, id string) aws.Config {
	config := t.server.Config()
	var made operator.CreateAccountOutput
	must.Do(b, operatorclient.New(config).Call(b.Context(), "CreateAccount", &operator.CreateAccountInput{AccountId: &id}, &made))

	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	config.HTTPClient = &http.Client{Transport: &http.Transport{
		TLSClientConfig:     t.tls,
		MaxIdleConnsPerHost: 10,
		// Go keeps connections that it has opened but never used, and keyward closes silent ones.
		// Without retries, a call would fail if it took one just then.
		IdleConnTimeout: 3 * time.Second,
	}}
	return config
}

func signingKey(spec types.KeySpec) *kms.CreateKeyInput {
	return &kms.CreateKeyInput{KeySpec: spec, KeyUsage: types.KeyUsageTypeSignVerify}
}

// encryptWithNewKey returns a new symmetric key and a ciphertext.
func encryptWithNewKey(b *testing.B, api *kms.Client) (key *string, ciphertext []byte) {
	key = must.Get(api.CreateKey(b.Context(), nil)).KeyMetadata.KeyId
	return key, must.Get(api.Encrypt(b.Context(), &kms.EncryptInput{KeyId: key, Plaintext: plaintext})).CiphertextBlob
}

func quietCalls(b *testing.B, config aws.Config) []quietCall {
	ctx := b.Context()
	api := kms.NewFromConfig(config, func(o *kms.Options) { o.Retryer = aws.NopRetryer{} })
	_, ciphertext := encryptWithNewKey(b, api)
	signer := must.Get(api.CreateKey(ctx, signingKey(types.KeySpecRsa2048))).KeyMetadata.KeyId

	return []quietCall{
		{"Decrypt", 10, func() error {
			_, err := api.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: ciphertext})
			return err
		}},
		{"Sign, RSA-2048", 5, func() error {
			_, err := api.Sign(ctx, &kms.SignInput{KeyId: signer, Message: digest, SigningAlgorithm: "RSASSA_PSS_SHA_256"})
			return err
		}},
		{"CreateKey, symmetric", 1, func() error {
			_, err := api.CreateKey(ctx, nil)
			return err
		}},
		{"CreateKey, RSA-2048", 0.25, func() error {
			_, err := api.CreateKey(ctx, signingKey(types.KeySpecRsa2048))
			return err
		}},
	}
}

// busyRequests prepares the busy account, and returns functions that sign the requests of each phase.
// Signatures expire after five minutes.
func (t *tenants) busyRequests(b *testing.B) (decrypt, sign, generate func() [][]byte) {
	api := kms.NewFromConfig(t.busy)
	symmetric, ciphertext := encryptWithNewKey(b, api)
	signer := must.Get(api.CreateKey(b.Context(), signingKey(types.KeySpecRsa4096))).KeyMetadata.KeyId

	admin := []aws.Credentials{must.Get(t.busy.Credentials.Retrieve(b.Context()))}
	var roles []aws.Credentials
	for n := range 50 {
		roles = append(roles, must.Get(decryptingRole(b, t.busy, fmt.Sprint("batch-", n)).Retrieve(b.Context())))
	}

	decrypt = func() [][]byte {
		return signedCalls(b, t.address, "Decrypt", map[string]any{"CiphertextBlob": ciphertext}, roles)
	}
	sign = func() [][]byte {
		input := map[string]any{"KeyId": signer, "Message": digest, "SigningAlgorithm": "RSASSA_PSS_SHA_256"}
		return signedCalls(b, t.address, "Sign", input, admin)
	}
	generate = func() [][]byte {
		return slices.Concat(
			signedCalls(b, t.address, "CreateKey", map[string]any{"KeySpec": "RSA_4096", "KeyUsage": "SIGN_VERIFY"}, admin),
			signedCalls(b, t.address, "GenerateDataKeyPair", map[string]any{"KeyId": symmetric, "KeyPairSpec": "RSA_4096"}, admin),
		)
	}
	return decrypt, sign, generate
}

// overload runs one phase, and prints its figures. Each busy application has some threads that call
// without a pause. Starting calls at a fixed rate would overload this process, and delay the quiet
// account's calls before they are sent.
func (t *tenants) overload(b *testing.B, name string, signed [][]byte, threads int) {
	var apps []*application
	for n := range *applications {
		apps = append(apps, newApplication(t.address, t.tls, signed[n%len(signed)]))
	}

	start := time.Now()
	end := start.Add(*phaseTime)
	var busy samples
	quiet := make([]samples, len(t.quiet))

	var all sync.WaitGroup
	for _, app := range slices.Repeat(apps, threads) {
		all.Go(func() { busy.repeat(end, app.call) })
	}
	for n, q := range t.quiet {
		all.Go(func() { quiet[n].generate(start, end, q.perSecond, func(int) error { return q.call() }) })
	}

	time.Sleep(*phaseTime * 9 / 10) // requests count when they end, which can take 20 seconds
	doctor := t.runDoctor(b.Context())
	all.Wait()

	throttled := 0
	for _, app := range apps {
		app.close()
		throttled += app.attempts.throttled
	}

	fmt.Printf("%s: %s, %d threads\n", b.Name(), name, threads*len(apps))
	fmt.Printf("  %-28s %s; %d attempts throttled\n", "busy account", busy.summary(), throttled)
	for n, q := range t.quiet {
		fmt.Printf("  %-28s %s\n", "quiet: "+q.name, quiet[n].summary())
		for _, call := range quiet[n].all {
			if call.err != nil {
				fmt.Printf("    first failure, after %.2f s: %v\n", call.took.Seconds(), call.err)
				break
			}
		}
	}
	fmt.Printf("  %-28s %s\n", "doctor", doctor)
}

// repeat makes one call after another.
func (s *samples) repeat(until time.Time, call func() error) {
	for began := time.Now(); began.Before(until); began = time.Now() {
		err := call()
		took := time.Since(began)

		s.mu.Lock()
		s.all = append(s.all, sample{due: began, took: took, err: err})
		s.mu.Unlock()
	}
}

func (t *tenants) runDoctor(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	doctor := exec.CommandContext(ctx, t.program, "doctor", "--json")
	doctor.Env = append(t.server.Env(), "AWS_CA_BUNDLE="+t.pair)

	began := time.Now()
	output, err := doctor.Output()
	named := strings.Contains(string(output), `"busiestAccount": "`+busyAccount+`"`)
	return fmt.Sprintf("%.1f s, names the busy account: %t, error: %v", time.Since(began).Seconds(), named, err)
}
