package hsmnode

import (
	"context"
	"crypto/hmac"
	"fmt"
	"slices"
	"sync"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const maxAAD = hsmproto.MaxData

var errBadCiphertext = &hsmproto.Error{Code: hsmproto.CodeBadCiphertext}

// cipherCache holds keys that are ready for use, by reference. References are never reused. Key material is in the clear only here.
type cipherCache struct {
	mu   sync.RWMutex
	keys map[uint64]hsmkey.Key
}

func newCipherCache() *cipherCache { return &cipherCache{keys: make(map[uint64]hsmkey.Key)} }

func (c *cipherCache) drop(references []uint64) {
	if len(references) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, reference := range references {
		delete(c.keys, reference)
	}
}

func (c *cipherCache) lookup(reference uint64) hsmkey.Key {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.keys[reference]
}

func (c *cipherCache) keep(reference uint64, k hsmkey.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys[reference] = k
}

// get returns a secret or private key and unwraps it on its first use. The caller holds the state's lock, so the key cannot be deleted at the
// same time.
func (c *cipherCache) get(m *hsmstate.Material, wrap sealer) (hsmkey.Key, error) {
	if k := c.lookup(m.Reference); k != nil {
		return k, nil
	}
	if m.Wrapped == nil {
		return nil, hsmkey.ErrMechanism
	}
	material, err := wrap.open(m.Wrapped, m.ID)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: unwrapping key %d: %w", m.Reference, err)
	}
	defer clear(material)
	k, err := hsmkey.New(m.Type, material)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: reading key %d: %w", m.Reference, err)
	}
	c.keep(m.Reference, k)
	return k, nil
}

// quick reports whether a key is ready for use and its operations take only microseconds.
func (s *state) quick(reference uint64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	k := s.ciphers.lookup(reference)
	return k != nil && k.Quick()
}

// key returns the key for a request if the session may use it for this purpose.
func (s *state) key(session string, q *hsmproto.CryptRequest, use hsmstate.Attributes) (hsmkey.Key, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	material, refusal := s.machine.Material(session, q.ID, q.Reference)
	if refusal != nil {
		return nil, refusal
	}
	if refusal := material.Attributes.Require(use); refusal != nil {
		return nil, refusal
	}
	if q.Mechanism == hsmproto.MechanismAESGCMGivenIV && material.Owner == hsmproto.KMSUser { // only the owner can copy a key
		return nil, &hsmproto.Error{Code: hsmproto.CodeKeyAttribute, Detail: "The HSM chooses the IV for keys of kmsuser"}
	}
	return s.ciphers.get(&material, s.keys.wrap)
}

func (c *client) encrypt(g *group, body []byte) (any, error) {
	return c.crypt(g, body, hsmstate.Encrypt, hsmkey.Key.Encrypt)
}

// decrypt is for secret keys only, because the connection's reader executes it.
func (c *client) decrypt(g *group, body []byte) (any, error) {
	return c.crypt(g, body, hsmstate.Decrypt, func(k hsmkey.Key, to []byte, m hsmproto.Mechanism, parameter, data []byte) ([]byte, error) {
		if m >= hsmproto.MechanismRSAPKCS {
			return nil, hsmkey.ErrMechanism
		}
		return k.Decrypt(to, m, parameter, data)
	})
}

func (c *client) decryptPrivate(g *group, body []byte) (any, error) {
	return c.crypt(g, body, hsmstate.Decrypt, hsmkey.Key.Decrypt)
}

func (c *client) sign(g *group, body []byte) (any, error) {
	return c.crypt(g, body, hsmstate.Sign, hsmkey.Key.Sign)
}

// signsQuickly reports whether a request to sign takes only microseconds.
func (c *client) signsQuickly(body []byte) bool {
	var q hsmproto.CryptRequest
	g := c.node.group.Load()
	if g == nil || q.Decode(body) != nil {
		return false
	}
	return g.state.quick(q.Reference)
}

func (c *client) verify(g *group, body []byte) (any, error) {
	return c.crypt(g, body, hsmstate.Verify, func(k hsmkey.Key, to []byte, m hsmproto.Mechanism, mac, data []byte) ([]byte, error) {
		right, err := k.Sign(nil, m, nil, data)
		if err == nil && !hmac.Equal(right, mac) {
			err = hsmkey.ErrCiphertext
		}
		return to, err
	})
}

