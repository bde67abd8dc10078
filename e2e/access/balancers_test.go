//go:build long

package access

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/storage/postgrestest"
)

// The addresses of clients. Only the office may encrypt.
const (
	officeIP   = "127.0.0.7"
	outsiderIP = "127.0.0.9"
)

const officePolicy = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Principal": {"AWS": "111122223333"}, "Action": "kms:*", "Resource": "*"},
	{"Effect": "Deny", "Principal": "*", "Action": "kms:Encrypt", "Resource": "*", "Condition": {"NotIpAddress": {"aws:SourceIp": "` + officeIP + `"}}},
	{"Effect": "Deny", "Principal": "*", "Action": "kms:Encrypt", "Resource": "*", "Condition": {"Bool": {"aws:SecureTransport": "false"}}}]}`

// TestBalancers runs HAProxy and nginx with the configurations and flags of docs/operations/tls.md.
func TestBalancers(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	for _, c := range []struct {
		marker, program    string
		nodeTLS, passesTLS bool
		serve              bool // instead of up
	}{
		{"balancer-tcp", "haproxy", true, true, false},
		{"balancer-tcp", "haproxy", true, true, true},
		{"balancer-http", "haproxy", true, false, true},
		{"reverse-proxy", "nginx", false, false, false},
	} {
		t.Run(fmt.Sprint(c.marker, " ", c.program, " serve=", c.serve), func(t *testing.T) {
			block := func(language string) string {
				return keywardtest.Blocks(t, "../../docs/operations/tls.md", c.marker, language)[0].Text
			}
			s := newBalancedSite(t, block("text"), c.nodeTLS, c.serve)
			balancer, config := keywardtest.NewBalancer(t), certificateFile.ReplaceAllString(block(c.program), s.pem)
			if c.program == "nginx" {
				balancer.Nginx(config, s.Installation)
			} else {
				balancer.HAProxy(config, s.Installation)
				s.Await("a health check", func() bool { return strings.Contains(balancer.Log(), "Layer7 check passed") })
			}
			balanced := "https://" + balancer.Address
			forged := []string{"X-Forwarded-For", officeIP, "X-Forwarded-Proto", "https"}
			for _, large := range []bool{false, true} {
				s.large = large
				s.encrypt(balanced, officeIP, true, c.passesTLS)
				s.encrypt(balanced, outsiderIP, false, c.passesTLS)
				s.encrypt(balanced, outsiderIP, false, c.passesTLS, forged...)
				s.encrypt(balanced, officeIP, true, c.passesTLS, "X-Forwarded-For", "unknown", "X-Forwarded-Proto", "http")
				s.encrypt(s.Endpoint, outsiderIP, false, c.nodeTLS, forged...)
				s.encrypt(s.Endpoint, officeIP, c.nodeTLS, c.nodeTLS, forged...)
			}
			s.checkEvents()
		})
	}
}

var (
	certificateFile = regexp.MustCompile(`/etc/\w+/[\w-]+\.(pem|crt|key)`)
	trustedProxies  = regexp.MustCompile(`--trusted-proxies \S+`)
)

// balancedSite is an installation behind a balancer.
type balancedSite struct {
	*keywardtest.Installation
	pem   string // the file with the certificate and key of the balancer and of keyward
	admin aws.Config
	key   *string
	large bool              // requests have a header that sends them through net/http
	calls map[string]string // the expected summary of each call's event, by request ID
}

// newBalancedSite starts an installation with the flags. It also trusts 127.0.0.1, from where up applies a seed file.
func newBalancedSite(t *testing.T, flags string, secure, serve bool) *balancedSite {
	dir := t.TempDir()
	s := &balancedSite{pem: filepath.Join(dir, "keys.pem"), calls: map[string]string{}}
	flags = trustedProxies.ReplaceAllString(flags, "--trusted-proxies 127.0.0.1,"+keywardtest.BalancerIP)
	args := strings.Fields(flags)
	if secure {
		args = append(args, "--tls-cert", s.pem, "--tls-key", s.pem)
	}
	openssl := exec.CommandContext(t.Context(), "sh", "-ec", `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=keys.example.com \
		-addext subjectAltName=DNS:keys.example.com,IP:127.0.0.1 -keyout key -out crt; cat crt key >keys.pem`)
	openssl.Dir = dir
	if out, err := openssl.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.WriteFile(filepath.Join(dir, "seed.yaml"), []byte("keys: [{aliases: [alias/app]}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if serve {
		s.Installation = keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{Args: args})[0]
	} else {
		s.Installation = keywardtest.Start(t, keywardtest.Options{Args: append(args, "--empty", "--seed", filepath.Join(dir, "seed.yaml"))})
	}
	s.admin = s.from(s.Endpoint, "127.0.0.1")
	made, err := kms.NewFromConfig(s.admin).CreateKey(t.Context(), &kms.CreateKeyInput{Policy: aws.String(officePolicy)})
	if err != nil {
		t.Fatal(err)
	}
	s.key = made.KeyMetadata.KeyId
	return s
}

// from configures a client with a source address.
func (s *balancedSite) from(endpoint, ip string) aws.Config {
	config := s.Config()
	config.BaseEndpoint = &endpoint
	transport := &http.Transport{
		DialContext:     (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).DialContext,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
	s.T.Cleanup(transport.CloseIdleConnections)
	config.HTTPClient = &http.Client{Transport: transport}
	return config
}

// unsignedFields adds header fields, as pairs of name and value, after the request was signed.
type unsignedFields struct {
	aws.HTTPClient
	fields    []string
	requestID string // of the last answer
}

func (u *unsignedFields) Do(r *http.Request) (*http.Response, error) {
	for n := 0; n < len(u.fields); n += 2 {
		r.Header.Set(u.fields[n], u.fields[n+1])
	}
	answer, err := u.HTTPClient.Do(r)
	if err == nil {
		u.requestID = answer.Header.Get("X-Amzn-Requestid")
	}
	return answer, err
}

// encrypt calls Encrypt from ip, and notes that its event must have this address.
func (s *balancedSite) encrypt(endpoint, ip string, allowed, tlsDetails bool, fields ...string) {
	s.T.Helper()
	if s.large {
		fields = append(fields, "X-Padding", strings.Repeat("x", 5000))
	}
	config := s.from(endpoint, ip)
	client := &unsignedFields{HTTPClient: config.HTTPClient, fields: fields}
	config.HTTPClient = client
	_, err := kms.NewFromConfig(config).Encrypt(s.T.Context(), &kms.EncryptInput{KeyId: s.key, Plaintext: []byte("text")})
	if allowed != (err == nil) || err != nil && apitest.UnlessCode(err, "AccessDeniedException") != nil {
		s.T.Errorf("from %s to %s with %.40q: %v", ip, endpoint, fields, err)
	}
	s.calls[client.requestID] = fmt.Sprint(ip, " tlsDetails ", tlsDetails)
}

func (s *balancedSite) checkEvents() {
	s.T.Helper()
	found, err := cloudtrail.NewFromConfig(s.admin).LookupEvents(s.T.Context(), &cloudtrail.LookupEventsInput{
		LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: aws.String("Encrypt")}},
	})
	if err != nil {
		s.T.Fatal(err)
	}
	if len(found.Events) != len(s.calls) {
		s.T.Errorf("%d calls have %d events", len(s.calls), len(found.Events))
	}
	for _, e := range found.Events {
		var record struct {
			RequestID, SourceIPAddress string
			TLSDetails                 any
		}
		if err := json.Unmarshal([]byte(*e.CloudTrailEvent), &record); err != nil {
			s.T.Fatal(err)
		}
		if got := fmt.Sprint(record.SourceIPAddress, " tlsDetails ", record.TLSDetails != nil); got != s.calls[record.RequestID] {
			s.T.Errorf("an event has %s, not %s", got, s.calls[record.RequestID])
		}
	}
}
