package cloudhsmcli

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"slices"
	"strings"

	"keyward/internal/hsm/hsmproto"
)

// TokenFile contains either a request for quorum approval or the challenges of a login with MFA.
type TokenFile struct {
	path       string
	approval   approvalFile
	challenges challengeFile
}

// OpenTokenFile reads a file that needs a signature.
func OpenTokenFile(path string) (*TokenFile, error) {
	f := &TokenFile{path: path}
	for _, content := range []any{&f.approval, &f.challenges} {
		if err := readTokenFile(path, content); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// Request returns the text that Approve signs. It is empty in a file with challenges.
func (f *TokenFile) Request() string { return string(f.approval.ApprovalData) }

// Approve adds an admin's signature to the file, or replaces it. It does not sign the file's digest,
// because the requester could put the approver's own MFA challenge there.
func (f *TokenFile) Approve(admin string, key *rsa.PrivateKey) error {
	digest := sha256.Sum256(f.approval.ApprovalData)
	signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])
	if err != nil {
		return err
	}

	others := slices.DeleteFunc(f.approval.Signatures, func(s fileSignature) bool {
		return strings.EqualFold(s.Username, admin)
	})
	f.approval.Signatures = append(others, fileSignature{admin, hsmproto.RoleAdmin, signature})
	return writeTokenFile(f.path, f.approval)
}

// SignChallenges adds a signature to each challenge in the file.
func (f *TokenFile) SignChallenges(key *rsa.PrivateKey) (err error) {
	if len(f.challenges.Tokens) == 0 {
		return failf("%s does not contain MFA tokens", f.path)
	}

	for i := range f.challenges.Tokens {
		token := &f.challenges.Tokens[i]
		if token.Signed, err = rsa.SignPKCS1v15(nil, key, crypto.SHA256, token.Unsigned); err != nil {
			return failf("signing token %d of %s: %v", i+1, f.path, err)
		}
	}
	return writeTokenFile(f.path, f.challenges)
}
