package cloudhsm

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/fault"
)

type party struct {
	key  crypto.Signer
	cert *x509.Certificate
}

func (p party) pem() string { return PEM(p.cert.Raw) }

func mustKey(t testing.TB, curve elliptic.Curve) crypto.Signer {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// issued issues a certificate. Without an issuer it is self-signed. change may be nil.
func issued(t testing.TB, name string, key crypto.Signer, issuer *party, change func(*x509.Certificate)) party {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: origin, NotAfter: origin.AddDate(10, 0, 0), BasicConstraintsValid: true, IsCA: true,
	}
	if change != nil {
		change(template)
	}
	by := party{key, template}
	if issuer != nil {
		by = *issuer
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, key.Public(), by.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return party{key, cert}
}

func leaf(c *x509.Certificate) { c.BasicConstraintsValid, c.IsCA = false, false }

func TestInitializationChecks(t *testing.T) {
	hsm := mustKey(t, elliptic.P256())
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, hsm)
	if err != nil {
		t.Fatal(err)
	}
	csr := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	sign := func(ca party) string { return issued(t, "cluster", hsm, &ca, leaf).pem() }
	ca := func(key crypto.Signer, change func(*x509.Certificate)) party {
		return issued(t, "customer CA", key, nil, change)
	}
	rsaKey := func(bits int) crypto.Signer {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	root := ca(mustKey(t, elliptic.P256()), nil)
	middle := issued(t, "issuing CA", mustKey(t, elliptic.P384()), &root, nil)
	other := ca(mustKey(t, elliptic.P256()), nil)
	renamed := *root.cert
	renamed.RawSubject = middle.cert.RawSubject
	small, wide, edwards := ca(rsaKey(1024), nil), ca(rsaKey(2048), nil), ca(ed, nil)
	pss := ca(rsaKey(3072), func(c *x509.Certificate) { c.SignatureAlgorithm = x509.SHA384WithRSAPSS })
	narrow := ca(mustKey(t, elliptic.P224()), nil)
	notCA := ca(mustKey(t, elliptic.P256()), func(c *x509.Certificate) { c.IsCA = false })
	unconstrained := ca(mustKey(t, elliptic.P256()), func(c *x509.Certificate) {
		c.BasicConstraintsValid, c.IsCA, c.KeyUsage = false, false, x509.KeyUsageCertSign
	})
	bare := ca(mustKey(t, elliptic.P256()), func(c *x509.Certificate) { c.BasicConstraintsValid, c.IsCA = false, false })
	conflicting := ca(mustKey(t, elliptic.P256()), func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature })
	expired := ca(mustKey(t, elliptic.P256()), func(c *x509.Certificate) { c.NotAfter = origin.AddDate(0, 1, 0) })
	early := issued(t, "cluster", hsm, &root, func(c *x509.Certificate) { leaf(c); c.NotBefore = origin.AddDate(5, 0, 0) })
	stranger := issued(t, "cluster", mustKey(t, elliptic.P256()), &root, leaf)

	for name, test := range map[string]struct {
		signed, anchor string
		refusal        string // part of the message; empty: accepted
	}{
		"an ECDSA CA":                          {sign(root), root.pem(), ""},
		"an RSA CA":                            {sign(wide), wide.pem(), ""},
		"an RSA-PSS CA":                        {sign(pss), pss.pem(), ""},
		"an ordered chain":                     {sign(middle), middle.pem() + root.pem(), ""},
		"windows line ends":                    {strings.TrimSpace(strings.ReplaceAll(sign(root), "\n", "\r\n")), root.pem(), ""},
		"no certificate":                       {"hello", root.pem(), "SignedCert is not a PEM"},
		"nothing":                              {"", root.pem(), "SignedCert is not a PEM"},
		"garbage in PEM":                       {PEM([]byte("x")), root.pem(), "its certificate cannot be read"},
		"two signed certificates":              {sign(root) + sign(root), root.pem(), "exactly one"},
		"no anchor":                            {sign(root), "hello", "TrustAnchor is not a PEM"},
		"five in the anchor":                   {sign(root), strings.Repeat(root.pem(), 5), "more than 4"},
		"a large anchor":                       {sign(root), root.pem() + strings.Repeat("\n", 16<<10), "larger than"},
		"not self-signed":                      {sign(middle), middle.pem(), "not a self-signed"},
		"a chain in the wrong order":           {sign(middle), root.pem() + middle.pem(), "not an ordered chain"},
		"a chain of unrelated CAs":             {sign(middle), middle.pem() + other.pem(), "not issued by"},
		"two roots":                            {sign(root), root.pem() + root.pem(), "only its last"},
		"RSA of 1024 bits":                     {sign(small), small.pem(), "unsupported key"},
		"P-224":                                {sign(narrow), narrow.pem(), "unsupported key"},
		"Ed25519":                              {sign(edwards), edwards.pem(), "unsupported key"},
		"swapped":                              {root.pem(), sign(root), "SignedCert and TrustAnchor are swapped"},
		"the cluster's certificate twice":      {sign(root), sign(root), "TrustAnchor contains the cluster certificate, which"},
		"the request":                          {csr, root.pem(), "it is a certificate signing request"},
		"CA:FALSE":                             {sign(root), notCA.pem(), "CA:FALSE"},
		"extensions without basic constraints": {sign(root), unconstrained.pem(), "no Basic Constraints"},
		"key usage without certSign":           {sign(root), conflicting.pem(), "Key Usage conflicts"},
		"another key":                          {stranger.pem(), root.pem(), "does not certify the public key"},
		"no extensions":                        {sign(bare), bare.pem(), "no Basic Constraints"},
		"another CA":                           {sign(other), root.pem(), "not signed by TrustAnchor, but with the key of another CA"},
		"another issuer's name":                {sign(party{root.key, &renamed}), root.pem(), "names another issuer: CN=issuing CA instead of CN=customer CA"},
		"signed by the root, not the first":    {sign(root), middle.pem() + root.pem(), "not signed by TrustAnchor"},
		"not valid yet":                        {early.pem(), root.pem(), "SignedCert is not valid before"},
		"an expired CA":                        {sign(expired), expired.pem(), "TrustAnchor expired"},
	} {
		t.Run(name, func(t *testing.T) {
			signed, anchor, err := checkInitialization(csr, test.signed, test.anchor, origin.AddDate(1, 0, 0))
			f, _ := fault.As(err)
			switch {
			case test.refusal == "" && err != nil:
				t.Errorf("refused: %v", err)
			case test.refusal == "" && (strings.Count(signed+anchor, "\n-----END") != strings.Count(test.signed+test.anchor, "-----END") || strings.Contains(signed+anchor, "\r")):
				t.Errorf("the stored texts are %s%s", signed, anchor)
			case test.refusal != "" && (f == nil || f.Code != codeInvalid || !strings.Contains(f.Message, test.refusal)):
				t.Errorf("%v, want …%s…", err, test.refusal)
			}
		})
	}
}

