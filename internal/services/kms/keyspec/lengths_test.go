//go:build long

package keyspec_test

import (
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keyspec"
)

// Sign and Verify must accept the same message types and lengths.
func TestMessageTypesAndLengths(t *testing.T) {
	for _, s := range keyspec.All() {
		k := keyOf(t, s.Name)
		for _, a := range s.SigningAlgorithms() {
			for as, sizes := range taken(a) {
				for _, size := range []int{0, 1, 31, 32, 33, 47, 48, 49, 63, 64, 65, 4096} {
					message := make([]byte, size)
					fits := sizes == nil || sizes[size]
					_, signErr := k.Sign(a, as, message)
					_, verifyErr := k.Verify(a, as, message, nil)
					if fits != (signErr == nil) || fits != (verifyErr == nil) ||
						!fits && (!errors.Is(signErr, keyspec.ErrMessage) || !errors.Is(verifyErr, keyspec.ErrMessage)) {
						t.Errorf("%s, %s, %s of %d bytes: %v, %v", s.Name, a, as, size, signErr, verifyErr)
					}
				}
			}
		}
	}
}

// taken returns the accepted message lengths by message type. Nil means all lengths.
func taken(a types.SigningAlgorithmSpec) map[types.MessageType]map[int]bool {
	const raw, digest, mu = types.MessageTypeRaw, types.MessageTypeDigest, types.MessageTypeExternalMu
	none, of64 := map[int]bool{}, map[int]bool{64: true}
	switch {
	case a == types.SigningAlgorithmSpecMlDsaShake256:
		return map[types.MessageType]map[int]bool{raw: nil, digest: none, mu: of64}
	case a == types.SigningAlgorithmSpecEd25519Sha512:
		return map[types.MessageType]map[int]bool{raw: nil, digest: none, mu: none}
	case a == types.SigningAlgorithmSpecEd25519PhSha512:
		return map[types.MessageType]map[int]bool{raw: nil, digest: of64, types.MessageTypePreHash: of64, mu: none}
	default:
		return map[types.MessageType]map[int]bool{raw: nil, digest: {hashOf(string(a)).Size(): true}, mu: none}
	}
}
