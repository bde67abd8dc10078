//go:build long

package signin

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/storage/postgrestest"
)

// office has two nodes behind an address that sends each request to the other one. People sign in through the installation.
type office struct {
	*keywardtest.Installation
	t        *testing.T
	nodes    []*keywardtest.Installation
	provider *oauthtest.Provider
	dir      string
	sealKey  string
	db       *pgx.Conn
	link     *postgrestest.Proxy // between the nodes and the database
}

func newOffice(t *testing.T) *office {
	keywardtest.NeedTools(t)
	database := postgrestest.Database(t, "")
	o := &office{t: t, dir: t.TempDir(), provider: oauthtest.NewProvider(t, time.Now), link: postgrestest.NewProxy(t, database, nil)}
	o.sealKey = filepath.Join(o.dir, "seal.key")
	must.Do(o.t, os.WriteFile(o.sealKey, []byte(rand.Text() + rand.Text())[:32], 0o600))
	o.nodes = keywardtest.Nodes(t, o.link.URL, 2, keywardtest.Options{Seal: o.sealKey})
	o.Installation, o.db = keywardtest.Balance(t, o.nodes), must.Get(pgx.Connect(t.Context(), database))
	t.Cleanup(func() { _ = o.db.Close(context.Background()) })
	o.Await("both nodes to try their seals", func() bool { return o.count(`node WHERE trial IS NOT NULL`) == 2 })
	o.run("keyward admin sign-in add --client-id keyward --group ops=Ops --issuer " + o.provider.Issuer + " --url " + o.Endpoint)
	return o
}

func (o *office) run(script string) string { return o.nodes[0].Shell(o.dir, script, "") }

func (o *office) count(rows string) (n int) {
	must.Do(o.t, o.db.QueryRow(o.t.Context(), `SELECT count(*) FROM `+rows).Scan(&n))
	return n
}

// laptop returns a person's laptop, whose program tries again after failures that SDKs retry. A busy machine causes some.
func (o *office) laptop() *oauthtest.Laptop {
	l := oauthtest.NewLaptop(o.t, o.Endpoint, time.Now)
	l.Browser.Transport = patient{l.Browser.Transport}
	return l
}

type patient struct{ http.RoundTripper }

func (p patient) RoundTrip(r *http.Request) (*http.Response, error) {
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		try := r.Clone(r.Context())
		if r.GetBody != nil {
			try.Body = must.Get(r.GetBody())
		}
		response, err := p.RoundTripper.RoundTrip(try)
		if err != nil || response.StatusCode != http.StatusInternalServerError || time.Now().After(deadline) {
			return response, err
		}
		_ = response.Body.Close()
	}
}

// session returns the configuration of a session, or fails the test.
func (o *office) session(tokens oauthtest.Tokens) aws.Config {
	o.t.Helper()
	if tokens.Status != http.StatusOK {
		o.t.Fatalf("%+v", tokens)
	}
	config := o.Config()
	config.Credentials = credentials.StaticCredentialsProvider{Value: tokens.Credentials()}
	return config
}

func (o *office) renews(l *oauthtest.Laptop) {
	o.t.Helper()
	session := o.session(l.Renew())
	o.Await("the session to work", func() bool { return works(o.t, session) })
}

func TestStoredSignIns(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"programs share a sign-in", o.share}, {"rotation", o.rotate}, {"outage", o.loseDatabase}, {"restore", o.restore},
		{"replace-secrets", o.replaceSecrets}, {"revoke", o.revoke},
	} {
		began := time.Now()
		step.run(t)
		t.Logf("%s: %v", step.name, time.Since(began).Round(time.Millisecond))
	}
	for _, node := range o.nodes {
		for _, token := range o.provider.State().Issued {
			if strings.Contains(node.Log(), token) {
				t.Errorf("the log has the provider's token %s", token)
			}
		}
	}
}