// slowly waits for a CPU before it uses a private key, so that one client cannot take all of them. Because no more goroutines than
// CPUs do so at the same time, what the HSMs send each other never waits behind many signatures.
func slowly[T any](ctx context.Context, c *client, use func() (T, error)) (result T, err error) {
	leave, err := acquire(ctx, c.signing)
	if err != nil {
		return result, err
	}
	defer leave()
	c.node.signing.acquire()
	defer c.node.signing.release()
	return use()
}

// cryptOverhead is what a request or reply has at most beside its data.
const cryptOverhead = xaes.NonceSize + 16

// crypt performs a cryptographic operation.
func (c *client) crypt(
	g *group, body []byte, use hsmstate.Attributes,
	operation func(k hsmkey.Key, to []byte, m hsmproto.Mechanism, parameter, data []byte) ([]byte, error),
) (any, error) {
	var q hsmproto.CryptRequest
	if err := q.Decode(body); err != nil {
		return nil, hsmproto.ErrUnreadable
	}
	defer clear(q.Data)
	if err := checkSize(&q, use); err != nil {
		return nil, err
	}
	k, err := g.state.key(c.id(), &q, use)
	if err != nil {
		return nil, asRefusal(err)
	}
	if c.node.config.Mode != modeNonFIPS && !approved(q.Mechanism, use) {
		return nil, errFIPS
	}
	if q.Mechanism == hsmproto.MechanismAESGCMIssuedIV && use == hsmstate.Encrypt {
		if !c.ivs.spend(q.Data) {
			return nil, errNotIssued
		}
		q.Mechanism = hsmproto.MechanismAESGCMGivenIV
	}
	reply := newReply(len(q.Data) + cryptOverhead)
	data, err := operation(k, reply.Data, q.Mechanism, q.AAD, q.Data)
	if err != nil {
		releaseReply(reply)
		return nil, asRefusal(err)
	}
	reply.Data = data
	return reply, nil
}

func checkSize(q *hsmproto.CryptRequest, use hsmstate.Attributes) error {
	if len(q.Data) > maxData(q.Mechanism, use) || len(q.AAD) > maxAAD {
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "data too long"}
	}
	return nil
}

// maxData returns the maximum length of a request's data.
func maxData(m hsmproto.Mechanism, use hsmstate.Attributes) int {
	switch {
	case use != hsmstate.Encrypt:
		return hsmproto.MaxData + cryptOverhead
	case m == hsmproto.MechanismAESGCMGivenIV, m == hsmproto.MechanismAESGCMIssuedIV:
		return hsmproto.MaxData + hsmproto.GCMIVSize
	default:
		return hsmproto.MaxData
	}
}

// approved reports whether FIPS mode has a mechanism (CloudHSM User Guide, "FIPS 140 compliance: 2024 mechanism deprecation").
func approved(m hsmproto.Mechanism, use hsmstate.Attributes) bool {
	switch m {
	case hsmproto.MechanismRSAPKCS:
		return use != hsmstate.Decrypt
	case hsmproto.MechanismAESGCMGivenIV, hsmproto.MechanismEd25519, hsmproto.MechanismEd25519ph:
		return false
	default:
		return true
	}
}

var errFIPS = &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "the mechanism is not available in FIPS mode"}

// replies are reused after they were sent, because under load they would be most of the garbage.
var replies = sync.Pool{New: func() any { return &hsmproto.CryptReply{Data: make([]byte, 0, smallReply)} }}

const (
	smallReply = 1 << 10  // bytes; enough for most requests, which are for data keys
	largeReply = 16 << 10 // bytes; larger replies are not reused
)

// newReply returns a reply with capacity for n bytes.
func newReply(n int) *hsmproto.CryptReply {
	r := replies.Get().(*hsmproto.CryptReply)
	r.Data = slices.Grow(r.Data[:0], n)
	return r
}

// releaseReply wipes a reply and makes it available for reuse. Its data must have been copied.
func releaseReply(r *hsmproto.CryptReply) {
	clear(r.Data)
	if cap(r.Data) <= largeReply {
		replies.Put(r)
	}
}

func (c *client) random(g *group, body []byte) (any, error) {
	var q hsmproto.RandomRequest
	if err := hsmproto.Unmarshal(body, &q); err != nil || q.Length < 1 || q.Length > hsmproto.MaxData {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "length out of range"}
	}
	if err := c.loggedIn(); err != nil {
		return nil, err
	}
	return hsmproto.RandomReply{Data: random(q.Length)}, nil
}
