package attestation

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func newKey() *ecdsa.PrivateKey { return must.Get(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)) }

// draft is a document before it is signed. Like AWS's, it has a root, three CAs and a signer.
type draft struct {
	payload
	templates [5]x509.Certificate
	// signers has the keys that sign the five certificates, and then the document.
	signers [6]*ecdsa.PrivateKey
}

// issue returns a document and its root.
func issue(change func(*draft)) ([]byte, []*x509.Certificate) {
	d := draft{payload: payload{Enclave: Enclave{ModuleID: "m", PCRs: map[int][]byte{0: make([]byte, 48)}}, Digest: "SHA384", Timestamp: now.UnixMilli()}}
	for n := range d.templates {
		d.signers[n+1] = newKey()
		d.templates[n] = x509.Certificate{
			Subject: pkix.Name{CommonName: strconv.Itoa(n)}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour),
			BasicConstraintsValid: true, IsCA: n < 4, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		}
	}
	d.signers[0] = d.signers[1]
	keys := slices.Clone(d.signers[1:])
	change(&d)
	var chain [][]byte
	for n, key := range keys {
		chain = append(chain, must.Get(x509.CreateCertificate(rand.Reader, &d.templates[n], &d.templates[max(n-1, 0)], key.Public(), d.signers[n])))
	}
	if d.Certificate = chain[4]; d.Bundle == nil {
		d.Bundle = chain[:4]
	}
	return must.Get(sign(d.signers[5], d.payload)), must.Get(x509.ParseCertificates(chain[0]))
}

func verify(data []byte, roots []*x509.Certificate) (*Enclave, error) {
	d, err := Parse(data)
	if err != nil {
		return nil, err
	}
	return d.Verify(roots, now)
}

func TestVerify(t *testing.T) {
	const valid = "<nil>"
	for _, c := range []struct {
		name, want string
		change     func(*draft)
	}{
		{"unchanged", valid, func(*draft) {}},
		{"five minutes old", valid, func(d *draft) { d.Timestamp -= 300_000 }},
		{"older", "age limit", func(d *draft) { d.Timestamp -= 300_001 }},
		{"from the future", "in the future", func(d *draft) { d.Timestamp += 300_001 }},
		{"signed by another key", "invalid signature", func(d *draft) { d.signers[5] = newKey() }},
		{"forged signer", "invalid certificate chain", func(d *draft) { d.signers[4] = newKey() }},
		{"forged CA under the root", "invalid certificate chain", func(d *draft) { d.signers[1] = newKey() }},
		{"path too long", "invalid certificate chain", func(d *draft) { d.templates[1].MaxPathLen = 1 }},
		{"expired root", "has expired", func(d *draft) { d.templates[0].NotAfter = now.Add(-time.Second) }},
		{"expired CA", "has expired", func(d *draft) { d.templates[2].NotAfter = now.Add(-time.Second) }},
		{"early signer", "not valid yet", func(d *draft) { d.templates[4].NotBefore = now.Add(time.Second) }},
		{"issuer is no CA", "may not sign certificates", func(d *draft) { d.templates[3].IsCA = false }},
		{"CA without usage", "may not sign certificates", func(d *draft) { d.templates[3].KeyUsage = 0 }},
		{"signer is a CA", "may not sign documents", func(d *draft) { d.templates[4].IsCA = true }},
		{"signer without usage", "may not sign documents", func(d *draft) { d.templates[4].KeyUsage = 0 }},
		{"repeated subject", "do not form a chain", func(d *draft) { d.templates[3].Subject = d.templates[1].Subject }},
		{"large certificate", "more than 1024", func(d *draft) { d.templates[4].SubjectKeyId = make([]byte, 1000) }},
		{"no bundle", "cabundle", func(d *draft) { d.Bundle = [][]byte{} }},
		{"long bundle", "cabundle", func(d *draft) { d.Bundle = make([][]byte, 7) }},
		{"no module", "missing", func(d *draft) { d.ModuleID = "" }},
		{"no PCRs", "missing", func(d *draft) { d.PCRs = nil }},
		{"PCR 32", "no PCR 32", func(d *draft) { d.PCRs[32] = d.PCRs[0] }},
		{"short PCR", "has 1 bytes", func(d *draft) { d.PCRs[0] = []byte{1} }},
		{"other digest", "SHA384", func(d *draft) { d.Digest = "SHA256" }},
		{"large nonce", "more than 1024", func(d *draft) { d.Nonce = make([]byte, 1025) }},
		{"large document", "document has more than", func(d *draft) { d.ModuleID = strings.Repeat("m", 16<<10) }},
		{"NitroTPM", "NitroTPM", func(d *draft) { d.TPMPCRs = []byte{0xa0} }},
	} {
		if _, err := verify(issue(c.change)); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

func TestRootsWithTheSameName(t *testing.T) {
	document, own := issue(func(*draft) {})
	_, other := issue(func(*draft) {})
	for _, roots := range [][]*x509.Certificate{nil, other} {
		if _, err := verify(document, roots); !strings.Contains(fmt.Sprint(err), "does not trust") {
			t.Errorf("with %d other roots: %v", len(roots), err)
		}
	}
	if _, err := verify(slices.Concat(sign1Tag, document), append(other, own...)); err != nil {
		t.Errorf("a tagged document, with both roots: %v", err)
	}
}

// FuzzDocument checks that no changed document attests another enclave.
func FuzzDocument(f *testing.F) {
	ca := must.Get(NewTestCA(secret.New([]byte("the same in all processes of the fuzzer"))))
	roots := []*x509.Certificate{ca.Root}
	document := must.Get(ca.Attest([]byte("the key"), nil, now))
	want := must.Get(verify(document, roots))
	f.Add(document)
	f.Add(bytes.Replace(document, []byte("the key"), []byte("another"), 1))
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := verify(data, roots); err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("attested: %+v", got)
		}
	})
}

func BenchmarkVerify(b *testing.B) {
	document, roots := issue(func(*draft) {})
	for b.Loop() {
		must.Get(verify(document, roots))
	}
}
