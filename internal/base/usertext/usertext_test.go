package usertext

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// utf16File returns what Windows saves as "Unicode".
func utf16File(text string, order binary.AppendByteOrder) []byte {
	file := order.AppendUint16(nil, 0xfeff)
	for _, unit := range utf16.Encode([]rune(text)) {
		file = order.AppendUint16(file, unit)
	}
	return file
}

func TestSecret(t *testing.T) {
	for _, c := range []struct{ saved, want string }{
		{"correct horse", "correct horse"},
		{"correct horse\n", "correct horse"},
		{"correct horse\r\n", "correct horse"},
		{"\xef\xbb\xbfcorrect horse\r\n", "correct horse"},
		{string(utf16File("großes Pferd 🐎\r\n", binary.LittleEndian)), "großes Pferd 🐎"},
		{string(utf16File("großes Pferd 🐎", binary.BigEndian)), "großes Pferd 🐎"},
		{" “correct\u00a0horse” \n\n", " “correct\u00a0horse” \n"}, // all of this may be meant
		{"\xff\x00\x01raw", "\xff\x00\x01raw"},

		// Random passphrases can begin with a byte order mark, and seals depend on these results.
		{"\xef\xbb\xbfgro\xdf\n", "\xef\xbb\xbfgro\xdf\n"},
		{"\xff\xfea\x00b", "\xff\xfea\x00b"},
		{"\xff\xfe\x00\xdc\x00\xdc", "\ufffd\ufffd"},
	} {
		if got := string(Secret([]byte(c.saved))); got != c.want {
			t.Errorf("Secret(%q) = %q, want %q", c.saved, got, c.want)
		}
	}
}

func TestValue(t *testing.T) {
	for _, text := range []string{"/srv/kw", " /srv/kw\r\n", "\ufeff/srv/kw", "\u00a0/srv/kw\u00a0"} {
		if value, err := Value(text); value != "/srv/kw" || err != nil {
			t.Errorf("Value(%q) = %q, %v", text, value, err)
		}
	}
	for text, reason := range map[string]string{
		`"/srv/kw"`: `quotation mark "`, "“/srv/kw”": "quotation mark “", "/srv\n/kw": "a line break", "/srv/kw\x1b[0m": "an escape character",
		"/srv\u200b/kw": "U+200B", "/srv\x00": "a NUL character",
	} {
		if value, err := Value(text); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("Value(%q) = %q, %v, want an error about %s", text, value, err, reason)
		}
	}
}

// chain returns a leaf, its issuer and the root.
func chain(t testing.TB) []*x509.Certificate {
	t.Helper()
	var certificates []*x509.Certificate
	var issuer *x509.Certificate
	var issuerKey *ecdsa.PrivateKey
	for i, name := range []string{"root", "intermediate", "leaf"} {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		template := &x509.Certificate{
			SerialNumber: big.NewInt(int64(i + 1)), Subject: pkix.Name{CommonName: name},
			NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour), IsCA: name != "leaf", BasicConstraintsValid: true,
		}
		if issuer == nil {
			issuer, issuerKey = template, key
		}
		der, err := x509.CreateCertificate(rand.Reader, template, issuer, &key.PublicKey, issuerKey)
		if err != nil {
			t.Fatal(err)
		}
		made, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		certificates, issuer, issuerKey = append([]*x509.Certificate{made}, certificates...), made, key
	}
	return certificates
}

