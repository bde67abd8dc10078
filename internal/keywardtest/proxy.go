package keywardtest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/xks"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// The token of InitDevice, and the crypto user of InitCluster.
const (
	SoftHSM     = "/usr/lib/softhsm/libsofthsm2.so"
	ProxyToken  = "proxy"
	ProxyUser   = "xks"
	ProxySecret = "secret-of-the-proxy" // the PIN and the password
)

// Proxy is `keyward xks-proxy`. Address and certificate are known before it runs, so it can use a cluster of the installation that calls it:
//
//	p := keywardtest.NewProxy(t)
//	i := keywardtest.Start(t, keywardtest.Options{Args: p.Flags()})
//	p.InitCluster(i) // or p.InitDevice()
//	p.Command("create-key", "payroll")
//	p.Up()
//	i.KMS().CreateCustomKeyStore(ctx, p.KeyStore())
type Proxy struct {
	T       testing.TB
	Binary  string   // set by InitDevice and InitCluster if empty
	Dir     string   // the working directory of its commands
	Data    string   // its folder
	Host    string   // the endpoint's host name
	Address string   // stays the same after a restart
	CA      string   // the file with its certificate
	Env     []string // additional environment variables

	client  *http.Client
	process *exec.Cmd // nil while it does not run
}

// NewProxy makes a certificate and chooses an address. When the test ends, it kills the process.
func NewProxy(t testing.TB) *Proxy {
	t.Helper()
	dir := t.TempDir()
	p := &Proxy{
		T: t, Dir: dir, Data: filepath.Join(dir, "keyward-xks-proxy"), Host: "xks.test", CA: filepath.Join(dir, "tls.crt"),
		// Nothing else chooses this address, and the kernel gives only higher ports to others.
		Address: fmt.Sprintf("127.88.%d.%d:%d", mathrand.N(250), 1+mathrand.N(250), 20000+mathrand.N(10000)),
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.Do(p.T, err)
	template := &x509.Certificate{DNSNames: []string{p.Host, "*." + p.Host}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	template.Subject.CommonName = p.Host
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must.Do(p.T, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must.Do(p.T, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	p.write("tls.crt", certificate)
	p.write("tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	p.write("pin", []byte(ProxySecret))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	p.client = &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 64,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, p.Address)
		},
	}}
	logs.File(t, "keyward xks-proxy", filepath.Join(p.Dir, "log"))
	t.Cleanup(p.Kill)
	return p
}

func (p *Proxy) write(name string, data []byte) {
	p.T.Helper()
	must.Do(p.T, os.WriteFile(filepath.Join(p.Dir, name), data, 0o600))
}

// Flags returns the flags with which `keyward up` and `keyward serve` reach the proxy.
func (p *Proxy) Flags() []string {
	return []string{"--xks-route", p.Host + "=" + p.Address, "--xks-ca", p.CA}
}

// InitDevice creates the folder over a new token of SoftHSM2. It skips the test without that.
func (p *Proxy) InitDevice() {
	p.T.Helper()
	if _, err := exec.LookPath("softhsm2-util"); err != nil {
		p.T.Skip("SoftHSM2 is not installed: apt-get install softhsm2")
	}
	if p.Binary == "" {
		p.Binary = filepath.Join(p.T.TempDir(), "keyward")
		must.Do(p.T, os.Link(Binary(p.T), p.Binary))
		must.Do(p.T, compileOnce(ModuleRoot(p.T), "./cmd/keyward-device", p.Binary+"-device"))
	}
	must.Do(p.T, os.Mkdir(filepath.Join(p.Dir, "tokens"), 0o700))
	p.write("softhsm2.conf", []byte("directories.tokendir = "+filepath.Join(p.Dir, "tokens")+"\n"))
	p.Env = append(p.Env, "SOFTHSM2_CONF="+filepath.Join(p.Dir, "softhsm2.conf"))
	p.output("softhsm2-util", "--init-token", "--free", "--label", ProxyToken, "--pin", ProxySecret, "--so-pin", ProxySecret)
	p.Command("init", "--endpoint", "https://"+p.Host,
		"--device", "pkcs11:token="+ProxyToken+";object=health?module-path="+SoftHSM+"&pin-source="+filepath.Join(p.Dir, "pin"))
}

// PKCS11Tool runs pkcs11-tool on the token of InitDevice, after a login.
func (p *Proxy) PKCS11Tool(args ...string) string {
	p.T.Helper()
	return p.output("pkcs11-tool", append([]string{"--module", SoftHSM, "--token-label", ProxyToken, "--login", "--pin", ProxySecret}, args...)...)
}

// InitCluster creates the folder over a new crypto user in the cluster of the example key store.
func (p *Proxy) InitCluster(i *Installation) {
	p.T.Helper()
	if p.Binary == "" {
		p.Binary = i.Binary
	}
	stores, err := i.KMS().DescribeCustomKeyStores(p.T.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: aws.String("ExampleKeyStore")})
	must.Do(p.T, err)
	cluster := *stores.CustomKeyStores[0].CloudHsmClusterId
	i.Shell(p.Dir, `CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") keyward cloudhsm-cli user create `+
		"--cluster-id "+cluster+" --role crypto-user --username "+ProxyUser+" --password "+ProxySecret, "")
	p.Env = append(p.Env, "KEYWARD_DATA="+i.Data)
	p.Command("init", "--endpoint", "https://"+p.Host, "--cluster-id", cluster, "--user", ProxyUser, "--password-file", "pin")
}

func (p *Proxy) command(program string, args ...string) *exec.Cmd {
	c := exec.Command(program, args...)
	c.Dir, c.Env = p.Dir, append(os.Environ(), p.Env...)
	return c
}

func (p *Proxy) output(program string, args ...string) string {
	p.T.Helper()
	var stderr strings.Builder
	c := p.command(program, args...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		p.T.Fatalf("%s %q: %v\n%s%s", program, args, err, out, &stderr)
	}
	return string(out)
}

// Command runs a command of `keyward xks-proxy`, and returns its standard output. It fails the test if the command fails.
func (p *Proxy) Command(args ...string) string {
	p.T.Helper()
	return p.output(p.Binary, append([]string{"xks-proxy"}, args...)...)
}

// Try is Command for commands that may fail. The output includes standard error.
func (p *Proxy) Try(args ...string) (output string, err error) {
	out, err := p.command(p.Binary, append([]string{"xks-proxy"}, args...)...).CombinedOutput()
	return string(out), err
}

// Up runs the proxy with further flags, and waits until it is ready. Without a --timeout among them, the HSMs have time for a busy machine.
func (p *Proxy) Up(flags ...string) {
	p.T.Helper()
	log, err := os.OpenFile(filepath.Join(p.Dir, "log"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must.Do(p.T, err)
	defer func() { must.Do(p.T, log.Close()) }()
	process := p.command(p.Binary, append([]string{
		"xks-proxy", "run", "--listen", p.Address, "--tls-cert", "tls.crt", "--tls-key", "tls.key", "--timeout", "20s",
	}, flags...)...)
	process.Stderr, process.SysProcAttr = log, &syscall.SysProcAttr{Setpgid: true}
	stdout, err := process.StdoutPipe()
	must.Do(p.T, err)
	must.Do(p.T, process.Start())
	p.process = process
	kill := time.AfterFunc(startTime, func() { _ = process.Process.Kill() })
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	if !kill.Stop() {
		wait.Timeout(p.T, "waited %v for the proxy to start", startTime)
	}
	if !strings.HasPrefix(line, "keyward xks-proxy is ready") {
		p.T.Fatal("the proxy did not start")
	}
}

// PID returns the ID of the running process.
func (p *Proxy) PID() int { return p.process.Process.Pid }

// Stop sends SIGTERM, and fails the test unless the process exits with status 0.
func (p *Proxy) Stop() {
	p.T.Helper()
	process := p.process
	must.Do(p.T, process.Process.Signal(syscall.SIGTERM))
	kill := time.AfterFunc(time.Minute, func() { _ = process.Process.Kill() })
	p.process = nil
	p.client.CloseIdleConnections()
	err := process.Wait()
	if !kill.Stop() {
		wait.Timeout(p.T, "waited a minute for the proxy to end after SIGTERM")
	}
	must.Do(p.T, err)
}

// Kill kills the process, if it runs.
func (p *Proxy) Kill() {
	if p.process != nil {
		_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // it may have ended
		_ = p.process.Wait()                        // reports the signal
		p.process = nil
		p.client.CloseIdleConnections()
	}
}

// Log returns the standard error of all runs.
func (p *Proxy) Log() string {
	log, _ := os.ReadFile(filepath.Join(p.Dir, "log")) // missing before the first run
	return string(log)
}

// Audit returns all audit lines.
func (p *Proxy) Audit() (lines string) {
	p.T.Helper()
	files, err := filepath.Glob(filepath.Join(p.Data, "audit", "*.jsonl"))
	must.Do(p.T, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must.Do(p.T, err)
		lines += string(text)
	}
	return lines
}

// KeyStore returns the input that creates the key store, with the newest credential.
func (p *Proxy) KeyStore() *kms.CreateCustomKeyStoreInput {
	p.T.Helper()
	text, err := os.ReadFile(filepath.Join(p.Data, "key-store.json"))
	must.Do(p.T, err)
	input := new(kms.CreateCustomKeyStoreInput)
	must.Do(p.T, json.Unmarshal(text, input))
	return input
}

// Client returns a client that trusts the proxy's certificate, and connects to the proxy whatever the URL's host.
func (p *Proxy) Client() *http.Client { return p.client }

// Call calls the proxy as a KMS with that key store would, signed by the AWS SDK. A refusal is an *xks.Error. Any goroutine may call it.
func (p *Proxy) Call(store *kms.CreateCustomKeyStoreInput, call xks.Call, keyID string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(p.T.Context(), http.MethodPost,
		*store.XksProxyUriEndpoint+*store.XksProxyUriPath+call.Path(keyID), bytes.NewReader(body))
	if err != nil {
		return err
	}
	credential, hash := store.XksProxyAuthenticationCredential, sha256.Sum256(body)
	err = v4.NewSigner().SignHTTP(request.Context(), aws.Credentials{AccessKeyID: *credential.AccessKeyId, SecretAccessKey: *credential.RawSecretAccessKey},
		request, hex.EncodeToString(hash[:]), xks.SigningName, "us-east-1", time.Now())
	if err != nil {
		return err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // only read
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode == http.StatusOK {
		return json.Unmarshal(answer, out)
	}
	refusal := new(xks.Error)
	if json.Unmarshal(answer, refusal) != nil || refusal.Name.Status() != response.StatusCode {
		return fmt.Errorf("%s: %s", response.Status, answer)
	}
	return refusal
}