// share renews at both nodes at once. The provider would refuse a refresh token that it has seen before.
func (o *office) share(t *testing.T) {
	l := o.laptop()
	l.SignIn()
	var programs sync.WaitGroup
	for range 8 {
		programs.Go(func() { contains(t, l.Renew().Status, "200") })
	}
	programs.Wait()
	contains(t, l.LogOut().Status, "200")
	if n := o.count("sign_in") + o.count("session"); n != 0 {
		t.Errorf("%d rows remain after the logout", n)
	}
}

// rotate rotates the root key while sign-ins are at each of their steps.
func (o *office) rotate(t *testing.T) {
	l := o.laptop()
	l.SignIn()
	callback, question, code := l.BeginUntil("?code="), l.Begin(), l.Code()
	o.run("keyward admin rotate-root-key")
	if all, covered := o.count("sign_in"), o.count(`sign_in WHERE position('covered'::bytea IN sealed) = 2`); all != 3 || covered != all {
		t.Errorf("the new secret covers %d of %d sign-ins", covered, all)
	}
	o.renews(l)
	o.session(l.Redeem(code))
	for _, page := range []oauthtest.Page{question, l.Open(callback.String())} {
		o.session(l.Redeem(l.Submit(page, "yes", "").Answer().Get("code")))
	}
}

// loseDatabase cuts the nodes off after the provider has received its refresh token, and later for whole requests.
func (o *office) loseDatabase(t *testing.T) {
	l := o.laptop()
	l.SignIn()
	asked, renewed := make(chan bool), make(chan oauthtest.Tokens, 1)
	o.provider.Change(func(s *oauthtest.State) {
		s.Before = sync.OnceFunc(func() {
			o.link.Cut()
			close(asked)
		})
	})
	go func() { renewed <- l.Renew() }()
	<-asked
	hasty := oauthtest.NewLaptop(t, o.Endpoint, time.Now)
	hasty.Key, hasty.RefreshToken = l.Key, l.RefreshToken
	var browser sync.WaitGroup
	browser.Go(func() { contains(t, hasty.Begin(), "500", "Try again") })
	contains(t, hasty.Renew(), "500 InternalServerException server_error")
	browser.Wait()
	o.link.Mend()
	o.session(<-renewed)
	o.renews(l)
}

// restore restores a backup into the other kind of database, and moves the address there.
func (o *office) restore(t *testing.T) {
	l := o.laptop()
	l.SignIn()
	o.run(`keyward admin backup --to b.kwb --database "$DATABASE" --seal-key "$SEAL_KEY"
		keyward admin restore b.kwb --data data --seal-key "$SEAL_KEY" --original "$DATABASE"`)
	o.renews(l)
	restored := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(o.dir, "data"), Args: []string{"--seal-key", o.sealKey}})
	l.Browser.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if "http://"+address == o.Endpoint {
			address = strings.TrimPrefix(restored.Endpoint, "http://")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	contains(t, l.Renew(), "TOKEN_EXPIRED")
	l.SignIn()
	o.session(l.Renew())
}

func (o *office) replaceSecrets(t *testing.T) {
	l := o.laptop()
	l.SignIn()
	o.run("keyward admin replace-secrets")
	contains(t, l.Renew(), "TOKEN_EXPIRED")
}

// revoke revokes a person whose programs renew all the time.
func (o *office) revoke(t *testing.T) {
	l := o.laptop()
	l.SignIn()
	var programs sync.WaitGroup
	for range 2 {
		programs.Go(func() {
			tokens := l.Renew()
			for tokens.Status == http.StatusOK {
				tokens = l.Renew()
			}
			if tokens.Error != "TOKEN_EXPIRED" && !strings.Contains(tokens.Message, "revoked") {
				t.Errorf("%+v", tokens)
			}
		})
	}
	o.run("keyward admin sign-in revoke --person ada@example.com")
	programs.Wait()
	if n := o.count("sign_in") + o.count("session"); n != 0 {
		t.Errorf("%d rows remain after the revocation", n)
	}
	contains(t, l.Begin(), "403", "has revoked the sign-in")
}
