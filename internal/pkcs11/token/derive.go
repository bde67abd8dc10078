package token

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// derive makes a secret key from another key.
func (s *session) derive(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	m := call.Mechanism
	if m == nil {
		return nil, ck.CKR_MECHANISM_INVALID
	}
	base, _, err := s.slot.usable(ctx, call.Numbers[1], m, ck.CKF_DERIVE, "derive")
	if err != nil {
		return nil, err
	}
	kind, t, err := newObject(call.Templates[0])
	switch {
	case err != nil:
		return nil, err
	case kind.kind != secretKey:
		return nil, ck.CKR_TEMPLATE_INCONSISTENT
	}
	q := &hsmproto.DeriveKeyRequest{Reference: base.Reference, Type: kind.hsmType, Key: t.names}
	if _, given := t.material[ck.CKA_VALUE_LEN]; given || m.Type != ck.CKM_ECDH1_DERIVE {
		length, err := t.number(ck.CKA_VALUE_LEN)
		if err != nil {
			return nil, err
		}
		if length < secretBytes.min || length > secretBytes.max {
			return nil, ck.CKR_ATTRIBUTE_VALUE_INVALID
		}
		q.Length = int(length)
	}
	if m.Type == ck.CKM_ECDH1_DERIVE {
		err = readECDH(q, &base, m)
	} else {
		err = readCounterMode(q, &base, m)
	}
	if err != nil {
		return nil, err
	}
	if q.Lifetime, err = s.lifetime(t); err != nil {
		return nil, err
	}
	return s.addOne(ctx, q)
}

// readECDH adds CK_ECDH1_DERIVE_PARAMS to a request. The default length is that of a coordinate.
func readECDH(q *hsmproto.DeriveKeyRequest, base *hsmproto.Key, m *ck.Mechanism) (err error) {
	if len(m.Bytes) != 2 || len(m.Bytes[1]) == 0 {
		return ck.CKR_MECHANISM_PARAM_INVALID
	}
	if q.Hash, err = derivationHash(m.Numbers[0]); err != nil {
		return err
	}
	own, err := ecc.ParsePublic(base.Public)
	if err != nil {
		return ck.CKR_KEY_TYPE_INCONSISTENT
	}
	if err := own.Curve().CheckECDH(); err != nil {
		return fmt.Errorf("%w: %w", ck.CKR_CURVE_NOT_SUPPORTED, err)
	}
	if q.Public, err = encodePublicEC(map[ck.AttributeType][]byte{ck.CKA_EC_PARAMS: curveParameters(base), ck.CKA_EC_POINT: m.Bytes[1]}); err != nil {
		return ck.CKR_MECHANISM_PARAM_INVALID
	}
	q.Info, q.Length = m.Bytes[0], cmp.Or(q.Length, len(own.Point())/2)
	return nil
}

var errCounterMode = fmt.Errorf("%w: the KDF needs HMAC or AES-CMAC, a label, a context, a counter of 16 or 32 bits, "+
	"and 8, 16, 32 or 64 bits that hold the key's length", ck.CKR_MECHANISM_PARAM_INVALID)

// readCounterMode adds AWS's CK_SP800_108_KDF_PARAMS to a request. Its four values have any order, and the input of the pseudorandom
// function is always counter‖label‖0‖context‖length (hmac_kdf.c of aws-samples/aws-cloudhsm-pkcs11-examples).
func readCounterMode(q *hsmproto.DeriveKeyRequest, base *hsmproto.Key, m *ck.Mechanism) error {
	if base.Class != hsmproto.ClassSecret {
		return ck.CKR_KEY_TYPE_INCONSISTENT
	}
	if len(m.Bytes) != 4 || m.Numbers[5] != 0 { // the number of additional keys
		return errCounterMode
	}
	values := make(map[uint64][]byte)
	for i, value := range m.Bytes {
		values[m.Numbers[1+i]] = value
	}
	label, hasLabel := values[ck.SP800_108_PRF_LABEL]
	info, hasInfo := values[ck.SP800_108_PRF_CONTEXT]
	var counterBits uint64
	var length struct{ Method, Bits uint64 }
	if !hasLabel || !hasInfo || !decode(values[ck.SP800_108_COUNTER_FORMAT], &counterBits) || !decode(values[ck.SP800_108_DKM_FORMAT], &length) {
		return errCounterMode
	}
	prf, keyBits := mechanisms[ck.MechanismType(m.Numbers[0])].hsm, uint64(8*q.Length)
	if family, _ := prf.Split(); family != hsmproto.MechanismHMAC && family != hsmproto.MechanismAESCMAC ||
		counterBits != 16 && counterBits != 32 || length.Method != ck.SP800_108_DKM_LENGTH_SUM_OF_KEYS ||
		!slices.Contains([]uint64{8, 16, 32, 64}, length.Bits) || keyBits>>length.Bits != 0 {
		return errCounterMode
	}
	q.Counter = &hsmproto.CounterMode{PRF: prf, Bits: int(counterBits)}
	q.Info = slices.Concat(label, []byte{0}, info, ck.Number(keyBits)[ck.NumberSize-length.Bits/8:])
	return nil
}

// decode reads a C structure of numbers, and reports whether it has the right size.
func decode(structure []byte, to any) bool {
	n, err := binary.Decode(structure, binary.NativeEndian, to)
	return err == nil && n == len(structure)
}

// derivationHash returns the hash of a key derivation function.
func derivationHash(kdf uint64) (hsmproto.Mechanism, error) {
	if kdf == ck.CKD_NULL {
		return 0, nil
	}
	for _, h := range hashes {
		if h.kdf == kdf {
			return h.hsm, nil
		}
	}
	return 0, ck.CKR_MECHANISM_PARAM_INVALID
}
