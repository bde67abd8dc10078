package token

import (
	"bytes"
	"context"
	"fmt"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

const gcmTagSize = 16 // bytes

// seeGCM ends errors about the IV. They must not advise zeros: a program that does not read the HSM's IV back would lose its data.
const seeGCM = `see "AES-GCM" in docs/reference/pkcs11-library.md`

var errLostIV = fmt.Errorf("%w: an IV of zeros lets the HSM choose one, which neither Java's SunPKCS11 nor p11-kit "+
	"returns to the application; %s",
	ck.CKR_MECHANISM_PARAM_INVALID, seeGCM)

// gcmRequest reads CK_GCM_PARAMS. The request's data is the IV, because HSMs have that before the text. Ciphertexts of
// CKM_CLOUDHSM_AES_GCM begin with the IV too, and its parameter has none.
func gcmRequest(k *hsmproto.Key, m *ck.Mechanism) (hsmproto.CryptRequest, error) {
	ivSize := hsmproto.GCMIVSize
	if m.Type == ck.CKM_CLOUDHSM_AES_GCM {
		ivSize = 0
	}
	if len(m.Bytes) != 2 || len(m.Bytes[0]) != ivSize || m.Numbers[1] != 8*gcmTagSize {
		return hsmproto.CryptRequest{}, fmt.Errorf("%w: AES-GCM needs an IV of %d bytes and a tag of 128 bits", ck.CKR_MECHANISM_PARAM_INVALID, ivSize)
	}
	return hsmproto.CryptRequest{
		Reference: k.Reference, Mechanism: hsmproto.MechanismAESGCM, AAD: append([]byte{}, m.Bytes[1]...), Data: bytes.Clone(m.Bytes[0]),
	}, nil
}

func (s *slot) newGCMDecryption(k *hsmproto.Key, m *ck.Mechanism) (operation, error) {
	q, err := gcmRequest(k, m)
	o := s.newWhole(HSMs.Decrypt, q, hsmproto.GCMIVSize+hsmproto.MaxData+gcmTagSize)
	o.message.data = q.Data
	return o, err
}

// newGCMEncryption encrypts with the program's IV. An IV of zeros asks the HSM to choose one, as on AWS.
func (s *slot) newGCMEncryption(ctx context.Context, k *hsmproto.Key, m *ck.Mechanism, receivesIV bool) (operation, error) {
	q, err := gcmRequest(k, m)
	zeros := bytes.Equal(q.Data, make([]byte, hsmproto.GCMIVSize))
	switch {
	case err != nil:
		return nil, err
	case m.Type == ck.CKM_CLOUDHSM_AES_GCM:
		return s.newWhole(HSMs.Encrypt, q, hsmproto.MaxData), nil
	case zeros && receivesIV:
		return s.withIssuedIV(ctx, q)
	case zeros:
		return nil, errLostIV
	case !s.notFIPS.Load():
		return nil, fmt.Errorf("%w: an application can choose the AES-GCM IV only in a cluster in NON_FIPS mode; %s", ck.CKR_MECHANISM_PARAM_INVALID, seeGCM)
	case k.Owner == hsmproto.KMSUser:
		return nil, fmt.Errorf("%w: an application cannot choose the AES-GCM IV for a key owned by kmsuser; %s", ck.CKR_MECHANISM_PARAM_INVALID, seeGCM)
	}
	q.Mechanism = hsmproto.MechanismAESGCMGivenIV
	o := s.newWhole(HSMs.Encrypt, q, len(q.Data)+hsmproto.MaxData)
	o.message.data = q.Data
	return gcmEncryption{summary: o}, nil
}

// withIssuedIV gets the IV before the plaintext, because the program's parameter may be gone after C_EncryptInit.
func (s *slot) withIssuedIV(ctx context.Context, q hsmproto.CryptRequest) (operation, error) {
	hsms, err := s.use()
	if err != nil {
		return nil, err
	}
	iv, err := hsms.IssueIV(ctx, q.Reference)
	if err != nil {
		return nil, aboutKey(q.Reference, s.failure(useErrors, err))
	}
	encrypt := func(hsms HSMs, ctx context.Context, q hsmproto.CryptRequest) ([]byte, error) {
		return hsms.EncryptWith(ctx, iv, q)
	}
	return gcmEncryption{summary: s.newWhole(encrypt, q, hsmproto.MaxData), iv: iv.Data}, nil
}

// gcmEncryption takes the IV off the HSM's ciphertext.
type gcmEncryption struct {
	summary summary
	iv      rpc.IV // nil unless an HSM has issued it
}

// size spares the HSM a call that asks for the length, which would spend an issued IV.
func (g gcmEncryption) size(n int) int {
	m := g.summary.message
	free := m.limit - len(m.data) - n // of hsmproto.MaxData
	if free < 0 {
		return -1 // next refuses it
	}
	return hsmproto.MaxData - free + gcmTagSize
}

func (g gcmEncryption) next(ctx context.Context, part []byte, last bool) ([]byte, operation, error) {
	out, after, err := g.summary.next(ctx, part, last)
	g.summary = after.(summary)
	if err == nil && last {
		out = out[hsmproto.GCMIVSize:]
	}
	return out, g, err
}
