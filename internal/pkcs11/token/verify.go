package token

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/x509"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// verification is an operation that ends with a signature instead of an output.
type verification struct {
	message message
	how     *scheme
}

func (verification) size(int) int { return -1 }

func (v verification) next(_ context.Context, part []byte, _ bool) (_ []byte, _ operation, err error) {
	v.message, err = v.message.with(part)
	return nil, v, err
}

func (s *session) verifyInit(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	return s.begin(verifying, call.Mechanism, func() (operation, error) {
		k, row, err := s.slot.usable(ctx, call.Numbers[1], call.Mechanism, ck.CKF_VERIFY, "verify")
		if err != nil {
			return nil, err
		}
		how, err := newScheme(k, row, call.Mechanism)
		if err != nil {
			return nil, err
		}
		return verification{how.newMessage(), how}, nil
	})
}

// verify ends a verification. Its last argument is the signature, after the data of C_Verify.
func (s *session) verify(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	v, ok := s.operations[verifying].(verification)
	if !ok {
		return nil, ck.CKR_OPERATION_NOT_INITIALIZED
	}
	s.operations[verifying] = nil
	parts, signature := call.Bytes[:len(call.Bytes)-1], call.Bytes[len(call.Bytes)-1]
	for _, part := range parts {
		var err error
		if v.message, err = v.message.with(part); err != nil {
			return nil, err
		}
	}
	if len(signature) != v.how.length {
		return nil, ck.CKR_SIGNATURE_LEN_RANGE
	}
	valid, err := s.slot.valid(ctx, v.how, v.message.sum(), signature)
	if err == nil && !valid {
		err = ck.CKR_SIGNATURE_INVALID
	}
	return nil, err
}

// valid verifies a signature with the public key, which is no secret. Only MACs need an HSM.
func (s *slot) valid(ctx context.Context, how *scheme, sum, signature []byte) (bool, error) {
	if how.key.Class == hsmproto.ClassSecret {
		hsms, err := s.use()
		if err != nil {
			return false, err
		}
		err = hsms.Verify(ctx, hsmproto.CryptRequest{Reference: how.key.Reference, Mechanism: how.mechanism, AAD: signature, Data: sum})
		if hsmproto.IsCode(err, hsmproto.CodeBadCiphertext) {
			return false, nil
		}
		return err == nil, s.failure(useErrors, err)
	}
	if how.key.Type == hsmproto.TypeEd25519 {
		return hsmkey.VerifyEd25519(how.key.Public, how.mechanism, sum, signature), nil
	}
	if how.key.Type == hsmproto.TypeMLDSA {
		return hsmkey.VerifyMLDSA(how.key.Public, sum, signature), nil
	}
	if how.mechanism == hsmproto.MechanismECDSA {
		public, err := ecc.ParsePublic(how.key.Public)
		return err == nil && hsmkey.VerifyECDSA(public, sum, signature), err
	}
	public, err := rsaOf(&how.key)
	if err != nil {
		return false, err
	}
	switch family, hash := how.mechanism.Split(); family {
	case hsmproto.MechanismRSAPKCS:
		return rsa.VerifyPKCS1v15(public, 0, append(how.prefix[:len(how.prefix):len(how.prefix)], sum...), signature) == nil, nil
	case hsmproto.MechanismRSAPSS:
		return len(sum) == hash.Size() && hsmkey.VerifyPSS(public, hash, how.salt, sum, signature), nil
	default:
		raw, err := hsmkey.NewPublic(how.key.Public)
		if err != nil {
			return false, err
		}
		plain, err := raw.Encrypt(nil, hsmproto.MechanismRSARaw, nil, signature)
		return err == nil && bytes.Equal(plain, leftPadded(sum, how.length)), nil
	}
}

// rsaOf returns the public key of an RSA pair.
func rsaOf(k *hsmproto.Key) (*rsa.PublicKey, error) {
	parsed, err := x509.ParsePKIXPublicKey(k.Public)
	if public, ok := parsed.(*rsa.PublicKey); err == nil && ok {
		return public, nil
	}
	return nil, ck.CKR_KEY_TYPE_INCONSISTENT
}

// modulusSize returns the length of what an RSA key encrypts, in bytes.
func modulusSize(k *hsmproto.Key) (int, error) {
	public, err := rsaOf(k)
	if err != nil {
		return 0, err
	}
	return public.Size(), nil
}

// leftPadded returns a number with leading zeros. The data of raw RSA may be shorter than the modulus.
func leftPadded(data []byte, size int) []byte {
	return append(make([]byte, max(0, size-len(data))), data...)
}
