package xksproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"keyward/internal/api/sigv4"
	"keyward/internal/api/wire/httpserver"
	"keyward/internal/api/xks"
)

// ServeHTTP checks the signature before the path, so strangers learn no path. They leave no audit line, so they cannot fill the disk.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		p.serveOther(w, r)
		return
	}
	began := time.Now()
	var req request
	var result any
	signed, err := p.authenticate(w, r)
	if err == nil {
		if req, err = parse(signed.settings.Path, r.URL.EscapedPath(), signed.body); err == nil {
			result, err = p.perform(context.WithoutCancel(r.Context()), signed.settings, &req) // completed even if the client leaves
		}
		err = p.record(r, signed.accessKeyID, &req, began, p.refusal(&req, err))
	}
	status, name := http.StatusOK, xks.ErrorName("")
	if err != nil {
		result = p.refusal(&req, err)
		name = xks.NameOf(result.(error))
		status = name.Status()
	}
	p.Metrics.ObserveCall(xks.SigningName, cmp.Or(string(req.call), "other"), string(name), time.Since(began))
	w.Header().Set("Content-Type", "application/json")
	var body bytes.Buffer
	_ = json.NewEncoder(&body).Encode(result) // the protocol's types can always be encoded
	w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	w.WriteHeader(status)
	_, _ = body.WriteTo(w) // fails only if the client has gone
}

// serveOther answers the health checks of load balancers. A disabled store passes, so that the KMS gets the reason of its refusal.
func (p *Proxy) serveOther(w http.ResponseWriter, r *http.Request) {
	_ = readBody(w, r, io.Discard) // the answer does not depend on it
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if r.URL.Path != "/healthz" || !reads {
		w.Header().Set("Allow", http.MethodPost)
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	switch _, err := p.settings.get(); {
	case err != nil:
		http.Error(w, "the settings cannot be read", http.StatusServiceUnavailable)
	case !p.audit.works():
		http.Error(w, "the audit log cannot be written", http.StatusServiceUnavailable)
	case !p.health.Load().Usable():
		http.Error(w, "no HSM is available", http.StatusServiceUnavailable)
	default:
		_, _ = io.WriteString(w, "ok\n") // fails only if the client has gone
	}
}

// readBody copies at most xks.MaxBody bytes.
func readBody(w http.ResponseWriter, r *http.Request, to io.Writer) error {
	if _, err := io.Copy(to, httpserver.LimitBody(r.Body, xks.MaxBody)); err != nil {
		w.Header().Set("Connection", "close")
		_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // otherwise the usual time limit applies
		return xks.Errorf(xks.Validation, "The body is incomplete, or has more than %d bytes.", xks.MaxBody)
	}
	return nil
}

// authenticated is a request with a valid signature.
type authenticated struct {
	settings    *Settings
	accessKeyID string
	body        []byte
}

// authenticate keeps the body in memory only if the head names a credential of the store.
func (p *Proxy) authenticate(w http.ResponseWriter, r *http.Request) (a authenticated, err error) {
	signed := &sigv4.Request{Method: r.Method, Path: r.URL.EscapedPath(), RawQuery: r.URL.RawQuery, Host: r.Host, Header: r.Header}
	signature, err := sigv4.Parse(signed)
	if err == nil {
		err = cmp.Or(signature.CheckScope(signed, xks.SigningName), signature.CheckTime(time.Now()))
	}
	if err == nil {
		_, _, err = p.credential(signature)
	}
	if err != nil {
		return a, cmp.Or(readBody(w, r, io.Discard), p.unauthenticated(r, err))
	}
	var body bytes.Buffer
	body.Grow(int(min(r.ContentLength, xks.MaxBody)) + bytes.MinRead) // growing in steps would leave garbage of the same size
	if err := readBody(w, r, &body); err != nil {
		return a, err
	}
	signed.Body = body.Bytes()
	settings, credential, err := p.credential(signature) // again, because the body may have taken seconds
	if err == nil {
		err = signature.Verify(signed, settings.signingKeys.Key(credential.Secret.Bytes, signature.Credential))
	}
	if err != nil {
		return a, p.unauthenticated(r, err)
	}
	return authenticated{settings, credential.AccessKeyID, signed.Body}, nil
}

// credential returns the current settings, and the credential that a signature names.
func (p *Proxy) credential(signature *sigv4.Signature) (*Settings, Credential, error) {
	s, err := p.settings.get()
	if err != nil {
		return nil, Credential{}, err
	}
	n := slices.IndexFunc(s.Credentials, func(c Credential) bool { return c.AccessKeyID == signature.AccessKeyID })
	if n < 0 || signature.Presigned {
		return nil, Credential{}, sigv4.ErrUnknownKey
	}
	return s, s.Credentials[n], nil
}

// unauthenticated logs why a signature was refused, and returns the refusal. It returns other errors unchanged.
func (p *Proxy) unauthenticated(r *http.Request, err error) error {
	if _, ok := errors.AsType[*sigv4.Error](err); !ok {
		return err
	}
	if p.strangerLines.Admit(time.Now()) {
		p.Log.Warn("refused a request's signature", "source", r.RemoteAddr, "reason", fmt.Sprintf("%.200s", err))
	}
	return xks.Errorf(xks.AuthenticationFailed, "The request has no valid signature.")
}

// record writes the audit line. It returns the call's error, or its own: no result leaves without its line.
func (p *Proxy) record(r *http.Request, accessKeyID string, req *request, began time.Time, outcome error) error {
	err := p.audit.record(&AuditLine{
		Time: began.UTC(), Source: r.RemoteAddr, AccessKeyID: accessKeyID, Call: req.call, KeyID: req.keyID, Metadata: req.metadata,
		Outcome: cmp.Or(string(xks.NameOf(outcome)), "OK"), Milliseconds: float64(time.Since(began).Microseconds()) / 1000,
	})
	if err != nil {
		p.logFailure(req, fmt.Errorf("writing the audit line: %w", err))
		return xks.ErrNoAuditLine
	}
	return outcome
}

// refusal returns err as an *xks.Error, or nil. The text of an unexpected error goes only to the log.
func (p *Proxy) refusal(req *request, err error) error {
	if err == nil {
		return nil
	}
	if refusal, ok := errors.AsType[*xks.Error](err); ok {
		return refusal
	}
	p.logFailure(req, err)
	if errors.Is(err, context.DeadlineExceeded) {
		return xks.Errorf(xks.DependencyTimeout, "No HSM responded in time.")
	}
	return xks.Errorf(xks.Internal, "The request failed. See the proxy log for the cause.")
}

func (p *Proxy) logFailure(req *request, err error) {
	if p.failureLines.Admit(time.Now()) {
		p.Log.Error("a request failed", "call", req.call, "key", req.keyID, "request", req.metadata.RequestID, "error", err)
	}
}
