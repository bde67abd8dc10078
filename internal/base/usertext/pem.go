package usertext

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// begin matches the first line of a PEM block. Errors name its label, so it must not match base64, which may be a key.
var begin = regexp.MustCompile(`-----BEGIN ([A-Z0-9 #]+)-----`)

// edge matches the first and last line of a PEM block, in which web pages and editors may have replaced the hyphens.
var edge = regexp.MustCompile(`[` + dashes + `]{2,}(BEGIN|END) ([A-Z0-9 #]+)[` + dashes + `]{2,}`)

// fileName matches a name with an extension. PEM and base64 have no dots.
var fileName = regexp.MustCompile(`^\s*[^\n]*\.\w{2,4}\s*$`)

// PEM returns the blocks in a text, at least one. Text around them, such as the comments of openssl, is ignored, and may have any encoding.
// The lines of a block may be indented, and be joined by spaces or by the two characters \n, as shells and variables leave them.
func PEM(data []byte) ([]*pem.Block, error) {
	decoded, err := Decode(data)
	if err != nil {
		if !begin.Match(data) {
			return nil, cmp.Or(binaryFormat(data), err)
		}
		decoded = data
	}
	text := edge.ReplaceAllString(Plain(string(decoded)), "-----$1 $2-----")
	if !strings.Contains(strings.TrimSpace(text), "\n") {
		text = strings.NewReplacer(`\r\n`, "\n", `\n`, "\n").Replace(text)
	}
	var blocks []*pem.Block
	for {
		at := begin.FindStringSubmatchIndex(text)
		if at == nil {
			break
		}
		kind := text[at[2]:at[3]]
		body, rest, found := strings.Cut(text[at[1]:], "-----END "+kind+"-----")
		if !found {
			return nil, fmt.Errorf("the -----END %s----- line is missing; copy the whole file", kind)
		}
		block, _ := pem.Decode([]byte("-----BEGIN " + kind + "-----\n" + lines(body) + "\n-----END " + kind + "-----\n"))
		if block == nil {
			return nil, fmt.Errorf("the lines after -----BEGIN %s----- are not base64; copy the file again", kind)
		}
		blocks, text = append(blocks, block), rest
	}
	switch {
	case len(blocks) > 0:
		return blocks, nil
	case strings.TrimSpace(text) == "":
		return nil, errors.New("it is empty")
	case fileName.MatchString(text):
		return nil, errors.New("it is a file name, not the file's contents; in the AWS CLI, write file:// before the name")
	case strings.HasPrefix(strings.TrimSpace(text), "LS0tLS1CRUdJTi"): // as in Secrets of Kubernetes
		return nil, errors.New("it is base64-encoded PEM; decode it: base64 -d FILE > FILE.pem")
	}
	return nil, errors.New("it is not in PEM format: a line like -----BEGIN CERTIFICATE----- or -----BEGIN PRIVATE " +
		"KEY----- is missing")
}

// binaryFormat names the binary format of a certificate or key, and the command that converts it. It returns nil for other data.
func binaryFormat(data []byte) error {
	switch first := firstElement(data); {
	case first == nil:
		return nil
	case bytes.HasPrefix(first, []byte{2, 1, 3}): // version 3
		return errors.New("it is a PKCS #12 file, not PEM; convert it: openssl pkcs12 -in FILE -nodes -out FILE.pem")
	case bytes.HasPrefix(first, []byte{2, 1}): // another version
		return errors.New("it is a private key in DER, not in PEM; convert it: openssl pkey -inform der -in FILE -out FILE.pem")
	case bytes.HasPrefix(first, objectID):
		return errors.New("it is a PKCS #7 file, not PEM; convert it: openssl pkcs7 -inform der -in FILE -print_certs -out FILE.pem")
	}
	return errors.New("it is in DER, not in PEM; convert it: openssl x509 -inform der -in FILE -out FILE.pem")
}

// objectID is the tag of an object identifier, with which PKCS #7 begins.
var objectID = []byte{6}

