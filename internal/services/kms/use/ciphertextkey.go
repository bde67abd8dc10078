package use

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

const keyTokenPurpose = "key IDs in events"

// KeyIDHash identifies a ciphertext's key in the event of a denied call, if the caller's account has
// no such key. The doctor compares it with the account's deleted keys.
func KeyIDHash(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:])
}

// recordCiphertextKey tells the doctor which key a failed call needed. The ciphertext must be genuine.
//
// A key outside the caller's account gets a hash and an encrypted ID, whether or not it exists. So
// the event reveals neither, except to those who may call TraceCiphertext.
func (s *Service) recordCiphertextKey(call *operation.Call, c *keys.Blob, key *access.Target) {
	if key.Account == call.Scope.Account {
		call.Event.Additional.Add("ciphertextKeyId", key.ARN)
		return
	}
	if !c.IsMarked() { // it counts as genuine only if its key exists
		return
	}

	id := c.Header.KeyID()
	call.Event.Additional.Add("ciphertextKeyIdHash", KeyIDHash(id))

	if token, err := s.Root.Seal(keyTokenPurpose, []byte(id)); err == nil { // the call fails in any case
		call.Event.Additional.Add("ciphertextKeyToken", base64.StdEncoding.EncodeToString(token))
	}
}

// hideKey returns the error for a ciphertext whose key the caller may not use. Anybody can forge an
// unmarked one, so with another account's key it must fail as it would without any key.
func hideKey(call *operation.Call, c *keys.Blob, key *access.Target, denial error) error {
	if !c.IsMarked() && key.Account != call.Scope.Account && fault.Is(denial, "AccessDeniedException") {
		return exception.InvalidCiphertext(keys.ErrMark)
	}
	return denial
}

// recordMissingMaterial notes that the installation has issued a ciphertext under key material that
// its key no longer knows, as after the restore of an older backup.
func recordMissingMaterial(call *operation.Call, p *parsed) {
	if p.IsMarked() && p.key.MaterialOf(&p.Header) == nil {
		call.Event.Additional.Add("missingKeyMaterialId", p.Header.MaterialIDPrefix())
	}
}

// OpenKeyToken returns the key ID in the ciphertextKeyToken of an event.
func (s *Service) OpenKeyToken(token []byte) (string, error) {
	id, err := s.Root.Open(keyTokenPurpose, token)
	if err != nil {
		return "", fmt.Errorf("kms: opening a key token: %w", err)
	}
	return string(id), nil
}

// genuineKey returns the key of a ciphertext that this installation has issued. That key may be missing.
func (s *Service) genuineKey(
	ctx context.Context, call *operation.Call, ciphertext []byte,
) (blob keys.Blob, key access.Target, ok bool) {
	blob, err := keys.ParseBlob(ciphertext)
	if err == nil {
		key, err = s.keyOf(ctx, call, &blob)
	}
	return blob, key, err == nil && s.Marks.Check(&blob, key.Key) == nil
}