// AWS's pattern for certificates has no colon, so it refuses comments. The reason says more than the pattern.
func TestCertificateCharacters(t *testing.T) {
	text := issued(t, "customer CA", mustKey(t, elliptic.P256()), nil, nil).pem()
	for saved, reason := range map[string]string{
		text: "", strings.ReplaceAll(text, "\n", "\r\n"): "", "The CA\n" + text: "",
		"\ufeff" + text: "byte order mark", "Certificate:\n" + text: "comment", text + "# the end": "comment",
		strings.ReplaceAll(text, "-----", "—–"): "character '—'",
		strings.ReplaceAll(text, "\n", `\n`):    `'\\'`,
	} {
		err := checkCharacters("signedCert", saved)
		if (err == nil) != (reason == "") || err != nil && !strings.Contains(err.Error(), reason) {
			t.Errorf("%.40q…: %v, want a reason about %q", saved, err, reason)
		}
	}
}

func FuzzInitialization(f *testing.F) {
	key := mustKey(f, elliptic.P256())
	ca := issued(f, "customer CA", key, nil, nil)
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		f.Fatal(err)
	}
	csr := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	f.Add(ca.pem(), ca.pem())
	f.Add("", "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n")
	f.Fuzz(func(t *testing.T, signed, anchor string) {
		_, _, err := checkInitialization(csr, signed, anchor, origin.AddDate(1, 0, 0))
		if _, is := fault.As(err); err != nil && !is {
			t.Errorf("not a refusal: %v", err)
		}
	})
}

func FuzzToken(f *testing.F) {
	a := &Authority{tokenKey: []byte("0123456789abcdef0123456789abcdef")}
	p := pageRequest{operation: "ListTags"}
	f.Add("")
	f.Add(a.token(p, "last"))
	f.Fuzz(func(t *testing.T, token string) {
		q := p
		q.token = token
		if last, err := a.openToken(q); err == nil && a.token(p, last) != token {
			t.Errorf("%q was accepted as a token", token)
		}
	})
}

// TestStateTables checks that the tables cover every state, that operations are refused in the wrong states, and that
// DELETED is final.
func TestStateTables(t *testing.T) {
	for from, next := range transitions {
		for _, to := range next {
			c := &Cluster{State: from}
			if err := c.enter(to, "why"); err != nil || c.State != to || c.StateMessage != "why" {
				t.Errorf("%s to %s: %v", from, to, err)
			}
			if _, known := transitions[to]; !known {
				t.Errorf("%s is not in the table", to)
			}
		}
		c := &Cluster{State: from}
		if err := c.enter("CREATE_IN_PROGRESS", ""); (err == nil) != (from == "CREATE_IN_PROGRESS") {
			t.Errorf("%s to CREATE_IN_PROGRESS: %v", from, err)
		}
		for operation, allowed := range permitted {
			err := permit(operation, c)
			if f, _ := fault.As(err); contains(allowed, c) == (err != nil) || (err != nil && !strings.Contains(f.Message, string(from))) {
				t.Errorf("%s in %s: %v", operation, from, err)
			}
		}
	}
	if len(transitions["DELETED"]) != 0 || len(hsmTransitions["DELETED"]) != 0 {
		t.Error("DELETED is not final")
	}
}

func contains[S ~[]E, E ~string](list S, c *Cluster) bool {
	for _, s := range list {
		if string(s) == string(c.State) {
			return true
		}
	}
	return false
}
