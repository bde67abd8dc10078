package token

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// defaultIVs are the only IVs of AES key wrap that a program may pass (RFC 3394, RFC 5649), as on AWS.
var defaultIVs = map[hsmproto.Mechanism]string{
	hsmproto.MechanismAESWrap:      "\xa6\xa6\xa6\xa6\xa6\xa6\xa6\xa6",
	hsmproto.MechanismAESWrapPKCS5: "\xa6\xa6\xa6\xa6\xa6\xa6\xa6\xa6",
	hsmproto.MechanismAESWrapZeros: "\xa6\x59\x59\xa6",
}

// wrapping returns how a mechanism wraps keys, and the IV of CKM_AES_GCM.
func wrapping(k *hsmproto.Key, how hsmproto.Mechanism, m *ck.Mechanism) (w hsmproto.Wrapping, iv []byte, err error) {
	w = hsmproto.Wrapping{With: k.Reference, Mechanism: how}
	switch how {
	case hsmproto.MechanismRSAOAEP:
		w.Mechanism, err = withOAEPHash(how, m)
	case hsmproto.MechanismRSAAES:
		if len(m.Numbers) == 0 || m.Numbers[0] != 256 {
			return w, nil, fmt.Errorf("%w: the temporary AES key must have 256 bits", ck.CKR_MECHANISM_PARAM_INVALID)
		}
		w.Mechanism, err = withOAEPHash(how, &ck.Mechanism{Numbers: m.Numbers[1:], Bytes: m.Bytes})
	case hsmproto.MechanismAESGCM:
		var q hsmproto.CryptRequest
		q, err = gcmRequest(k, m)
		w.AAD, iv = q.AAD, q.Data
	default:
		if len(m.Bytes) > 0 && len(m.Bytes[0]) > 0 && string(m.Bytes[0]) != defaultIVs[how] {
			err = fmt.Errorf("%w: AES key wrap supports only the default IV", ck.CKR_MECHANISM_PARAM_INVALID)
		}
	}
	return w, iv, err
}

// withOAEPHash adds the hash of CK_RSA_PKCS_OAEP_PARAMS to a mechanism.
func withOAEPHash(how hsmproto.Mechanism, m *ck.Mechanism) (hsmproto.Mechanism, error) {
	oaep, label, err := readOAEP(m)
	if len(label) > 0 {
		err = fmt.Errorf("%w: the HSMs do not support a label for key wrapping", ck.CKR_MECHANISM_PARAM_INVALID)
	}
	return how + oaep - hsmproto.MechanismRSAOAEP, err
}

func (s *session) wrap(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	if call.Mechanism == nil {
		return nil, ck.CKR_MECHANISM_INVALID
	}
	with, how, err := s.slot.usable(ctx, call.Numbers[1], call.Mechanism, ck.CKF_WRAP, "wrap")
	if err != nil {
		return nil, err
	}
	k, err := s.slot.object(ctx, call.Numbers[2])
	if err != nil {
		return nil, err
	}
	w, iv, err := wrapping(&with, how.hsm, call.Mechanism)
	switch {
	case err != nil:
		return nil, err
	case !bytes.Equal(iv, make([]byte, len(iv))):
		return nil, fmt.Errorf("%w: an application cannot choose the IV of a wrapped key; %s", ck.CKR_MECHANISM_PARAM_INVALID, seeGCM)
	case len(iv) > 0 && !call.ReceivesIV():
		return nil, errLostIV
	}
	var wrapped []byte
	if isLocal(with.Reference) {
		wrapped, err = s.slot.wrapFor(ctx, with.Public, w, &k)
	} else {
		wrapped, err = s.slot.wrap(ctx, w, &k)
	}
	if err != nil {
		return nil, err
	}
	reply := rpc.Reply{rpc.Output{Value: wrapped[len(iv):], Room: call.Room}}
	if len(iv) > 0 && call.Room.Fits(len(wrapped)-len(iv)) { // otherwise the program repeats the call, with the same parameter
		reply = append(reply, rpc.IV(wrapped[:len(iv)]))
	}
	return reply, nil
}

func (s *slot) wrap(ctx context.Context, w hsmproto.Wrapping, k *hsmproto.Key) ([]byte, error) {
	hsms, err := s.use()
	switch {
	case err != nil:
		return nil, err
	case !k.Attributes["extractable"] || kindOf(k).kind&(secretKey|privateKey) == 0:
		return nil, ck.CKR_KEY_UNEXTRACTABLE
	}
	wrapped, err := hsms.WrapKey(ctx, hsmproto.WrapKeyRequest{Reference: k.Reference, Wrapping: w})
	return wrapped, s.failure(wrapErrors, err)
}

func (s *session) unwrap(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	if call.Mechanism == nil {
		return nil, ck.CKR_MECHANISM_INVALID
	}
	with, how, err := s.slot.usable(ctx, call.Numbers[1], call.Mechanism, ck.CKF_UNWRAP, "unwrap")
	if err != nil {
		return nil, err
	}
	w, iv, err := wrapping(&with, how.hsm, call.Mechanism)
	if err != nil {
		return nil, err
	}
	kind, t, err := newObject(withUnwrapTemplate(&with, call.Templates[0]))
	if err != nil {
		return nil, err
	}
	life, err := s.lifetime(t)
	if err != nil {
		return nil, err
	}
	return s.addOne(ctx, &hsmproto.UnwrapKeyRequest{
		Wrapped: slices.Concat(iv, call.Bytes[0]), Wrapping: w, Class: kind.hsmClass, Type: kind.hsmType, Key: t.names, Lifetime: life,
	})
}
