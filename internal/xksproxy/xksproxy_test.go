package xksproxy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/server/metrics"
)

// faultyKeys have a fault that their IDs name. The tests in e2e use real HSMs.
type faultyKeys struct {
	xks.Keys
	aead        cipher.AEAD
	managers    []xks.KeyManager
	decryptions atomic.Int32
}

func (k *faultyKeys) Encrypt(ctx context.Context, id string, plaintext, aad []byte) (xks.Ciphertext, error) {
	sealed := k.aead.Seal(nil, nil, plaintext, aad)
	switch id {
	case "hangs":
		<-ctx.Done()
		return xks.Ciphertext{}, errors.New("no reply")
	case "fails":
		return xks.Ciphertext{}, errors.New("an inner detail")
	case "flips":
		sealed[12] ^= 1
	}
	return xks.Ciphertext{IV: sealed[:12], Data: sealed[12 : 12+len(plaintext)], Tag: sealed[12+len(plaintext):]}, nil
}

func (k *faultyKeys) Decrypt(_ context.Context, _ string, c xks.Ciphertext, aad []byte) ([]byte, error) {
	k.decryptions.Add(1)
	plaintext, err := k.aead.Open(nil, nil, bytes.Join([][]byte{c.IV, c.Data, c.Tag}, nil), aad)
	if err != nil {
		return nil, xks.Errorf(xks.InvalidCiphertext, "wrong tag")
	}
	return plaintext, nil
}

func (k *faultyKeys) Health(context.Context) (string, []xks.KeyManager) { return "test", k.managers }