func encode(certificates ...*x509.Certificate) string {
	var text strings.Builder
	for _, c := range certificates {
		text.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text.String()
}

func TestCertificates(t *testing.T) {
	all := chain(t)
	clean := encode(all...)
	for name, saved := range map[string]string{
		"clean":                   clean,
		"a byte order mark":       "\ufeff" + clean,
		"UTF-16":                  string(utf16File(clean, binary.LittleEndian)),
		"CRLF without a last one": strings.TrimSpace(strings.ReplaceAll(clean, "\n", "\r\n")),
		"comments":                "Certificate:\n    Version: 3 (0x2)\n" + clean + "\nthe end",
		"comments in Latin-1":     "subject=O=M\xfcller\n" + clean,
		"indented":                "    " + strings.ReplaceAll(clean, "\n", "\n    "),
		"no-break spaces":         "\u00a0" + strings.ReplaceAll(clean, "\n", "\n\u00a0"),
		"one line with spaces":    strings.ReplaceAll(clean, "\n", " "),
		"dashes of a web page":    strings.ReplaceAll(clean, "-----", "—–"),
		"one line with \\n":       strings.ReplaceAll(clean, "\n", `\n`),
	} {
		got, err := Certificates([]byte(saved))
		if err != nil || !slices.EqualFunc(got, all, (*x509.Certificate).Equal) {
			t.Errorf("%s: %d certificates, %v", name, len(got), err)
		}
	}
	key, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{0xab}, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	for reason, saved := range map[string]string{
		"in DER":                    string(all[0].Raw),
		"private key in DER":        string(key),
		"PKCS #12":                  "\x30\x82\x0b\x01\x02\x01\x03\x30\x82\x0a\xc7",
		"PKCS #7":                   "\x30\x82\x03\x01\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02",
		"UTF-8":                     "\xff\xd8\xff\xe0",
		"-----END CERTIFICATE-----": clean[:len(clean)-40],
		"not base64":                strings.Replace(clean, "MII", "M?I", 1),
		"is empty":                  "\ufeff\r\n",
		"not in PEM":                "MIIBdTCCARugAwIBAgIBAzAKBggqhkjOPQQDAjAXMRUwEwYDVQQDEwxpbnRlcm1l",
		"signing request":           string(pem.EncodeToMemory(&pem.Block{Type: "NEW CERTIFICATE REQUEST", Bytes: []byte("x")})),
		"openssl pkcs7 -in":         string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte{0x30, 3, 6, 1, 1}})),
		"write file://":             "./customerCA.crt\n",
		"base64 -d":                 base64.StdEncoding.EncodeToString([]byte(clean)),
		"openssl x509 -in":          strings.ReplaceAll(clean, " CERTIFICATE", " TRUSTED CERTIFICATE"),
		"PRIVATE KEY":               string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("x")})),
		"cannot be read":            string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("x")})),
	} {
		if _, err := Certificates([]byte(saved)); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("the error is %v, want one about %q", err, reason)
		}
	}
}

// A key whose first line lost its end must not be taken for the label, which errors name.
func TestErrorsHaveNoKey(t *testing.T) {
	_, err := PEM([]byte("-----BEGIN PRIVATE KEY MC4CAQAwBQYDK2Vw-----END PRIVATE KEY-----"))
	if err == nil || strings.Contains(err.Error(), "MC4") {
		t.Errorf("the error is %v", err)
	}
}

func TestRoots(t *testing.T) {
	all, want := chain(t), x509.NewCertPool()
	for _, c := range all {
		want.AddCert(c)
	}
	text := encode(all...)
	for name, data := range map[string][]byte{
		"byte order mark":         []byte("\ufeff" + text),
		"UTF-16":                  utf16File(text, binary.LittleEndian),
		"a block that is cut off": []byte(text + text[:100]),
	} {
		if got, err := Roots(data); err != nil || !got.Equal(want) {
			t.Errorf("%s: not all certificates: %v", name, err)
		}
	}
	if _, err := Roots([]byte("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n")); err == nil {
		t.Error("a file without a certificate is accepted")
	}
}

func TestSameCertificates(t *testing.T) {
	all := chain(t)
	text := []byte(encode(all...))
	if other := "\ufeffthe chain:\r\n" + encode(all[2], all[0], all[1]); !SameCertificates(text, []byte(other)) {
		t.Error("another order and a comment make a difference")
	}
	for _, other := range []string{encode(all[:2]...), encode(chain(t)...), ""} {
		if SameCertificates(text, []byte(other)) || SameCertificates([]byte(other), text) {
			t.Errorf("these are the same certificates:\n%s", other)
		}
	}
}

// FuzzCertificates checks that certificates survive encoding and parsing.
func FuzzCertificates(f *testing.F) {
	all := chain(f)
	f.Add([]byte(encode(all...)))
	f.Add([]byte("\ufeff" + strings.ReplaceAll(encode(all[0]), "\n", " ")))
	f.Add([]byte("-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"))
	f.Add([]byte{0x30, 0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := Certificates(data)
		if (err == nil) != (len(list) > 0) {
			t.Errorf("%d certificates, %v", len(list), err)
		}
		if err == nil && !SameCertificates(data, []byte(encode(list...))) {
			t.Errorf("%d certificates became others", len(list))
		}
	})
}

func TestChain(t *testing.T) {
	all := chain(t)
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 0, 2}, {2, 0, 1}} {
		var mixed []*x509.Certificate
		for _, i := range order {
			mixed = append(mixed, all[i])
		}
		if got := Chain(mixed); !slices.EqualFunc(got, all, (*x509.Certificate).Equal) {
			t.Errorf("order %v gives %v, %v, %v", order, got[0].Subject, got[1].Subject, got[2].Subject)
		}
	}
	if root := all[2:]; len(Chain(root)) != 1 {
		t.Error("a root alone is not a chain of one")
	}
}

func TestNearest(t *testing.T) {
	known := []string{"aliases", "enabled", "material"}
	for written, want := range map[string]string{"Alias": "aliases", "enable": "enabled", "matrial": "material", "colour": "", "": ""} {
		if got := Nearest(written, known); got != want {
			t.Errorf("Nearest(%q) = %q, want %q", written, got, want)
		}
	}
}
