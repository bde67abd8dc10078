//go:build long

package doctor

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

// TestExternalKeyStore causes the failures of a proxy one after the other, and examines the store while it is connected.
func TestExternalKeyStore(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	p := xkstest.Start(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: append(p.Flags(t), "--empty")})
	made, err := i.KMS().CreateCustomKeyStore(t.Context(), xkstest.Store("external"))
	if err != nil {
		t.Fatal(err)
	}
	if out, status := run(t, i, nil, "admin", "create-key-store", "external", "--to", t.TempDir()); status == 0 {
		t.Errorf("create-key-store took the store for one with a cluster: %s", out)
	}
	// repair runs the printed commands. The last one fails if the store does not connect.
	repair := func(want string) {
		t.Helper()
		k, _ := examine(t, i)
		script := []string{"true"}
		for _, s := range k.Repair {
			if s.Command != "" {
				script = append(script, s.Command)
			}
		}
		i.Shell(t.TempDir(), strings.Join(script, " &&\n")+" || true", "")
		if k, _ = examine(t, i); first(k) != want {
			t.Fatalf("after the repair: %+v, want %q", k.Findings, want)
		}
	}
	refusal := func(name xks.ErrorName) http.HandlerFunc { return xkstest.Answer(&xks.Error{Name: name}) }
	p.Misbehave(refusal(xks.AuthenticationFailed))
	repair("proxy-credential")
	p.Misbehave(nil)
	repair("")
	key, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{
		Origin: types.OriginTypeExternalKeyStore, CustomKeyStoreId: made.CustomKeyStoreId, XksKeyId: aws.String("payroll"),
	})
	if err != nil {
		t.Fatal(err)
	}
	var variables []string
	finds := func(want string, args ...string) {
		t.Helper()
		out, status := run(t, i, variables, append([]string{"doctor", "--json"}, args...)...)
		var r diagnosis.Report
		if err := json.Unmarshal([]byte(out), &r); err != nil || first(r.KeyStores[0]) != want || (status == 0) != (want == "") {
			t.Errorf("want %q, got status %d, %v:\n%s", want, status, err, out)
		}
	}
	withKey := []string{"--key", *key.KeyMetadata.KeyId}
	onlyFor := func(call string, name xks.ErrorName) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, call) {
				refusal(name)(w, r)
			} else {
				p.Behave(w, r)
			}
		}
	}

	p.Misbehave(onlyFor("/encrypt", xks.KeyNotFound))
	finds("external-key-missing", withKey...)
	finds("external-key-missing") // in the audit trail
	p.Misbehave(nil)
	finds("", withKey...)
	p.Generation.Store(1)
	finds("external-key-replaced", withKey...)
	p.Generation.Store(0)
	finds("") // although the audit trail has the refusal
	_, encrypter := user(t, i, "encrypter", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["kms:Describe*","kms:List*","kms:Encrypt"],"Resource":"*"}]}`)
	out, status := run(t, i, encrypter, append([]string{"doctor"}, withKey...)...)
	if status != 0 || !strings.Contains(keywardtest.Unwrap(out), "allow kms:Decrypt") || !strings.Contains(keywardtest.Unwrap(out), "allow keyward:GetProxyHealth") {
		t.Errorf("want status 0 and both missing permissions, got status %d:\n%s", status, out)
	}
	// Without lookups, which CloudTrail throttles, a diagnosis is quick and finds no earlier failure.
	_, variables = user(t, i, "examiner", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["kms:*","keyward:GetProxyHealth"],"Resource":"*"}]}`)
	for _, c := range []struct {
		call string
		name xks.ErrorName
		want string
	}{
		{"/encrypt", xks.InvalidState, "external-key-disabled"},
		{"/decrypt", xks.InvalidKeyUsage, "external-key-usage"},
		{"/encrypt", xks.AccessDenied, "proxy-denies"},
		{"/encrypt", xks.UnsupportedOperation, "proxy-unsupported"},
		{"/encrypt", xks.DependencyTimeout, "manager-timeout"},
		{"/encrypt", xks.Internal, "manager-unreachable"},
		{"", xks.Validation, "proxy-invalid-response"},
		{"", xks.InvalidState, "manager-unavailable"},
		{"", xks.AuthenticationFailed, "proxy-credential"},
		{"", xks.InvalidURIPath, "proxy-path"},
		{"", xks.Throttling, "proxy-throttles"},
	} {
		p.Misbehave(onlyFor(c.call, c.name))
		finds(c.want, withKey...)
	}
	p.Misbehave(onlyFor("/decrypt", xks.KeyNotFound))
	finds("external-key-missing") // without a use
	p.Misbehave(nil)
	p.Generation.Store(1)
	finds("external-key-replaced")
	p.Generation.Store(0)
	finds("")
	p.Misbehave(xkstest.Answer(xks.ErrNoAuditLine))
	finds("proxy-audit")
	p.Misbehave(xkstest.Answer("no object"))
	finds("proxy-invalid-response")
	p.Misbehave(xkstest.Answer(xkstest.Health(xks.Unavailable)))
	finds("manager-unavailable")
	p.Misbehave(xkstest.Hang)
	finds("proxy-timeout")
	p.Misbehave(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	finds("proxy-unreachable")
	p.Close()
	finds("proxy-unreachable")

	l, err := net.Listen("tcp", p.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	plain := &httptest.Server{Listener: l, Config: &http.Server{Handler: p}} //nolint:gosec // only KMS calls it
	plain.Start()
	defer plain.Close()
	finds("proxy-tls")
}

// first returns the ID of the first finding, or "".
func first(k diagnosis.KeyStore) string {
	if len(k.Findings) == 0 {
		return ""
	}
	return k.Findings[0].Id
}
