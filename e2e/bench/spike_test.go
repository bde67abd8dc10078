//go:build long

package bench

import (
	"cmp"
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
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

var (
	spikeTime    = flag.Duration("spike", time.Minute, "the duration of the spike in BenchmarkSpike")
	applications = flag.Int("applications", 100, "the number of connection pools in BenchmarkSpike")
	busyRoles    = flag.Int("roles", 1, "the number of roles that cause the spike in BenchmarkSpike")
	showDoctor   = flag.Bool("show-doctor", false, "print the doctor's report in BenchmarkSpike")
)

// recoveredLatency is the time within which 99 percent of a second's calls succeed after recovery.
const recoveredLatency = 500 * time.Millisecond

// BenchmarkSpike calls Decrypt over HTTPS at half the capacity, then at twice the capacity, then at
// half again. Meanwhile another role calls ten times a second through the real SDK, /readyz is
// probed on new connections, and the doctor runs once. The server and its HSMs have one CPU. The
// clients and PostgreSQL share another.
func BenchmarkSpike(b *testing.B) {
	if runtime.NumCPU() < 2 {
		b.Skip("needs two CPUs")
	}
	programs := append([]string{keywardtest.Binary(b)}, filepath.SplitList(os.Getenv(baselineVariable))...)

	runOn(b, "1")
	defer runOn(b, fmt.Sprint("0-", runtime.NumCPU()-1))
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // waiting calls have many stacks to scan

	for _, kind := range []string{"up", "node", "key-store"} {
		for n, program := range programs {
			name := "current"
			if n > 0 {
				name = filepath.Base(program)
			}

			b.Run(kind+"/"+name, func(b *testing.B) {
				defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

				s := prepareSpike(b, kind, program)
				s.run(b)
				s.report(b)
			})
		}
	}
}

// spike is one run of BenchmarkSpike.
type spike struct {
	server   *keywardtest.Installation
	program  string
	balancer *keywardtest.Balancer // only checks health
	pair     string                // the path of the TLS certificate and key
	tls      *tls.Config
	capacity float64 // calls per second, including the indexing of their events
	apps     []*application
	light    func() error

	start, end                     time.Time // of the overload
	heavyCalls, lightCalls, probes samples
	doctor                         string
	clientCPU                      time.Duration // near the spike's duration, the load generator was the bottleneck
}

func prepareSpike(b *testing.B, kind, program string) *spike {
	dir := b.TempDir()
	s := &spike{program: program, tls: writePair(dir), pair: filepath.Join(dir, pairFile)}
	s.server = startOnOneCPU(b, kind, program, s.pair)
	s.server.HTTPClient = &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls}}
	t := newTarget(b, s.server, kind == "key-store")
	address := strings.TrimPrefix(t.Endpoint, "https://")

	encrypted := must.Get(t.KMS().Encrypt(b.Context(), &kms.EncryptInput{KeyId: &t.key, Plaintext: plaintext}))
	input := map[string]any{"CiphertextBlob": encrypted.CiphertextBlob}
	var requests [][]byte
	for n := range *busyRoles {
		batch := must.Get(decryptingRole(b, t.Config(), fmt.Sprint("batch-", n)).Retrieve(b.Context()))
		requests = append(requests, onWire(signedCall(b, address, "Decrypt", input, batch)))
	}
	for n := range *applications {
		s.apps = append(s.apps, newApplication(address, s.tls, requests[n%len(requests)]))
	}

	checkout := kms.New(kms.Options{
		Region:       t.Config().Region,
		BaseEndpoint: &t.Endpoint,
		Credentials:  decryptingRole(b, t.Config(), "checkout"),
		HTTPClient:   &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls, MaxIdleConnsPerHost: 10}},
	})
	s.light = func() error {
		ctx, cancel := context.WithTimeout(b.Context(), attemptTimeout)
		defer cancel()

		_, err := checkout.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: encrypted.CiphertextBlob})
		return err
	}

	load := must.Get(Dial(b.Context(), &tls.Dialer{Config: s.tls}, address, requests, *connections))
	defer load.Close()

	for range 3 { // a cold or disturbed measurement would flatter the result
		began := time.Now()
		result := must.Get(load.Run(2 * time.Second))
		t.newestEvent(b)
		s.capacity = max(s.capacity, float64(result.Calls)/time.Since(began).Seconds())
	}

	s.balancer = documentedBalancer(b, s.pair, s.server)
	return s
}

