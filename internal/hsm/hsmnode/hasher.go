package hsmnode

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"runtime"
	"sync"
	"time"

	"keyward/internal/base/crypto/stretch"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const (
	hashAlgorithm = "pbkdf2-sha512"
	hashSize      = 64 // bytes
	hashSaltSize  = 16 // bytes
	hashWait      = 20 * time.Second
)

// hashIterations is OWASP's recommendation for PBKDF2 with SHA-512, which takes about 0.2 s. Each hash stores its own
// number.
var hashIterations = 210_000

// UseQuickHashes makes new password hashes cheap, for tests that make thousands of them. It must be
// called before Main. Releases do not contain this function.
func UseQuickHashes() { hashIterations = 1_000 }

// hasher computes password hashes, at most one per CPU at a time. Logins need no authentication, so they must not
// take all CPUs from authenticated clients.
type hasher struct {
	slots chan struct{}
	users sync.Map // chan struct{} by name, held by the login that is being verified
	known *proofs
}

func newHasher() *hasher {
	return &hasher{slots: make(chan struct{}, runtime.NumCPU()), known: &proofs{key: random(sha256.Size), seen: map[proof]bool{}}}
}

// proofs remembers right passwords, so that clients that log in again cost no second hash. It contains only MACs, whose key is random and
// never leaves the process.
type proofs struct {
	key   []byte
	mutex sync.Mutex
	seen  map[proof]bool
}

type proof [sha256.Size]byte

// of returns the proof that a password belongs to a hash.
func (p *proofs) of(password []byte, record hsmstate.PasswordHash) (made proof) {
	mac := hmac.New(sha256.New, p.key)
	for _, part := range [][]byte{record.Salt, record.Hash, password} { // the first two have fixed sizes
		mac.Write(part)
	}
	mac.Sum(made[:0])
	return made
}

func (p *proofs) has(made proof) bool {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return p.seen[made]
}

func (p *proofs) add(made proof) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if len(p.seen) >= hsmstate.MaxUsers { // most are of earlier passwords
		clear(p.seen)
	}
	p.seen[made] = true
}

// lockUser allows one login of a user at a time. So parallel guesses cannot exceed the limit of wrong passwords, and
// many logins of one user need only one place in the queue for a slot. The user must exist, which limits the number of
// names. The caller must call the returned function.
func (h *hasher) lockUser(ctx context.Context, user string) (func(), error) {
	room, _ := h.users.LoadOrStore(user, make(chan struct{}, 1))
	return acquire(ctx, room.(chan struct{}))
}

func acquire(ctx context.Context, room chan struct{}) (func(), error) {
	leave := func() { <-room }
	select {
	case room <- struct{}{}:
		return leave, nil
	default: // a timer would cost more than some signatures
	}
	ctx, cancel := context.WithTimeout(ctx, hashWait)
	defer cancel()
	select {
	case room <- struct{}{}:
		return leave, nil
	case <-ctx.Done():
		return nil, &hsmproto.Error{Code: hsmproto.CodeNoSession, Detail: "too many logins at once"}
	}
}

// derive computes a hash. It does not wipe the password.
func (h *hasher) derive(ctx context.Context, password, salt []byte, iterations, size int) ([]byte, error) {
	leave, err := acquire(ctx, h.slots)
	if err != nil {
		return nil, err
	}
	defer leave()
	return stretch.Key(string(password), salt, iterations, size)
}

// hash returns the hash of a new password.
func (h *hasher) hash(ctx context.Context, password []byte) (hsmstate.PasswordHash, error) {
	record := hsmstate.PasswordHash{Algorithm: hashAlgorithm, Iterations: hashIterations, Salt: random(hashSaltSize)}
	var err error
	record.Hash, err = h.derive(ctx, password, record.Salt, record.Iterations, hashSize)
	if err == nil {
		h.known.add(h.known.of(password, record))
	}
	return record, err
}

// verify compares a password with its hash in constant time.
func (h *hasher) verify(ctx context.Context, password []byte, record hsmstate.PasswordHash) (bool, error) {
	if record.Algorithm != hashAlgorithm {
		return false, fmt.Errorf("hsmnode: password hash of unknown algorithm %q", record.Algorithm)
	}
	made := h.known.of(password, record)
	if h.known.has(made) {
		return true, nil
	}
	hash, err := h.derive(ctx, password, record.Salt, record.Iterations, len(record.Hash))
	if err != nil || subtle.ConstantTimeCompare(hash, record.Hash) != 1 {
		return false, err
	}
	h.known.add(made)
	return true, nil
}