func newProxy(t *testing.T, managers ...xks.KeyManager) (*Proxy, *Settings) {
	t.Helper()
	folder := Folder(t.TempDir())
	check(t, folder.Create(Settings{Device: "pkcs11:"}))
	s, err := folder.Read()
	check(t, err)
	block, err := aes.NewCipher(make([]byte, 32))
	check(t, err)
	aead, err := cipher.NewGCMWithRandomNonce(block)
	check(t, err)
	p, err := Open(t.Context(), Config{
		Folder: folder, Keys: &faultyKeys{aead: aead, managers: managers}, Timeout: time.Minute, Metrics: metrics.New(), Log: slog.New(slog.DiscardHandler),
	})
	check(t, err)
	t.Cleanup(func() { check(t, p.Close()) })
	return p, s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const (
	metadata    = `"requestMetadata":{"kmsOperation":"Future","kmsRequestId":"id-1","awsPrincipalArn":"alice"}`
	encryptBody = `{` + metadata + `,"plaintext":"c2VjcmV0","encryptionAlgorithm":"AES_GCM","ciphertextDataIntegrityValueAlgorithm":"SHA_256","future":1}`
	decryptBody = `{` + metadata + `,"ciphertext":"AAAA","encryptionAlgorithm":"AES_GCM","initializationVector":"AAAAAAAAAAAAAAAA",` +
		`"authenticationTag":"AAAAAAAAAAAAAAAAAAAAAA=="}`
)

// trial is a request. Its zero value is a valid Encrypt.
type trial struct {
	path, body      string
	secret, service string
	age             time.Duration
	change          func(*http.Request) // after signing
}

func (c trial) send(t *testing.T, p *Proxy, s *Settings) (name xks.ErrorName, answer string) {
	t.Helper()
	body := cmp.Or(c.body, encryptBody)
	r := httptest.NewRequest(http.MethodPost, "https://xks.test"+s.Path+cmp.Or(c.path, "/keys/k/encrypt"), strings.NewReader(body))
	hash, credential := sha256.Sum256([]byte(body)), s.Credentials[0]
	check(t, v4.NewSigner().SignHTTP(t.Context(),
		aws.Credentials{AccessKeyID: credential.AccessKeyID, SecretAccessKey: cmp.Or(c.secret, string(credential.Secret.Expose()))},
		r, hex.EncodeToString(hash[:]), cmp.Or(c.service, xks.SigningName), "eu-west-1", time.Now().Add(-c.age)))
	r.Header.Set("Content-Length", fmt.Sprint(len(body))) // as a server sees it
	if c.change != nil {
		c.change(r)
	}
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	var refusal xks.Error
	check(t, json.Unmarshal(w.Body.Bytes(), &refusal))
	if (refusal.Name == "") != (w.Code == http.StatusOK) || refusal.Name != "" && w.Code != refusal.Name.Status() {
		t.Errorf("status %d with %s", w.Code, w.Body)
	}
	if len(body) > xks.MaxBody && w.Header().Get("Connection") != "close" {
		t.Error("the connection stays open after a body that is too large")
	}
	return refusal.Name, w.Body.String()
}

func auditLines(t *testing.T, p *Proxy) (lines []string) {
	t.Helper()
	files, err := filepath.Glob(p.Folder.Path(AuditDir) + "/*.jsonl")
	check(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		check(t, err)
		lines = slices.AppendSeq(lines, strings.Lines(string(text)))
	}
	return lines
}

func TestRequests(t *testing.T) {
	t.Parallel()
	p, s := newProxy(t)
	with := func(old, new string) string { return strings.Replace(encryptBody, old, new, 1) }
	otherBody := func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader(with("alice", "carol"))) }
	for name, c := range map[string]struct {
		trial
		want    xks.ErrorName
		audited bool
	}{
		"valid":                      {trial{}, "", true},
		"no signature":               {trial{path: "/wrong", change: func(r *http.Request) { r.Header.Del("Authorization") }}, xks.AuthenticationFailed, false},
		"wrong secret":               {trial{secret: "wrong"}, xks.AuthenticationFailed, false},
		"other service":              {trial{service: "kms"}, xks.AuthenticationFailed, false},
		"six minutes old":            {trial{age: 6 * time.Minute}, xks.AuthenticationFailed, false},
		"changed body":               {trial{change: otherBody}, xks.AuthenticationFailed, false},
		"changed key":                {trial{change: func(r *http.Request) { r.URL.Path = s.Path + "/keys/j/encrypt" }}, xks.AuthenticationFailed, false},
		"large body":                 {trial{body: encryptBody + strings.Repeat(" ", xks.MaxBody)}, xks.Validation, false},
		"wrong path":                 {trial{path: "/keys/k/sign"}, xks.InvalidURIPath, true},
		"no JSON":                    {trial{body: "{"}, xks.Validation, true},
		"no request ID":              {trial{body: with("id-1", "")}, xks.Validation, true},
		"no principal":               {trial{body: with("alice", "")}, xks.Validation, true},
		"long principal":             {trial{body: with("alice", strings.Repeat("<", xks.MaxBody/2))}, xks.Validation, true},
		"long principal, wrong type": {trial{body: strings.Replace(with("alice", strings.Repeat("<", xks.MaxBody/2)), `"AES_GCM"`, "1", 1)}, xks.Validation, true},
		"other algorithm":            {trial{body: with("AES_GCM", "AES_CBC")}, xks.Validation, true},
		"other hash":                 {trial{body: with("SHA_256", "SHA_1")}, xks.Validation, true},
		"large plaintext":            {trial{body: with("c2VjcmV0", base64.StdEncoding.EncodeToString(make([]byte, xks.MaxData+1)))}, xks.UnsupportedOperation, true},
		"wrong tag":                  {trial{path: "/keys/k/decrypt", body: decryptBody}, xks.InvalidCiphertext, true},
		"short tag":                  {trial{path: "/keys/k/decrypt", body: strings.Replace(decryptBody, "AA==", "", 1)}, xks.Validation, true},
		"the HSM fails":              {trial{path: "/keys/fails/encrypt"}, xks.Internal, true},
		"the HSM flips a bit":        {trial{path: "/keys/flips/encrypt"}, xks.Internal, true},
	} {
		before := len(auditLines(t, p))
		got, answer := c.send(t, p, s)
		if got != c.want || strings.Contains(answer, "inner detail") {
			t.Errorf("%s: got %s, want %q", name, answer, c.want)
		}
		lines := strings.Join(auditLines(t, p)[before:], "")
		if c.audited != strings.Contains(lines, `"outcome":"`+cmp.Or(string(c.want), "OK")) || strings.Contains(lines, "c2VjcmV0") || len(lines) > xks.MaxBody/2 {
			t.Errorf("%s: audit lines: %.500q", name, lines)
		}
	}
	p.Timeout = time.Millisecond
	if got, answer := (trial{path: "/keys/hangs/encrypt"}).send(t, p, s); got != xks.DependencyTimeout {
		t.Errorf("an HSM that hangs: %s", answer)
	}
}

func TestRequestsShareATrial(t *testing.T) {
	t.Parallel()
	p, s := newProxy(t)
	p.trials = keytrial.NewResults(t.Context(), time.Hour, p.Log)
	p.tryKeys(t.Context(), []string{"k"})
	keys := p.Keys.(*faultyKeys)
	keys.decryptions.Store(0)
	if got, answer := (trial{}).send(t, p, s); got != "" || keys.decryptions.Load() != 1 {
		t.Errorf("%s after %d decryptions, want only that for the integrity value", answer, keys.decryptions.Load())
	}
}

