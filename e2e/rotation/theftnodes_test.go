//go:build long

package rotation

import (
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/crypto/acme"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// nodeTheft is two nodes with a certificate by ACME, and the keys in a copy of their database.
type nodeTheft struct {
	*testing.T
	ca          *acmetest.CA
	other       *keywardtest.Installation // the node that does not get the commands
	session     aws.Credentials
	account     *acme.Client
	certificate tls.Certificate
}

var nodeTries = []try[*nodeTheft]{
	{rowSessions, func(s *nodeTheft) error { return whoAmI(s.T, signedBy(s.config(), s.session)) }},
	{rowACME, func(s *nodeTheft) error {
		_, err := s.account.AuthorizeOrder(s.Context(), acme.DomainIDs("localhost"))
		return err
	}},
	{rowACME, func(s *nodeTheft) error {
		if s.ca.Revoked(s.certificate.Leaf) {
			return errors.New("the certificate is revoked")
		}
		return nil
	}},
	{"use unexpired ACME certificates with clients that do not check revocation", func(s *nodeTheft) error {
		server := httptest.NewUnstartedServer(nil)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{s.certificate}}
		server.StartTLS()
		defer server.Close()
		_, err := s.ca.Served(server.Listener.Addr().String(), "localhost")
		return err
	}},
}

const rowACME = "use the ACME account, or its certificate with clients that check revocations"

func (s *nodeTheft) config() aws.Config {
	config := s.other.Config()
	config.HTTPClient = s.ca.Client()
	return config
}

// TestStolenDatabase types the steps of key-compromise.md that differ for nodes and ACME; see theft_test.go.
func TestStolenDatabase(t *testing.T) {
	t.Parallel()
	dir, url, ca := t.TempDir(), postgrestest.Database(t, ""), acmetest.Start(t, acmetest.Options{})
	options := keywardtest.Options{Args: append(ca.Flags("localhost"), "--listen", ca.Checked), Trails: dir}
	first := keywardtest.Nodes(t, url, 1, options)[0]
	s := &nodeTheft{T: t, ca: ca, other: first.Join(url, keywardtest.Options{Args: append(ca.Flags("localhost"), "--trail", dir+"/1")})}
	shell := func(i *keywardtest.Installation, script string) string {
		t.Helper()
		return i.Shell(dir, "export AWS_CA_BUNDLE="+ca.RootFile+"; exec 2>&1\n"+script, "")
	}
	served := func() *x509.Certificate {
		c, _ := ca.Served("127.0.0.1"+s.other.Endpoint[strings.LastIndexByte(s.other.Endpoint, ':'):], "localhost")
		return c
	}
	first.Await("a certificate", func() bool { return served() != nil })
	db := must.Get(sql.Open("pgx", url))
	defer func() { must.Do(t, db.Close()) }()
	s.steal(db, strings.TrimSpace(shell(first, `echo "$SEAL_KEY"`)))
	s.session = openSession(t, s.config())
	shell(s.other, "keyward admin trail deliver") // this node has signed with the old key
	tryAll(t, s, nodeTries, false)

	shell(first, step(t, "rotate"))
	out := shell(first, step(t, "replace"))
	for _, want := range []string{"revoked all sessions: 1\n", "the CA has deactivated and revoked the old ones", "created before that rotation and still work: AKIA"} {
		if !strings.Contains(out, want) {
			t.Errorf("%s, want %q", out, want)
		}
	}
	t.Log(out)
	first.Await("the other node to serve the new certificate", func() bool { c := served(); return c != nil && !c.Equal(s.certificate.Leaf) })
	first.Await("the other node to end the session", func() bool { return whoAmI(t, signedBy(s.config(), s.session)) != nil })
	tryAll(t, s, nodeTries, true)
	if out := shell(first, "fails "+step(t, "replace")); !strings.Contains(out, "the root key was not rotated since") {
		t.Errorf("a second time: %s", out)
	}
	if out := shell(first, "keyward admin replace-secrets --without-rotation"); !strings.Contains(out, "still work: AKIA") || strings.Contains(out, "not rotated") {
		t.Errorf("repeated as the command advises: %s", out)
	}
	shell(s.other, "keyward admin trail deliver")
	shell(first, `keyward admin trail deliver
keyward admin trail verify --database "$DATABASE" --seal-key "$SEAL_KEY" --trail 0
keyward admin trail verify --database "$DATABASE" --seal-key "$SEAL_KEY" --trail 1
[ "$(aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=ReplaceSecrets --query 'length(Events)')" = 3 ]`)
	shell(first, strings.Replace(step(t, "access-keys"), "--seal-key new.key", `--seal-key "$SEAL_KEY" --database "$DATABASE"`, 1)+"aws sts get-caller-identity")
	first.Await("the other node to refuse the stolen access key", func() bool { return whoAmI(t, s.config()) != nil })
}

// steal reads the keys for ACME.
func (s *nodeTheft) steal(db *sql.DB, seal string) {
	setting := func(name string) (value []byte) {
		must.Do(s, db.QueryRow("SELECT value FROM setting WHERE name = $1", name).Scan(&value))
		return value
	}
	root := must.Get(rootkey.Unseal(setting("root key"), rootkey.KeyFile(seal)))
	var state struct {
		Accounts     map[string][]byte
		Certificates map[string]struct {
			Pair struct {
				Chain [][]byte
				Key   []byte
			}
		}
	}
	must.Do(s, json.Unmarshal(must.Get(root.Open(sealedsetting.EndpointACME, setting(sealedsetting.EndpointACME))), &state))
	s.account = &acme.Client{Key: must.Get(x509.ParseECPrivateKey(state.Accounts[s.ca.Directory])), DirectoryURL: s.ca.Directory, HTTPClient: s.ca.Client()}
	for _, c := range state.Certificates {
		s.certificate = tls.Certificate{Certificate: c.Pair.Chain, PrivateKey: must.Get(x509.ParseECPrivateKey(c.Pair.Key)), Leaf: must.Get(x509.ParseCertificate(c.Pair.Chain[0]))}
	}
}
