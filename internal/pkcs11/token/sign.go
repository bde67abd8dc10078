package token

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"encoding/binary"
	"fmt"
	"io"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// message is the data of a digest, signature or MAC, or of a cipher that needs all of it. Hashes have no limit.
type message struct {
	hash  hasher // nil if the data is collected
	data  []byte
	limit int // of data
}

// hasher is the part of hash.Hash that a message needs.
type hasher interface {
	io.Writer
	Sum(to []byte) []byte
}

func newMessage(h crypto.Hash, limit int) message {
	if h == 0 {
		return message{limit: limit}
	}
	return message{hash: h.New()}
}

// with returns the message with another part. It does not change collected data.
func (m message) with(part []byte) (message, error) {
	switch {
	case m.hash != nil:
		_, _ = m.hash.Write(part) // hashes never fail
	case len(m.data)+len(part) > m.limit:
		return m, ck.CKR_DATA_LEN_RANGE
	default:
		m.data = append(m.data[:len(m.data):len(m.data)], part...)
	}
	return m, nil
}

// sum returns the hash or the collected data.
func (m message) sum() []byte {
	if m.hash != nil {
		return m.hash.Sum(nil)
	}
	return m.data
}

// summary is an operation whose only output follows the last part.
type summary struct {
	message message
	length  int // of the output; -1 if it is not known
	finish  func(ctx context.Context, sum []byte) ([]byte, error)
}

func (s summary) size(int) int { return s.length }

func (s summary) next(ctx context.Context, part []byte, last bool) (out []byte, _ operation, err error) {
	s.message, err = s.message.with(part)
	if err == nil && last {
		out, err = s.finish(ctx, s.message.sum())
	}
	return out, s, err
}

func (s *session) digestInit(_ context.Context, call *rpc.Call) (rpc.Reply, error) {
	return s.begin(digesting, call.Mechanism, func() (operation, error) {
		how := mechanisms[call.Mechanism.Type]
		if how.flags&ck.CKF_DIGEST == 0 {
			return nil, ck.CKR_MECHANISM_INVALID
		}
		return summary{newMessage(how.hash, 0), how.hash.Size(), func(_ context.Context, sum []byte) ([]byte, error) { return sum, nil }}, nil
	})
}

// scheme is how a key signs.
type scheme struct {
	key       hsmproto.Key
	mechanism hsmproto.Mechanism
	parameter []byte
	hash      crypto.Hash // of the data
	prefix    []byte      // of the hash
	salt      int         // bytes, with PSS
	length    int         // of the signature
	limit     int         // of the data, without a hash
	mu        *hsmkey.Mu  // with ML-DSA, the hash of what precedes the data
}

// newMessage returns the message of the operation that uses s.
func (s *scheme) newMessage() message {
	if s.mu != nil {
		return message{hash: s.mu}
	}
	return newMessage(s.hash, s.limit)
}

// usable returns a key that can be used with a mechanism for a purpose.
func (s *slot) usable(ctx context.Context, handle uint64, m *ck.Mechanism, flag uint64, purpose string) (hsmproto.Key, mechanism, error) {
	how := s.mechanism(m.Type)
	if how.flags&flag == 0 {
		return hsmproto.Key{}, how, ck.CKR_MECHANISM_INVALID
	}
	var noLogin error
	if !isLocal(handle) {
		_, noLogin = s.user(ctx)
	}
	// Public keys verify and encrypt in this process, which needs no login.
	if noLogin != nil && (noLogin != ck.CKR_USER_NOT_LOGGED_IN || flag != ck.CKF_VERIFY && flag != ck.CKF_ENCRYPT) {
		return hsmproto.Key{}, how, noLogin
	}
	k, err := s.object(ctx, handle)
	switch {
	case noLogin != nil && k.Class != hsmproto.ClassPublic:
		return hsmproto.Key{}, how, noLogin
	case err == ck.CKR_OBJECT_HANDLE_INVALID:
		err = ck.CKR_KEY_HANDLE_INVALID
	case err != nil:
	case how.keyType != "" && k.Type != how.keyType:
		err = ck.CKR_KEY_TYPE_INCONSISTENT
	case !k.Attributes[purpose]:
		err = ck.CKR_KEY_FUNCTION_NOT_PERMITTED
	case !k.Session && !s.DisableKeyAvailabilityCheck && !s.objects.isCopied(&k):
		err = fmt.Errorf("%w: the key must be available on at least 2 HSMs before being used", ck.CKR_FUNCTION_FAILED)
	}
	return k, how, aboutKey(handle, err)
}