func TestFailingKeyIsNotTriedInEachRound(t *testing.T) {
	t.Parallel()
	p, _ := newProxy(t)
	p.tryKeys(t.Context(), []string{"fails"})
	first := p.trials.Of("fails")
	p.tryKeys(t.Context(), []string{"fails"})
	if second := p.trials.Of("fails"); first.Err == nil || first.Replaced || !second.Began.Equal(first.Began) {
		t.Errorf("%+v, then %+v", first, second)
	}
}

func TestDamagedSettingsRefuseRequests(t *testing.T) {
	t.Parallel()
	p, s := newProxy(t)
	path := p.Folder.Path(SettingsFile)
	intact, err := os.ReadFile(path)
	check(t, err)
	for _, step := range []struct {
		text []byte
		want xks.ErrorName
	}{{intact, ""}, {intact[:len(intact)/2], xks.Internal}, {intact, ""}} {
		check(t, os.WriteFile(path, step.text, 0o600))
		if got, answer := (trial{}).send(t, p, s); got != step.want {
			t.Errorf("with %d bytes of settings: %s", len(step.text), answer)
		}
	}
}

// TestReplacedSecret replaces a secret under its access key ID, as an operator may with an editor.
func TestReplacedSecret(t *testing.T) {
	t.Parallel()
	p, s := newProxy(t)
	if got, answer := (trial{}).send(t, p, s); got != "" {
		t.Fatal(answer)
	}
	fresh := NewCredential().Secret
	check(t, p.Folder.Change(func(s *Settings) error {
		s.Credentials[0].Secret = fresh
		return nil
	}))
	if got, answer := (trial{}).send(t, p, s); got != xks.AuthenticationFailed {
		t.Errorf("the old secret: %s", answer)
	}
	if got, answer := (trial{secret: string(fresh.Expose())}).send(t, p, s); got != "" {
		t.Errorf("the new secret: %s", answer)
	}
}

func TestOldFolderIsReported(t *testing.T) {
	t.Parallel()
	p, _ := newProxy(t)
	var log strings.Builder
	p.Log = slog.New(slog.NewTextHandler(&log, nil))
	disable := func(f Folder, id string) {
		check(t, f.Change(func(s *Settings) error { s.DisabledKeys = append(s.DisabledKeys, id); return nil }))
	}
	disable(p.Folder, "early")
	old := Folder(t.TempDir())
	check(t, os.CopyFS(string(old), os.DirFS(string(p.Folder))))
	disable(p.Folder, "late")
	if p.reportCopy(); log.Len() > 0 {
		t.Errorf("the original is reported: %s", &log)
	}
	p.Folder = old
	disable(old, "next")
	p.reportCopy()
	p.reportCopy()
	if strings.Count(log.String(), `disabledKeys="[early next]"`) != 1 {
		t.Errorf("want one warning, got: %s", &log)
	}
}