// documentedBalancer starts HAProxy with the manual's configuration, including its health checks.
func documentedBalancer(b *testing.B, pair string, nodes ...*keywardtest.Installation) *keywardtest.Balancer {
	config := strings.NewReplacer(
		"/etc/haproxy/keys.pem", pair,
		"verifyhost keys.example.com", "verify none",
		"ca-file /etc/haproxy/keyward-ca.crt", "",
	).Replace(keywardtest.Blocks(b, "../../docs/operations/tls.md", "balancer-http", "haproxy")[0].Text)

	balancer := keywardtest.NewBalancer(b)
	balancer.ExactChecks = true
	balancer.HAProxy(config, nodes...)
	nodes[0].Await("a health check", func() bool { return strings.Contains(balancer.Log(), "node1 succeeded") })
	return balancer
}

func startOnOneCPU(b *testing.B, kind, program, pair string) *keywardtest.Installation {
	options := keywardtest.Options{Binary: onFirstCPU(b, program), Args: []string{"--tls-cert", pair, "--tls-key", pair}}
	if kind == "up" {
		options.Args = append(options.Args, "--empty")
	}

	var server *keywardtest.Installation
	if kind == "node" {
		server = keywardtest.Nodes(b, postgrestest.Start(b, "fsync=on").Database(b, ""), 1, options)[0]
	} else {
		server = keywardtest.Start(b, options)
	}

	b.Cleanup(server.Kill) // a graceful shutdown would deliver all events to log files
	return server
}

// decryptingRole creates a role that may decrypt, and returns the credentials of a session.
func decryptingRole(b *testing.B, admin aws.Config, name string) aws.CredentialsProvider {
	ctx := b.Context()
	api := iam.NewFromConfig(admin)

	user := must.Get(api.CreateUser(ctx, &iam.CreateUserInput{UserName: &name})).User
	key := must.Get(api.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name})).AccessKey

	const document = `{"Version":"2012-10-17","Statement":{"Effect":"Allow",%s}}`
	trust := fmt.Sprintf(document, `"Action":"sts:AssumeRole","Principal":{"AWS":"`+*user.Arn+`"}`)
	policy := fmt.Sprintf(document, `"Action":"kms:Decrypt","Resource":"*"`)
	role := must.Get(api.CreateRole(ctx, &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: &trust})).Role
	must.Get(api.PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: &name, PolicyName: &name, PolicyDocument: &policy}))

	sessions := sts.NewFromConfig(admin, func(o *sts.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
	})
	return aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sessions, *role.Arn))
}

func (s *spike) run(b *testing.B) {
	began := time.Now()
	s.start = began.Add(*spikeTime / 12)
	s.end = s.start.Add(*spikeTime)
	stop := s.end.Add(*spikeTime / 4)
	heavy := func(n int) error { return s.apps[n%len(s.apps)].call() }

	var all sync.WaitGroup
	all.Go(func() { s.heavyCalls.generate(began, s.start, s.capacity/2, heavy) })
	all.Go(func() { s.heavyCalls.generate(s.start, s.end, s.capacity*2, heavy) })
	all.Go(func() { s.heavyCalls.generate(s.end, stop, s.capacity/2, heavy) })
	all.Go(func() { s.lightCalls.generate(began, stop, 10, func(int) error { return s.light() }) })
	all.Go(func() { s.probes.generate(began, stop, 4, func(int) error { return s.probe(b.Context()) }) })

	time.Sleep(time.Until(s.start))
	cpuBefore := keywardtest.CPUTime(b, os.Getpid())

	time.Sleep(*spikeTime / 2)
	s.runDoctor(b.Context())

	time.Sleep(time.Until(s.end))
	s.clientCPU = keywardtest.CPUTime(b, os.Getpid()) - cpuBefore
	all.Wait()

	for _, app := range s.apps {
		app.close()
	}
}

// probe requests /readyz on a new connection, as the kubelet and HAProxy do.
func (s *spike) probe(ctx context.Context) error {
	prober := http.Client{
		Timeout:   attemptTimeout,
		Transport: &http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true},
	}
	response, err := prober.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, s.server.Endpoint+"/readyz", nil)))
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return nil
}

func (s *spike) runDoctor(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, s.end)
	defer cancel()

	doctor := exec.CommandContext(ctx, s.program, "doctor")
	doctor.Env = append(s.server.Env(), "AWS_CA_BUNDLE="+s.pair)

	began := time.Now()
	output, err := doctor.CombinedOutput()
	s.doctor = fmt.Sprintf("%.1f s, names the busy role: %t, error: %v",
		time.Since(began).Seconds(), strings.Contains(string(output), "role/batch"), err)
	if *showDoctor {
		s.doctor += "\n" + string(output)
	}
}

