package ecc

import (
	"crypto/sha256"
	"encoding/asn1"
	"math/big"
	"testing"
	"testing/cryptotest"

	"keyward/internal/keywardtest/must"
)

func TestNoncesAreHedged(t *testing.T) {
	for _, curve := range []Curve{P224, P256, P384, P521, Secp256k1} {
		t.Run(string(curve), func(t *testing.T) {
			key := must.Get(Generate(curve))
			otherKey := must.Get(Generate(curve))

			// nonce returns the signature's r, which depends only on the nonce.
			nonce := func(k PrivateKey, message string, seed uint64) string {
				cryptotest.SetGlobalRandom(t, seed)
				digest := sha256.Sum256([]byte(message))

				var signature struct{ R, S *big.Int }
				must.Get(asn1.Unmarshal(must.Get(k.Sign(digest[:])), &signature))
				return signature.R.String()
			}

			first := nonce(key, "first", 1)
			if nonce(key, "first", 1) != first {
				t.Fatal("the random source does not repeat")
			}

			if nonce(key, "second", 1) == first {
				t.Error("the nonce does not depend on the message")
			}
			if nonce(otherKey, "first", 1) == first {
				t.Error("the nonce does not depend on the key")
			}
			if nonce(key, "first", 2) == first {
				t.Error("the nonce does not depend on the random source")
			}
		})
	}
}