// firstElement returns the contents of an ASN.1 SEQUENCE, which all formats of certificates and keys are. The first element identifies the
// format. It returns nil for other data.
func firstElement(data []byte) []byte {
	if len(data) < 2 || data[0] != 0x30 {
		return nil
	}
	header := 2
	if data[1] > 0x80 {
		header += int(data[1] - 0x80) // bytes of the length
	}
	return data[min(header, len(data)):]
}

// lines returns the inner lines of a PEM block, each without surrounding spaces. Only the headers of old encrypted keys, which have a colon,
// contain spaces.
func lines(body string) string {
	if !strings.Contains(body, ":") {
		return strings.Join(strings.Fields(body), "\n")
	}
	all := strings.Split(strings.TrimSpace(body), "\n")
	for i, line := range all {
		all[i] = strings.TrimSpace(line)
	}
	return strings.Join(all, "\n")
}

// Certificates returns the certificates in a PEM text, at least one, in their order. Other blocks are an error: a private key does not
// belong there.
func Certificates(data []byte) ([]*x509.Certificate, error) {
	blocks, err := PEM(data)
	if err != nil {
		return nil, err
	}
	all := make([]*x509.Certificate, len(blocks))
	for i, block := range blocks {
		if all[i], err = Certificate(block); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Certificate returns the certificate in a PEM block. If the block holds something else, the error names it.
func Certificate(block *pem.Block) (*x509.Certificate, error) {
	switch {
	case strings.HasSuffix(block.Type, "CERTIFICATE REQUEST"):
		return nil, errors.New("it is a certificate signing request; send it to your CA, and use the certificate that the CA returns")
	case bytes.HasPrefix(firstElement(block.Bytes), objectID): // Windows labels it CERTIFICATE
		return nil, errors.New("it is in PKCS #7; convert it: openssl pkcs7 -in FILE -print_certs -out FILE.pem")
	case strings.HasSuffix(block.Type, " CERTIFICATE"): // such as TRUSTED CERTIFICATE
		return nil, fmt.Errorf("it contains a PEM block of type %s, which only openssl reads; convert it: "+
			"openssl x509 -in FILE -out FILE.pem", block.Type)
	case block.Type != "CERTIFICATE":
		return nil, fmt.Errorf("it contains a PEM block of type %s, which is not a certificate", block.Type)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("its certificate cannot be read: %w", err)
	}
	return certificate, nil
}

// Roots returns the certificates in a CA bundle, at least one. Like other TLS clients, it skips blocks that it cannot use.
func Roots(data []byte) (*x509.CertPool, error) {
	blocks, err := PEM(data)
	if err == nil {
		data, err = nil, errors.New("it does not contain a certificate")
		for _, block := range blocks {
			data = append(data, pem.EncodeToMemory(block)...)
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(data) {
		return nil, err
	}
	return roots, nil
}

// SameCertificates reports whether two PEM texts have the same certificates, whatever their order and the text around them.
func SameCertificates(a, b []byte) bool {
	first, err := Certificates(a)
	if err != nil {
		return false
	}
	second, err := Certificates(b)
	return err == nil && slices.EqualFunc(Chain(first), Chain(second), (*x509.Certificate).Equal)
}

// Chain returns certificates in the order that TLS needs, whatever the order in the file: first the one that issued none of the others, then
// its issuer, and so on. Certificates that do not belong to this chain follow.
func Chain(certificates []*x509.Certificate) []*x509.Certificate {
	issued := func(issuer, c *x509.Certificate) bool {
		return issuer != c && bytes.Equal(issuer.RawSubject, c.RawIssuer)
	}
	rest := slices.Clone(certificates)
	next := slices.IndexFunc(rest, func(c *x509.Certificate) bool {
		return !slices.ContainsFunc(rest, func(other *x509.Certificate) bool { return issued(c, other) })
	})
	var chain []*x509.Certificate
	for next >= 0 {
		last := rest[next]
		chain, rest = append(chain, last), slices.Delete(rest, next, next+1)
		next = slices.IndexFunc(rest, func(c *x509.Certificate) bool { return issued(c, last) })
	}
	return append(chain, rest...)
}
