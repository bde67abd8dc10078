//go:build long

package company

import (
	"crypto/sha256"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
	"keyward/internal/keywardtest/typist"
	"keyward/internal/storage/postgrestest"
)

const (
	hostName = "kms.example.com"
	// The balancer connects from keywardtest.BalancerIP, and the CA from 127.0.0.1.
	adaIP           = "127.0.0.3"
	administratorIP = "127.0.0.4"
)

// TestCompany follows docs/high-availability/example-deployment.md from an empty database to the refused sign-in.
func TestCompany(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	for _, tool := range []string{"jq", "chromium-headless-shell"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", tool)
		}
	}
	balancer := keywardtest.NewBalancer(t)
	ca := acmetest.Start(t, acmetest.Options{Checked: balancer.Address})
	provider := providertest.Start(t)
	provider.SetPerson("ada", "key-users", "staff")
	page := filepath.Join(t.TempDir(), "example-deployment.md")
	write(t, page, strings.NewReplacer(
		"postgres://keyward@db.example.com/keyward", postgrestest.Database(t, ""),
		"https://ca.example.com/acme/acme/directory", ca.Directory,
		"https://login.example.com/realms/staff", provider.Issuer,
		"--client-id keyward", "--client-id "+providertest.BasicClientID,
		"10.0.0.5", keywardtest.BalancerIP,
		"10.0.7.23", adaIP,
	).Replace(read("../../docs/high-availability/example-deployment.md")))
	block := func(name, language string) string {
		return strings.TrimSpace(keywardtest.Blocks(t, page, name, language)[0].Text)
	}
	i := &keywardtest.Installation{T: t, Binary: keywardtest.Binary(t)} // the page starts the processes

	addresses := []string{acmetest.FreeAddress(t), acmetest.FreeAddress(t)}
	config := keywardtest.Blocks(t, "../../docs/operations/tls.md", "balancer-tcp", "haproxy")[0].Text
	balancer.HAProxy(regexp.MustCompile(`ca-file \S+`).ReplaceAllString(config, "verify none"),
		&keywardtest.Installation{Endpoint: "https://" + addresses[0]}, &keywardtest.Installation{Endpoint: "https://" + addresses[1]})

	administrator := typist.NewReader(t, nil)
	administrator.Excerpts = true
	administrator.Prepare = "set +m" // the reader of events ends with the terminal
	administrator.Env = append(administrator.Env, newRoute(t, administratorIP, balancer).env()...)
	administrator.Env = append(administrator.Env, "HOME="+administrator.Dir, "AWS_PAGER=")
	write(t, filepath.Join(administrator.Dir, "root_ca.crt"), read(ca.RootFile))
	write(t, filepath.Join(administrator.Dir, "client-secret"), providertest.ClientSecret+"\n")
	administrator.Follow(t, page, "seal")
	var logs []string
	for _, address := range addresses {
		machine := strings.NewReplacer("0.0.0.0:4766", address, "--outage-dir ", "--outage-dir "+t.TempDir()+"/")
		logs = append(logs, startNode(t, administrator, machine.Replace(block("node", "sh"))))
	}
	for _, log := range logs {
		i.Await("a node's certificate", func() bool { return strings.Contains(read(log), block("node", "text")) })
	}
	administrator.Follow(t, page, "administrator")

	ada, route := newLaptop(t, i), newRoute(t, adaIP, balancer)
	write(t, filepath.Join(ada.home, "root_ca.crt"), read(ca.RootFile))
	publicKey := sha256.Sum256(must.Get(ca.Served(balancer.Address, hostName)).RawSubjectPublicKeyInfo)
	ada.env = append(append(ada.env, route.env()...), "TRUSTED_KEY="+base64.StdEncoding.EncodeToString(publicKey[:]))
	console := "node '" + must.Get(filepath.Abs("../console/colleague.js")) + "' https://" + hostName + "/console/ ada"
	ada.run(console).succeeds("The request succeeded")
	ada.useAWSLogin(manual(t, "profile", "ini"))
	browser := newBrowser(t, "ada", provider.Issuer, provider.SignIn, ca.RootFile, route)
	ada.signIn(block("colleague", "sh"), browser.confirm).succeeds("assumed-role/"+hostName+"/KeyUser/ada@example.com", "CiphertextBlob")

	events := filepath.Join(administrator.Dir, "events.json")
	i.Await("both events in the stream", func() bool {
		text := read(events)
		return strings.Count(text, `"eventName":"Encrypt"`) >= 2 && strings.HasSuffix(text, "\n")
	})
	t.Logf("the event was in the stream at most %v after the AWS CLI connected", time.Since(*route.lastConnected.Load()).Round(time.Millisecond))
	administrator.Follow(t, page, "events")

	provider.SetPerson("ada", "staff")
	ada.run(console).succeeds(block("refusal", "text"))
	ada.abandon("aws login --profile keyward", func(link string) { browser.open(link).shows(block("refusal", "text")) })
	const whoAmI = "aws sts get-caller-identity --profile keyward"
	ada.run(whoAmI).succeeds("assumed-role/KeyUser/ada@example.com")
	administrator.Follow(t, page, "revoke")
	i.Await("the end of her session", func() bool { return strings.Contains(ada.run(whoAmI).output, "InvalidClientTokenId") })
}

// startNode runs a node's command in the administrator's directory until the test ends. It returns the path of the log.
func startNode(t *testing.T, administrator *typist.Reader, command string) (log string) {
	log = filepath.Join(t.TempDir(), "node.log")
	write(t, log, "")
	logs.File(t, "a node", log)
	node := exec.CommandContext(t.Context(), "bash", "-c", "exec >>'"+log+"' 2>&1 "+command)
	node.Dir, node.Env = administrator.Dir, administrator.Env
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Wait() }) // fails for killed processes
	return log
}

// route stands for DNS and the network between a machine and the balancer. It is an HTTP proxy that tunnels only to hostName, from the
// machine's own address. So clients use the page's URL, and verify the certificate for its name.
type route struct {
	url           string
	lastConnected atomic.Pointer[time.Time]
}

func newRoute(t *testing.T, from string, balancer *keywardtest.Balancer) *route {
	r := &route{}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.Method != http.MethodConnect || request.Host != hostName+":443" {
			http.Error(w, "no route", http.StatusBadGateway)
			return
		}
		r.lastConnected.Store(new(time.Now()))
		server, err := dialer.Dial("tcp", balancer.Address)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer func() { _ = server.Close() }()
		client, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		// Clients report the errors of a tunnel.
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(client, server); _ = client.Close() }()
		_, _ = io.Copy(server, buffered)
	}))
	t.Cleanup(proxy.Close)
	r.url = proxy.URL
	return r
}

// env returns the variables that make programs use the route. They reach the provider and the CA directly.
func (r *route) env() []string {
	return []string{"HTTPS_PROXY=" + r.url, "https_proxy=" + r.url, "NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1"}
}

func read(path string) string { return string(must.Get(os.ReadFile(path))) }

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
