package endpointcert

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
)

// These tests need answers that pebble never gives.

func TestRateLimitSurvivesRestarts(t *testing.T) {
	var requests atomic.Int64
	flags := faultyCA(t, "/account", func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Retry-After", "7200")
		http.Error(w, `{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many requests"}`, http.StatusTooManyRequests)
	})
	db, root := newDatabase(t)
	for range 3 {
		log := runOnce(t, openACME(t, flags, db, root, nil))
		_, after, _ := strings.Cut(log, "too many requests (next attempt at ")
		at, _, _ := strings.Cut(after, ")")
		if next, err := time.Parse(time.RFC3339, at); err != nil || time.Until(next) < time.Hour || requests.Load() != 1 {
			t.Fatalf("after %d requests: %s", requests.Load(), log)
		}
	}
}

func TestFailedOrders(t *testing.T) {
	const unauthorized = `{"type": "urn:ietf:params:acme:error:unauthorized"}`
	refuse := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, text, http.StatusForbidden) }
	}
	down := func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "maintenance", http.StatusServiceUnavailable)
	}
	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for name, c := range map[string]struct {
		path       string
		answer     http.HandlerFunc
		want       string
		newAccount bool
	}{
		"an outage":           {"/", down, "directory failed: " + outage, false},
		"a lost connection":   {"/account", hangUp, "ACME account failed: " + outage, false},
		"an outage later":     {"/order", down, "the order: " + outage, false},
		"other names":         {"/finalize", issuing(t, "other.test", false), "valid for other.test, not kms.test", false},
		"another key":         {"/finalize", issuing(t, "kms.test", true), "for another key", false},
		"a web page":          {"/order", refuse(strings.Repeat("<p>\x1b[2J\n", 10000)), "did not accept the order", false},
		"a refused request":   {"/finalize", refuse(unauthorized), "issued no usable certificate", false},
		"deactivated account": {"/account", refuse(unauthorized), "registers a new one", true},
		"another provisioner": {"/order", refuse(unauthorized), "registers a new one", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, root := newDatabase(t)
			flags := faultyCA(t, c.path, c.answer)
			a := openACME(t, flags, db, root, nil)
			log := runOnce(t, a)
			if !strings.Contains(log, c.want) || len(log) > 4*maxProblem || strings.ContainsAny(strings.TrimSpace(log), "\x1b\n") {
				t.Errorf("the log has %d bytes: %.500q", len(log), log)
			}
			if a.Current() != nil {
				t.Error("the certificate is served")
			}
			if _, kept := a.state.Load().Accounts[flags.Directory]; kept == c.newAccount && c.path != "/" {
				t.Errorf("the account is kept: %v", kept)
			}
		})
	}
}

// TestRefusedRevocationReason uses a CA that answers the reason keyCompromise (1) with a problem, and accepts unspecified (0).
func TestRefusedRevocationReason(t *testing.T) {
	for problem, c := range map[string]struct {
		status  int
		revoked bool
	}{
		"badRevocationReason": {http.StatusBadRequest, true}, // Vault
		"malformed":           {http.StatusBadRequest, true},
		"rateLimited":         {http.StatusTooManyRequests, false}, // a later attempt has the reason again
	} {
		var revoked atomic.Bool
		flags := faultyCA(t, "/revoke", func(w http.ResponseWriter, r *http.Request) {
			var request struct {
				Payload string
				Reason  int
			}
			_ = json.NewDecoder(r.Body).Decode(&request)
			_ = json.NewDecoder(base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(request.Payload))).Decode(&request)
			if revoked.Store(request.Reason == 0); !revoked.Load() {
				w.Header().Set("Retry-After", "7200")
				http.Error(w, `{"type": "urn:ietf:params:acme:error:`+problem+`"}`, c.status)
			}
		})
		ca := must.Get(connectCA(t.Context(), must.Get(flags.Read())))
		stolen := &tls.Certificate{PrivateKey: must.Get(newPrivateKey()).PrivateKey, Leaf: &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}}
		if err := ca.end(t.Context(), retiredKey{Pair: keyPair{stolen}}, slog.New(slog.DiscardHandler)); revoked.Load() != c.revoked || (err == nil) != c.revoked {
			t.Errorf("%s: revoked: %t, %v", problem, revoked.Load(), err)
		}
	}
}

// runOnce returns the log of Run, up to its first certificate or failure.
func runOnce(t *testing.T, a *ACME) string {
	var log strings.Builder
	ctx, stop := context.WithCancel(t.Context())
	alone := func(ctx context.Context, work func(context.Context) error) error { return work(ctx) }
	a.Run(ctx, alone, slog.New(slog.NewTextHandler(&log, nil)), stop)
	return log.String()
}

// faultyCA starts a CA that checks no names, and leaves a path and those below it to answer. It returns the flags for it.
func faultyCA(t *testing.T, path string, answer http.HandlerFunc) ACMEFlags {
	ca := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host
		w.Header().Set("Replay-Nonce", "nonce")
		w.Header().Set("Location", base+"/status")
		if strings.HasPrefix(r.URL.Path, path) {
			answer(w, r)
			return
		}
		if r.URL.Path == "/order" {
			w.WriteHeader(http.StatusCreated)
		}
		_, _ = fmt.Fprintf(w, `{"newNonce": "%s", "newAccount": "%[1]s/account", "newOrder": "%[1]s/order", "revokeCert": "%[1]s/revoke",
			"status": "ready", "finalize": "%[1]s/finalize"}`, base)
	}))
	t.Cleanup(ca.Close)
	root := tempFile(t, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: ca.Certificate().Raw}))
	return ACMEFlags{Directory: ca.URL, Names: []string{"kms.test"}, CA: root}
}

// issuing answers /finalize with a certificate for name. It has the key of the request, unless otherKey is set.
func issuing(t *testing.T, name string, otherKey bool) http.HandlerFunc {
	check := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	decode := func(text string) []byte {
		data, err := base64.RawURLEncoding.DecodeString(text)
		check(err)
		return data
	}
	var certificate atomic.Pointer[pem.Block]
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/finalize" {
			check(pem.Encode(w, certificate.Load()))
			return
		}
		var message struct{ Payload, CSR string }
		check(json.NewDecoder(r.Body).Decode(&message))
		check(json.Unmarshal(decode(message.Payload), &message))
		request, err := x509.ParseCertificateRequest(decode(message.CSR))
		check(err)
		signer, err := newPrivateKey()
		check(err)
		if otherKey {
			request.PublicKey = signer.Public()
		}
		template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, request.PublicKey, signer.PrivateKey)
		check(err)
		certificate.Store(&pem.Block{Type: pemCertificate, Bytes: der})
		_, _ = fmt.Fprintf(w, `{"status": "valid", "certificate": "https://%s/finalize/result"}`, r.Host)
	}
}
