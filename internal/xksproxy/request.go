package xksproxy

import (
	"strings"

	"github.com/go-json-experiment/json"

	"keyward/internal/api/xks"
)

// maxMetadataValue is the longest ARN. It also limits the other values, and so the audit line.
const maxMetadataValue = 2048

// request is a call with its arguments.
type request struct {
	call     xks.Call
	keyID    string
	metadata xks.RequestMetadata

	aad        []byte
	plaintext  []byte         // of Encrypt
	integrity  bool           // of Encrypt
	ciphertext xks.Ciphertext // of Decrypt
}

// parse reads a request to the store with the path prefix. With an error, it still returns the fields that it has read, for the audit line.
func parse(prefix, path string, body []byte) (r request, err error) {
	if r.call, r.keyID = route(prefix, path); r.call == "" {
		return r, xks.Errorf(xks.InvalidURIPath, "The path does not match any operation of this key store.")
	}
	var common xks.Request
	var encrypt xks.EncryptRequest
	var decrypt xks.DecryptRequest
	switch r.call {
	case xks.Encrypt:
		err = json.Unmarshal(body, &encrypt)
		r.metadata, r.aad, r.plaintext, r.integrity = encrypt.Metadata, encrypt.AAD, encrypt.Plaintext, encrypt.IntegrityAlgorithm != ""
	case xks.Decrypt:
		err = json.Unmarshal(body, &decrypt)
		r.metadata, r.aad, r.ciphertext = decrypt.Metadata, decrypt.AAD, decrypt.Ciphertext
	default:
		err = json.Unmarshal(body, &common)
		r.metadata = common.Metadata
	}
	tooLong := cutValues(&r.metadata)
	if err != nil { // its text may quote the body
		return r, xks.Errorf(xks.Validation, "The body is not valid JSON for %s.", r.call)
	}
	if tooLong {
		return r, xks.Errorf(xks.Validation, "A value in requestMetadata has more than %d characters.", maxMetadataValue)
	}
	if err := r.checkMetadata(); err != nil {
		return r, err
	}
	switch {
	case r.integrity && encrypt.IntegrityAlgorithm != xks.SHA256:
		err = xks.Errorf(xks.Validation, "ciphertextDataIntegrityValueAlgorithm must be %s.", xks.SHA256)
	case r.call == xks.Encrypt:
		err = checkData(encrypt.Algorithm, "plaintext", r.plaintext, r.aad)
	case r.call == xks.Decrypt && !r.ciphertext.WellFormed():
		err = xks.Errorf(xks.Validation, "initializationVector, authenticationTag or ciphertextMetadata has a wrong length.")
	case r.call == xks.Decrypt:
		err = checkData(decrypt.Algorithm, "ciphertext", r.ciphertext.Data, r.aad)
	}
	return r, err
}

// route returns the call that a path names, or "".
func route(prefix, path string) (call xks.Call, keyID string) {
	rest, ours := strings.CutPrefix(path, prefix)
	if ours && rest == xks.GetHealthStatus.Path("") {
		return xks.GetHealthStatus, ""
	}
	keyID, _, _ = strings.Cut(strings.TrimPrefix(rest, "/keys/"), "/")
	for _, call := range []xks.Call{xks.Encrypt, xks.Decrypt, xks.GetKeyMetadata} {
		if ours && rest == call.Path(keyID) && xks.ValidKeyID(keyID) {
			return call, keyID
		}
	}
	return "", ""
}

// cutValues shortens values that are too long, because refused requests are recorded, too. It reports whether there were any.
func cutValues(m *xks.RequestMetadata) (cut bool) {
	for _, value := range []*string{&m.Operation, &m.RequestID, &m.PrincipalARN, &m.KeyARN, &m.SourceVPC, &m.SourceVPCE, &m.ViaService} {
		if len(*value) > maxMetadataValue {
			*value, cut = (*value)[:maxMetadataValue], true
		}
	}
	return cut
}

// checkMetadata accepts unknown operations, because AWS may add some.
func (r *request) checkMetadata() error {
	m := r.metadata
	switch {
	case m.Operation == "" || m.RequestID == "":
		return xks.Errorf(xks.Validation, "requestMetadata needs kmsOperation and kmsRequestId.")
	case m.PrincipalARN == "" && r.call != xks.GetHealthStatus:
		return xks.Errorf(xks.Validation, "requestMetadata needs awsPrincipalArn.")
	}
	return nil
}

func checkData(algorithm, member string, data, aad []byte) error {
	switch {
	case algorithm != xks.AESGCM:
		return xks.Errorf(xks.Validation, "encryptionAlgorithm must be %s.", xks.AESGCM)
	case len(data) == 0:
		return xks.Errorf(xks.Validation, "%s is missing.", member)
	case len(data) > xks.MaxData || len(aad) > xks.MaxAAD:
		return xks.Errorf(xks.UnsupportedOperation, "%s must not exceed %d bytes, and additionalAuthenticatedData must not exceed %d.", member, xks.MaxData, xks.MaxAAD)
	}
	return nil
}