func newScheme(k hsmproto.Key, how mechanism, m *ck.Mechanism) (*scheme, error) {
	s := &scheme{key: k, mechanism: how.hsm, hash: how.hash, limit: hsmproto.MaxData}
	switch {
	case k.Type == hsmproto.TypeRSA:
		size, err := modulusSize(&k)
		if err != nil {
			return nil, err
		}
		s.length, s.limit = size, size
	case k.Type == hsmproto.TypeEC:
		size, err := ecc.SignatureSize(k.Public)
		if err != nil {
			return nil, ck.CKR_KEY_TYPE_INCONSISTENT
		}
		s.length, s.limit = size, crypto.SHA512.Size()
	case k.Type == hsmproto.TypeEd25519:
		s.length, s.limit = ed25519.SignatureSize, hsmproto.MaxEd25519Data
	case k.Type == hsmproto.TypeMLDSA:
		return s, s.readMLDSA(m)
	case how.hsm == hsmproto.MechanismAESCMAC:
		s.length = 16
	default:
		_, mac := how.hsm.Split()
		s.length = mac.Size()
	}
	switch how.hsm {
	case hsmproto.MechanismRSAPKCS:
		s.prefix = hsmkey.DigestInfo(how.hash)
	case hsmproto.MechanismRSAPSS:
		return s, s.readPSS(m)
	case hsmproto.MechanismEd25519:
		return s, s.readEdDSA(m)
	}
	return s, nil
}

// readEdDSA reads CK_EDDSA_PARAMS, which may be absent.
func (s *scheme) readEdDSA(m *ck.Mechanism) error {
	switch {
	case m.Bytes == nil:
	case len(m.Numbers) != 1 || len(m.Bytes[0]) > 0: // HSMs sign without a context
		return ck.CKR_MECHANISM_PARAM_INVALID
	case m.Numbers[0] != 0:
		s.mechanism, s.hash = hsmproto.MechanismEd25519ph, crypto.SHA512
	}
	return nil
}

// readPSS reads CK_RSA_PKCS_PSS_PARAMS.
func (s *scheme) readPSS(m *ck.Mechanism) error {
	if len(m.Numbers) != 3 || m.Numbers[2] > uint64(s.length) {
		return ck.CKR_MECHANISM_PARAM_INVALID
	}
	hash, hsm, err := maskedHash(m.Numbers[0], m.Numbers[1])
	if err != nil || s.hash != 0 && s.hash != hash {
		return ck.CKR_MECHANISM_PARAM_INVALID
	}
	s.salt, s.limit = int(m.Numbers[2]), hash.Size()
	s.mechanism += hsm
	s.parameter = binary.BigEndian.AppendUint16(nil, uint16(s.salt))
	return nil
}

// sign signs the hash or the data.
func (s *slot) sign(ctx context.Context, how *scheme, sum []byte) ([]byte, error) {
	return s.crypt(ctx, HSMs.Sign, hsmproto.CryptRequest{
		Reference: how.key.Reference, Mechanism: how.mechanism, AAD: how.parameter, Data: append(how.prefix[:len(how.prefix):len(how.prefix)], sum...),
	})
}

func (s *session) signInit(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	return s.begin(signing, call.Mechanism, func() (operation, error) {
		k, row, err := s.slot.usable(ctx, call.Numbers[1], call.Mechanism, ck.CKF_SIGN, "sign")
		if err != nil {
			return nil, err
		}
		how, err := newScheme(k, row, call.Mechanism)
		if err != nil {
			return nil, err
		}
		return summary{how.newMessage(), how.length, func(ctx context.Context, sum []byte) ([]byte, error) {
			return s.slot.sign(ctx, how, sum)
		}}, nil
	})
}
