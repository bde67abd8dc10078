// Package rsatest makes RSA keys for tests quickly.
package rsatest

import (
	"crypto/rand"
	"crypto/rsa"
	"math/big"
	"sync"

	"keyward/internal/keywardtest/must"
)

// pool has the primes for one size of key.
type pool struct {
	primes []*big.Int
	p, q   int // the indexes of the last pair; q < p
}

var (
	mu    sync.Mutex
	pools = map[int]*pool{}
)

// Key returns a key that differs from all earlier ones. Finding primes is slow, so each key is another pair of the same few primes: 20 give 190
// keys. Such keys protect nothing, because two public keys reveal their common prime.
func Key(bits int) *rsa.PrivateKey {
	const e = 65537
	p, q := nextPair(bits)
	one := big.NewInt(1)
	totient := new(big.Int).Mul(new(big.Int).Sub(p, one), new(big.Int).Sub(q, one))
	key := &rsa.PrivateKey{
		PublicKey: rsa.PublicKey{N: new(big.Int).Mul(p, q), E: e},
		D:         new(big.Int).ModInverse(big.NewInt(e), totient),
		Primes:    []*big.Int{p, q},
	}
	key.Precompute()
	return key
}

func nextPair(bits int) (p, q *big.Int) {
	mu.Lock()
	defer mu.Unlock()
	if pools[bits] == nil {
		pools[bits] = new(pool)
	}
	l := pools[bits]
	if l.q++; l.q >= l.p {
		l.p, l.q = l.p+1, 0
	}
	if l.p >= len(l.primes) {
		l.primes = append(l.primes, must.Get(rsa.GenerateKey(rand.Reader, bits)).Primes...)
	}
	return new(big.Int).Set(l.primes[l.p]), new(big.Int).Set(l.primes[l.q])
}