func (s *spike) report(b *testing.B) {
	succeeded := 0
	for _, call := range s.heavyCalls.all {
		if done := call.due.Add(call.took); call.err == nil && done.After(s.start) && done.Before(s.end) {
			succeeded++
		}
	}
	rate := float64(succeeded) / spikeTime.Seconds()

	var attempts failedAttempts
	for _, app := range s.apps {
		attempts.throttled += app.attempts.throttled
		attempts.other += app.attempts.other
		attempts.example = cmp.Or(attempts.example, app.attempts.example)
	}

	fmt.Println(b.Name())
	fmt.Printf("  throughput    %.2f of the capacity (%.0f of %.0f calls/s)\n", rate/s.capacity, rate, s.capacity)
	fmt.Printf("  busy role     %s\n", s.heavyCalls.summary())
	fmt.Printf("  its attempts  %d throttled, %d other errors (%v)\n", attempts.throttled, attempts.other, attempts.example)
	fmt.Printf("  light role    %s\n", s.lightCalls.summary())
	fmt.Printf("  /readyz       %s\n", s.probes.summary())
	fmt.Printf("  HAProxy       %d failed checks, %d removals\n",
		strings.Count(s.balancer.Log(), "node1 failed"), strings.Count(s.balancer.Log(), "node1 is DOWN"))
	fmt.Printf("  doctor        %s\n", s.doctor)
	fmt.Printf("  peak memory   %d MiB\n", keywardtest.ResidentMemory(b, s.server.PID()).Peak>>20)
	fmt.Printf("  recovery      %d s (of %v observed)\n", s.recoverySeconds(), *spikeTime/4)
	fmt.Printf("  clients' CPU  %.0f%% busy\n", 100*s.clientCPU.Seconds()/spikeTime.Seconds())
	if _, logged, found := strings.Cut(s.server.Log(), "level=ERROR "); found {
		line, _, _ := strings.Cut(logged, "\n")
		fmt.Printf("  first error   %s\n", line)
	}
	b.ReportMetric(0, "ns/op") // the duration is fixed
}

// recoverySeconds returns the last second after the spike in which over 1% of calls were slow or failed.
func (s *spike) recoverySeconds() int {
	slow := map[int]float64{}
	last := 0

	for _, call := range s.heavyCalls.all {
		if call.due.Before(s.end) || (call.err == nil && call.took <= recoveredLatency) {
			continue
		}

		second := int(call.due.Sub(s.end)/time.Second) + 1
		slow[second]++
		if slow[second] > 0.01*s.capacity/2 {
			last = max(last, second)
		}
	}
	return last
}

// samples collects the outcomes of calls.
type samples struct {
	mu  sync.Mutex
	all []sample
}

type sample struct {
	due  time.Time
	took time.Duration // since the call was due, so a slow load generator cannot hide latency
	err  error
}

// generate starts calls at a fixed rate, whether or not earlier ones have returned, and waits for them.
func (s *samples) generate(from, until time.Time, perSecond float64, call func(n int) error) {
	interval := time.Duration(float64(time.Second) / perSecond)

	var calls sync.WaitGroup
	for n := range int(until.Sub(from) / interval) {
		due := from.Add(time.Duration(n) * interval)
		time.Sleep(time.Until(due))

		calls.Go(func() {
			err := call(n)
			took := time.Since(due)

			s.mu.Lock()
			defer s.mu.Unlock()
			s.all = append(s.all, sample{due: due, took: took, err: err})
		})
	}
	calls.Wait()
}

// summary describes the failures, and the latency of the successful calls.
func (s *samples) summary() string {
	var seconds []float64
	var example error
	for _, call := range s.all {
		if call.err == nil {
			seconds = append(seconds, call.took.Seconds())
		}
		example = cmp.Or(example, call.err)
	}
	slices.Sort(seconds)

	n := len(seconds)
	text := fmt.Sprintf("%d of %d failed", len(s.all)-n, len(s.all))
	if n > 0 {
		text += fmt.Sprintf(", p50 %.2f s, p99 %.2f s, max %.2f s", seconds[n/2], seconds[n*99/100], seconds[n-1])
	}
	if example != nil {
		text += fmt.Sprintf(" (%.120v)", example)
	}
	return text
}
