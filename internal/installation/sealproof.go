package installation

import "context"

// sealProof is the content of operator.OpenAccountSessionInput.SealProof.
type sealProof struct {
	expiry
	Account string
}

// SealProof returns the proof that a request for a session in an account was made with a seal.
func (s *RequestSealer) SealProof(account string) ([]byte, error) {
	return sealJSON(s.root, s.restore.bind(purposeOpenSession), sealProof{newExpiry(), account})
}

// OpenSealProof reverses RequestSealer.SealProof.
func (i *Installation) OpenSealProof(ctx context.Context, sealed []byte) (account string, err error) {
	var proof sealProof
	if err := i.openRequest(ctx, purposeOpenSession, sealed, &proof); err != nil {
		return "", err
	}
	return proof.Account, nil
}
