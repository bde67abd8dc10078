package oauth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/big"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"keyward/internal/services/identity/signin"
)

const (
	maxProof = 4096 // bytes
	// proofLeeway is the accepted difference between the clocks, as for signatures. Within it a proof may be used again, because the AWS CLI
	// repeats it when it retries a request.
	proofLeeway = 5 * time.Minute
)

// verifyProof verifies the DPoP proof of a POST to a path of the installation's address (RFC 9449, section 4.3). It returns the key's thumbprint.
func verifyProof(h http.Header, address, path string, now time.Time) (string, error) {
	proofs := h.Values("DPoP")
	if len(proofs) != 1 || len(proofs[0]) > maxProof {
		return "", invalid("The request must have exactly one DPoP header.")
	}
	key, payload, err := openProof(proofs[0])
	var claims struct {
		ID     string          `json:"jti"`
		Method string          `json:"htm"`
		URI    string          `json:"htu"`
		Issued jwt.NumericDate `json:"iat"`
	}
	if err != nil || json.Unmarshal(payload, &claims) != nil || claims.ID == "" || claims.Method != http.MethodPost {
		return "", invalid("The DPoP proof is not valid.")
	}
	base, hasPath := strings.CutSuffix(claims.URI, path)
	if called, err := signin.ParseURL(base); err != nil || !hasPath || called != address {
		return "", invalid("The request was made for %.200q, but this installation's address is %s. Use that as the endpoint, and sign in again.",
			claims.URI, address)
	}
	if now.Sub(claims.Issued.Time()).Abs() > proofLeeway {
		return "", invalid("The DPoP proof is from %s, and the installation's time is %s. Correct this machine's clock.",
			claims.Issued.Time().UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	thumbprint, err := (&jose.JSONWebKey{Key: key}).Thumbprint(crypto.SHA256)
	return base64.RawURLEncoding.EncodeToString(thumbprint), err
}

var errProof = errors.New("not a DPoP proof with ES256")

// openProof verifies a proof with the key in its header, and returns both.
//
// AWS's SDK for Go drops the leading zeros of the key's coordinates, which affects one key in 128. go-jose rejects such a header, as RFC 7518,
// section 6.2.1.2 allows. So the three parts of the proof are read here.
func openProof(proof string) (_ *ecdsa.PublicKey, payload []byte, _ error) {
	texts := strings.Split(proof, ".")
	var parts [3][]byte
	if len(texts) != len(parts) {
		return nil, nil, errProof
	}
	for i, text := range texts {
		var err error
		if parts[i], err = base64.RawURLEncoding.DecodeString(text); err != nil {
			return nil, nil, err
		}
	}
	var header struct {
		Typ, Alg string
		Crit     []string
		JWK      struct{ Kty, Crv, X, Y, D string }
	}
	err := json.Unmarshal(parts[0], &header)
	if k := header.JWK; err != nil || header.Typ != "dpop+jwt" || header.Alg != "ES256" || header.Crit != nil || k.Kty != "EC" || k.Crv != "P-256" || k.D != "" {
		return nil, nil, errProof
	}
	key, err := parseKey(header.JWK.X, header.JWK.Y)
	if err != nil || len(parts[2]) != 2*coordinateSize {
		return nil, nil, errProof
	}
	r, s := new(big.Int).SetBytes(parts[2][:coordinateSize]), new(big.Int).SetBytes(parts[2][coordinateSize:])
	if !ecdsa.Verify(key, digestOf(texts[0]+"."+texts[1]), r, s) {
		return nil, nil, errProof
	}
	return key, parts[1], nil
}

const coordinateSize = 32 // bytes, on P-256

// parseKey returns the key with two coordinates, which may lack leading zeros.
func parseKey(x, y string) (*ecdsa.PublicKey, error) {
	point := []byte{4} // uncompressed
	for _, text := range []string{x, y} {
		b, err := base64.RawURLEncoding.DecodeString(text)
		if err != nil || len(b) > coordinateSize {
			return nil, errProof
		}
		point = append(append(point, make([]byte, coordinateSize-len(b))...), b...)
	}
	return ecdsa.ParseUncompressedPublicKey(elliptic.P256(), point)
}
