//go:build long

package xks

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/xks"
	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
)

// proxyCaller calls a proxy as a KMS does.
type proxyCaller struct {
	*keywardtest.Proxy
	store *kms.CreateCustomKeyStoreInput
}

func proxyMetadata(requestID string) xks.RequestMetadata {
	return xks.RequestMetadata{Operation: "Test", RequestID: requestID, PrincipalARN: "arn:aws:iam::111122223333:user/alice"}
}

// roundTrip encrypts and decrypts a message of the largest size.
func (c proxyCaller) roundTrip(key, requestID string) error {
	plaintext, aad := make([]byte, xks.MaxData), make([]byte, xks.MaxAAD)
	_, _ = rand.Read(plaintext)
	var sealed xks.EncryptResponse
	var opened xks.DecryptResponse
	err := c.Call(c.store, xks.Encrypt, key, xks.EncryptRequest{
		Metadata: proxyMetadata(requestID), Plaintext: plaintext, AAD: aad, Algorithm: xks.AESGCM, IntegrityAlgorithm: xks.SHA256,
	}, &sealed)
	if err == nil {
		err = c.Call(c.store, xks.Decrypt, key,
			xks.DecryptRequest{Metadata: proxyMetadata(requestID), Ciphertext: sealed.Ciphertext, AAD: aad, Algorithm: xks.AESGCM}, &opened)
	}
	if err == nil && (!bytes.Equal(opened.Plaintext, plaintext) || !bytes.Equal(sealed.Integrity, sealed.IntegrityValue(aad))) {
		err = fmt.Errorf("wrong plaintext or integrity value")
	}
	return err
}

// expect checks that a round trip ends with this error, or succeeds for "".
func (c proxyCaller) expect(key string, want xks.ErrorName) {
	c.T.Helper()
	if err := c.roundTrip(key, rand.Text()); xks.NameOf(err) != want || want == "" && err != nil {
		c.T.Errorf("using %s: got %v, want %q", key, err, want)
	}
}

func (c proxyCaller) fails(want string, args ...string) {
	c.T.Helper()
	if out, err := c.Try(args...); err == nil || !strings.Contains(out+err.Error(), want) {
		c.T.Errorf("%q does not fail with %q: %v\n%s", args, want, err, out)
	}
}

