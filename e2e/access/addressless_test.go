//go:build long

package access

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
)

// localSeed has a key that only this machine may use. Its last statement would deny keyward's calls to itself if they had no address.
const localSeed = `keys:
  - aliases: [alias/local]
    policy:
      Version: 2012-10-17
      Statement:
        - {Effect: Allow, Principal: {AWS: "111122223333"}, Action: "kms:*", Resource: "*"}
        - {Effect: Deny, Principal: "*", Action: "kms:Encrypt", Resource: "*", Condition: {NotIpAddress: {"aws:SourceIp": 127.0.0.0/8}}}
        - {Effect: Deny, Principal: "*", Action: "kms:*", Resource: "*", Condition: {IpAddress: {"aws:SourceIp": 192.0.2.0/24}}}
  - aliases: [alias/anywhere]
`

// report is what a proxy sends about its client: bytes before the request, or pairs of a header field's name and value.
type report struct {
	before string
	fields []string
}

// through configures a client that acts as a proxy at 127.0.0.1.
func (r report) through(i *keywardtest.Installation) aws.Config {
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			_, err = io.WriteString(c, r.before)
		}
		return c, err
	}}
	i.T.Cleanup(transport.CloseIdleConnections)
	config := i.Config()
	config.HTTPClient = &unsignedFields{HTTPClient: &http.Client{Transport: transport}, fields: r.fields}
	return config
}

// TestProxyWithoutAddress has a proxy whose own address would pass a key's policy.
func TestProxyWithoutAddress(t *testing.T) {
	t.Parallel()
	line := func(client string) report { return report{before: "PROXY TCP4 " + client + " 127.0.0.1 4711 443\r\n"} }
	field := func(chain string) report { return report{fields: []string{"X-Forwarded-For", chain}} }
	local := report{before: "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"} // version 2, LOCAL
	for headers, c := range map[string]struct {
		good, trusted report // with the address of a client, which may be in --trusted-proxies
		bad           []report
	}{
		"proxy-protocol":  {line(officeIP), line("127.0.0.1"), []report{{}, {before: "PROXY UNKNOWN\r\n"}, local, line("0.0.0.0"), field(officeIP)}},
		"x-forwarded-for": {field(officeIP + ", 127.0.0.3"), field("127.0.0.1, 127.0.0.3"), []report{{}, field("::")}},
	} {
		t.Run(headers, func(t *testing.T) {
			t.Parallel()
			seed := filepath.Join(t.TempDir(), "seed.yaml")
			if err := os.WriteFile(seed, []byte(localSeed), 0o600); err != nil {
				t.Fatal(err)
			}
			i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seed", seed, "--trusted-proxies", "127.0.0.1,127.0.0.3", "--proxy-headers", headers}})
			encrypt := func(r report, key, wantCode string) {
				t.Helper()
				_, err := kms.NewFromConfig(r.through(i)).Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("text")})
				if (err == nil) != (wantCode == "") || err != nil && apitest.UnlessCode(err, wantCode) != nil {
					t.Errorf("%s with %q: %v", key, r, err)
				}
			}
			encrypt(c.good, "alias/local", "")
			for _, r := range append(c.bad, c.trusted) {
				encrypt(r, "alias/anywhere", "")
			}
			if text := i.Log() + warningsFor(t, i.Config()); strings.Contains(text, "aws:SourceIp") {
				t.Errorf("before a policy has missed an address: %s", text)
			}
			encrypt(c.trusted, "alias/local", "")
			if text := warningsFor(t, i.Config()); strings.Contains(text, "aws:SourceIp") {
				t.Errorf("after a call with a trusted address: %s", text)
			}
			for _, r := range c.bad {
				encrypt(r, "alias/local", "AccessDeniedException")
			}
			i.Await("one warning for the trusted address, and one each for the proxy's and the unspecified one", func() bool {
				log := i.Log()
				return strings.Count(log, "has used a reported address") == 1 && strings.Count(log, "without a client's address") == 2
			})
			if text := warningsFor(t, i.Config()); !strings.Contains(text, "could not satisfy an aws:SourceIp condition") {
				t.Errorf("the doctor's warnings are %q", text)
			}
		})
	}
}