func TestCommandsAtOnceKeepAllCredentials(t *testing.T) {
	t.Parallel()
	p, _ := newProxy(t)
	const commands = 8
	var all sync.WaitGroup
	for range commands {
		all.Go(func() {
			err := p.Folder.Change(func(s *Settings) error {
				s.Credentials = append(s.Credentials, NewCredential())
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	s, err := p.Folder.Read()
	check(t, err)
	if len(s.Credentials) != 1+commands {
		t.Errorf("%d credentials", len(s.Credentials))
	}
}

func TestNoAnswerWithoutAuditLine(t *testing.T) {
	t.Parallel()
	p, s := newProxy(t)
	dir := p.Folder.Path(AuditDir)
	check(t, os.Rename(dir, dir+".away"))
	if got, answer := (trial{}).send(t, p, s); got != xks.Internal || strings.Contains(answer, "ciphertext") {
		t.Errorf("without a place for the line: %s", answer)
	}
	check(t, os.Rename(dir+".away", dir))
	files, err := filepath.Glob(dir + "/*")
	check(t, err)
	check(t, os.WriteFile(files[0], []byte(`{"time":"cut off`), 0o600))
	got, answer := trial{}.send(t, p, s)
	if lines := auditLines(t, p); got != "" || len(lines) != 2 || !json.Valid([]byte(lines[1])) {
		t.Errorf("after the repair: %s, and the lines %q", answer, lines)
	}
	if _, err := Open(t.Context(), p.Config); err == nil || !strings.Contains(err.Error(), "another proxy") {
		t.Errorf("a second proxy in the folder: %v", err)
	}
}

func TestHealthFollowsTheAuditLog(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(*Proxy, *Settings){
		"after a request": func(p *Proxy, s *Settings) {
			if _, answer := (trial{path: "/health"}).send(t, p, s); !strings.Contains(answer, xks.ErrNoAuditLine.Message) {
				t.Errorf("the KMS's health check gets %s", answer)
			}
		},
		"without a request": func(p *Proxy, _ *Settings) { go p.watchAudit(t.Context()) },
	} {
		p, s := newProxy(t, xks.KeyManager{Status: xks.Active})
		status := func() int {
			w := httptest.NewRecorder()
			p.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/healthz", nil))
			return w.Code
		}
		await := func(want int) {
			wait.For(t, fmt.Sprintf("/healthz to answer %d (%s)", want, name), func() bool { return status() == want })
		}
		dir := p.Folder.Path(AuditDir)
		await(http.StatusOK)
		check(t, os.Rename(dir, dir+".away"))
		notice(p, s)
		await(http.StatusServiceUnavailable)
		check(t, os.Rename(dir+".away", dir))
		check(t, p.audit.check())
		await(http.StatusOK)
	}
}

func TestLinesShareASync(t *testing.T) {
	t.Parallel()
	var syncs atomic.Int32
	a, err := openAuditLog(t.TempDir(), func(time.Duration, error) { syncs.Add(1) })
	check(t, err)
	const callers = 50
	a.writing.Lock() // as during an earlier sync
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			if err := a.record(&AuditLine{}); err != nil {
				t.Error(err)
			}
		})
	}
	for waiting := 0; waiting < callers; runtime.Gosched() {
		a.mu.Lock()
		if a.next != nil {
			waiting = bytes.Count(a.next.text, []byte("\n"))
		}
		a.mu.Unlock()
	}
	a.writing.Unlock()
	all.Wait()
	if syncs.Load() != 1 {
		t.Errorf("%d syncs", syncs.Load())
	}
	check(t, a.close())
}

func TestHealth(t *testing.T) {
	t.Parallel()
	down := slices.Repeat([]xks.KeyManager{{Status: xks.Unavailable}}, xks.MaxKeyManagers)
	for want, managers := range map[int][]xks.KeyManager{
		http.StatusServiceUnavailable: down, http.StatusOK: append(down, xks.KeyManager{Status: xks.Degraded}),
	} {
		p, s := newProxy(t, managers...)
		var health xks.Health
		_, answer := trial{path: "/health"}.send(t, p, s)
		check(t, json.Unmarshal([]byte(answer), &health))
		if len(health.Managers) != xks.MaxKeyManagers || health.Usable() != (want == http.StatusOK) {
			t.Errorf("with %d HSMs: %s", len(managers), answer)
		}
		for path, want := range map[string]int{"/healthz": want, "/metrics": http.StatusMethodNotAllowed, s.Path + "/health": http.StatusMethodNotAllowed} {
			w := httptest.NewRecorder()
			if p.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil)); w.Code != want {
				t.Errorf("GET %s: status %d, want %d", path, w.Code, want)
			}
		}
	}
}

// FuzzParse checks that the keys get only requests within the protocol's limits, and that refusals are in its form.
func FuzzParse(f *testing.F) {
	const prefix = "/p" + xks.PathSuffix
	f.Add(prefix+"/keys/k/encrypt", []byte(encryptBody))
	f.Add(prefix+"/keys/k/decrypt", []byte(decryptBody))
	f.Add(prefix+"/keys/k/metadata", []byte("{"+metadata+"}"))
	f.Add(prefix+"/health", []byte("null"))
	f.Add("/keys/../encrypt", []byte(encryptBody))
	f.Fuzz(func(t *testing.T, path string, body []byte) {
		r, err := parse(prefix, path, body)
		if err != nil {
			refusal, ok := errors.AsType[*xks.Error](err)
			if !ok || len(refusal.Message) >= 512 || strings.ContainsFunc(refusal.Message, func(c rune) bool { return c < ' ' || c > '~' }) {
				t.Fatalf("refusal: %q", err)
			}
			return
		}
		size := len(r.plaintext) + len(r.ciphertext.Data)
		if path != prefix+r.call.Path(r.keyID) || r.call != xks.GetHealthStatus && !xks.ValidKeyID(r.keyID) || r.metadata.RequestID == "" ||
			size > xks.MaxData || len(r.aad) > xks.MaxAAD || (size > 0) != (r.call == xks.Encrypt || r.call == xks.Decrypt) ||
			r.call == xks.Decrypt && !r.ciphertext.WellFormed() {
			t.Fatalf("accepted %+v", r)
		}
	})
}
