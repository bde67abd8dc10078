package cloudhsmcli

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/usertext"
)

// minBase64 is the length of the shortest file that is taken for Base64. Fewer random bytes could be Base64 by chance.
const minBase64 = 24

// fromBase64 decodes a file in Base64, as the AWS CLI and this command print binary values. It returns other contents unchanged.
func fromBase64(content []byte) []byte {
	text, err := usertext.Decode(content)
	if err != nil {
		return content
	}
	joined := strings.Trim(strings.Join(strings.Fields(string(text)), ""), `"`) // without --output text, the AWS CLI adds quotation marks
	decoded, err := base64.StdEncoding.DecodeString(joined)
	if err != nil || len(joined) < minBase64 {
		return content
	}
	return decoded
}

// isJSON reports whether a file is the whole answer of a command, instead of one of its values.
func isJSON(content []byte) bool {
	text, err := usertext.Decode(content)
	return err == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) && json.Valid(text)
}

// isDER reports whether der is exactly one value with the structure of *into, which it fills.
func isDER(der []byte, into any) bool {
	rest, err := asn1.Unmarshal(der, into)
	return err == nil && len(rest) == 0
}

// parsePublicKey returns the SubjectPublicKeyInfo of a public key in PEM, DER or Base64. The error for another file names the command that
// converts it.
func parsePublicKey(content []byte) ([]byte, error) {
	content = fromBase64(content)
	if der, ok := publicKeyInfo(content); ok {
		return der, nil
	}
	blocks, err := usertext.PEM(content)
	switch {
	case err == nil:
	case isJSON(content):
		return nil, errors.New("it is JSON; save only the key: aws kms get-public-key --key-id KEY --query PublicKey --output text > FILE.pub")
	case bytes.HasPrefix(content, []byte("ssh-")), bytes.HasPrefix(content, []byte("ecdsa-sha2-")):
		return nil, errors.New("it is an OpenSSH public key; convert it: ssh-keygen -e -m PKCS8 -f FILE > FILE.pem")
	default:
		return nil, err
	}
	// openssl ecparam writes the curve before the key.
	block := blocks[max(0, slices.IndexFunc(blocks, func(b *pem.Block) bool { return b.Type != "EC PARAMETERS" }))]
	if der, ok := publicKeyInfo(block.Bytes); ok {
		return der, nil
	}
	switch {
	case block.Type == "OPENSSH PRIVATE KEY":
		return nil, errors.New("it is an OpenSSH private key; extract the public key: " +
			"ssh-keygen -e -m PKCS8 -f FILE > FILE.pem")
	case strings.HasSuffix(block.Type, "PRIVATE KEY"):
		return nil, errors.New("it is a private key; extract the public key: openssl pkey -in FILE -pubout -out FILE.pub")
	case strings.HasSuffix(block.Type, "CERTIFICATE"):
		return nil, errors.New("it is a certificate; extract the public key: openssl x509 -in FILE -pubkey -noout -out FILE.pub")
	case strings.HasSuffix(block.Type, "CERTIFICATE REQUEST"):
		return nil, errors.New("it is a certificate signing request; extract the public key: openssl req -in FILE -pubkey -noout -out FILE.pub")
	}
	return nil, fmt.Errorf("its block %s has no public key", block.Type)
}

// publicKeyInfo returns the SubjectPublicKeyInfo of a public key in DER, which is one already or is in PKCS #1.
func publicKeyInfo(der []byte) ([]byte, bool) {
	if k, err := x509.ParsePKCS1PublicKey(der); err == nil {
		info, err := x509.MarshalPKIXPublicKey(k)
		return info, err == nil
	}
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	return der, isDER(der, &info)
}

// signatureFormatError explains a signature that has none of the forms of the key's signatures.
func signatureFormatError(signature []byte, expected string) error {
	if isJSON(signature) {
		return failf("%s: the file is JSON. Save only the signature: jq -r '.Signature // .data.signature' FILE > FILE.sig", textBadSignature)
	}
	return failf("%s: the signature has %d bytes, but signatures from this key %s. A file may be binary or Base64; "+
		"convert hexadecimal digits: sed 's/.*= //' FILE | xxd -r -p > FILE.sig", textBadSignature, len(signature), expected)
}