func TestProxyOverDevice(t *testing.T) {
	t.Parallel()
	p := keywardtest.NewProxy(t)
	p.InitDevice()
	c := operateProxy(t, p)
	c.expect("health", xks.KeyNotFound)
	if err := os.WriteFile(filepath.Join(p.Dir, "pin"), []byte("wrong"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.Command("disable", "payroll") // works although its login fails
	c.expect("payroll", xks.InvalidState)
	p.Stop()
	c.fails("exit status 77", "run", "--listen", p.Address, "--tls-cert", "tls.crt", "--tls-key", "tls.key")
}

func TestProxyOverCluster(t *testing.T) {
	t.Parallel()
	p := keywardtest.NewProxy(t)
	p.InitCluster(keywardtest.Start(t, keywardtest.Options{}))
	c := operateProxy(t, p)
	p.Stop()
	path := filepath.Join(p.Data, "proxy.json")
	settings, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.ReplaceAll(settings, []byte(keywardtest.ProxySecret), []byte("wrong-password")), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.fails("exit status 77", "run", "--listen", p.Address, "--tls-cert", "tls.crt", "--tls-key", "tls.key")
}

// operateProxy uses each command while the proxy runs, and leaves it running.
func operateProxy(t *testing.T, p *keywardtest.Proxy) proxyCaller {
	c := proxyCaller{p, p.KeyStore()}
	p.Command("create-key", "payroll")
	p.Up("--metrics-listen", "127.0.0.1:0")
	var creators sync.WaitGroup
	var created atomic.Int32
	for range 8 {
		creators.Go(func() {
			if _, err := p.Try("create-key", "other"); err == nil {
				created.Add(1)
			}
		})
	}
	if creators.Wait(); created.Load() != 1 {
		t.Fatalf("%d concurrent commands created a key with one label", created.Load())
	}
	c.fails("list-keys", "create-key", "payroll")
	c.expect("payroll", "")
	c.expect("absent", xks.KeyNotFound)
	var health xks.Health
	if err := p.Call(c.store, xks.GetHealthStatus, "", xks.Request{Metadata: proxyMetadata("1")}, &health); err != nil || !health.Usable() {
		t.Errorf("health: %+v, %v", health, err)
	}
	checkProxyMetrics(t, p)
	t.Run("the audit lines are on the disk", func(t *testing.T) {
		files, _ := filepath.Glob(filepath.Join(p.Data, "audit", "*"))
		if len(files) == 0 || disktest.Unsynced(t, files[len(files)-1]) {
			t.Errorf("a power failure could undo the lines in %q", files)
		}
	})

	p.Command("disable", "payroll")
	c.expect("payroll", xks.InvalidState)
	c.expect("other", "")
	var key xks.KeyMetadata
	err := p.Call(c.store, xks.GetKeyMetadata, "payroll", xks.Request{Metadata: proxyMetadata("2")}, &key)
	if want := (xks.KeyMetadata{Spec: "AES_256", Usage: []string{"ENCRYPT", "DECRYPT"}, Status: "DISABLED"}); err != nil || !reflect.DeepEqual(key, want) {
		t.Errorf("metadata: %+v, %v", key, err)
	}
	if list := p.Command("list-keys"); !regexp.MustCompile(`other +AES_256 +ENCRYPT,DECRYPT +ENABLED.*\npayroll .* DISABLED`).MatchString(list) {
		t.Errorf("list-keys:\n%s", list)
	}
	c.fails("may still work", "disable", "othre")
	p.Command("disable")
	c.fails("the value is empty", "enable", "") // an unset variable
	c.expect("other", xks.InvalidState)
	p.Command("enable")
	c.expect("other", "")
	c.expect("payroll", xks.InvalidState)
	p.Command("enable", "payroll")

	old := c
	c.fails("last credential", "credential", "remove", *old.store.XksProxyAuthenticationCredential.AccessKeyId)
	p.Command("credential", "add")
	c.store = p.KeyStore()
	old.expect("payroll", "")
	p.Command("credential", "remove", *old.store.XksProxyAuthenticationCredential.AccessKeyId)
	old.expect("payroll", xks.AuthenticationFailed)
	c.fails("is reserved for KMS", "init", "--data", "other", "--endpoint", "https://xks.test", "--cluster-id", "c", "--user", "KMSuser")
	c.fails("already a proxy directory", "init", "--endpoint", "https://xks.test", "--cluster-id", "c", "--user", "u")
	c.expect("payroll", "")

	checkAuditAfterKill(t, c)
	for _, secret := range []string{keywardtest.ProxySecret, *c.store.XksProxyAuthenticationCredential.RawSecretAccessKey} {
		if strings.Contains(p.Log()+p.Audit(), secret) {
			t.Error("the log or the audit lines have a secret")
		}
	}
	return c
}

func checkProxyMetrics(t *testing.T, p *keywardtest.Proxy) {
	response, err := http.Get(regexp.MustCompile(`http://\S+/metrics`).FindString(p.Log()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	for _, want := range []string{
		`keyward_xks_proxy_encryptions_total{key="payroll"} 1`, `keyward_xks_proxy_hsms{status="UNAVAILABLE"} 0`,
		`keyward_requests_total{code="KeyNotFoundException",operation="Encrypt",service="kms-xks-proxy"} 1`,
	} {
		if !bytes.Contains(text, []byte(want+"\n")) {
			t.Errorf("the metrics lack %s (%v)", want, err)
		}
	}
}

// checkAuditAfterKill kills the proxy under load. Each request that was answered must have its line.
func checkAuditAfterKill(t *testing.T, c proxyCaller) {
	answered := make(chan string)
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for id := rand.Text(); c.roundTrip("payroll", id) == nil; id = rand.Text() {
				answered <- id
			}
		})
	}
	go func() { callers.Wait(); close(answered) }()
	var ids []string
	for id := range answered {
		if ids = append(ids, id); len(ids) == 100 {
			c.Kill()
		}
	}
	c.Up()
	c.expect("payroll", "")
	recorded := make(map[string]int)
	for text := range strings.Lines(c.Audit()) {
		var line struct {
			Outcome, ExternalKeyID string
			RequestMetadata        xks.RequestMetadata
		}
		if json.Unmarshal([]byte(text), &line) == nil && line.Outcome == "OK" && line.ExternalKeyID == "payroll" {
			recorded[line.RequestMetadata.RequestID]++
		}
	}
	if len(ids) < 100 {
		t.Errorf("calls failed after %d round trips", len(ids))
	}
	for _, id := range ids {
		if recorded[id] != 2 {
			t.Errorf("round trip %s has %d audit lines", id, recorded[id])
		}
	}
}
