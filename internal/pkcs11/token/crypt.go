package token

import (
	"bytes"
	"context"
	"crypto/aes"
	"fmt"
	"math"
	"math/big"

	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

func (s *session) encryptInit(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	reply, err := s.begin(encrypting, call.Mechanism, func() (operation, error) {
		k, how, err := s.slot.usable(ctx, call.Numbers[1], call.Mechanism, ck.CKF_ENCRYPT, "encrypt")
		switch {
		case err != nil:
			return nil, err
		case k.Type == hsmproto.TypeRSA:
			return newPublicCipher(&k, how.hsm, call.Mechanism)
		case how.hsm == hsmproto.MechanismAESGCM:
			return s.slot.newGCMEncryption(ctx, &k, call.Mechanism, call.ReceivesIV())
		default:
			return newChain(s.slot, HSMs.Encrypt, &k, how.hsm, call.Mechanism, false)
		}
	})
	if g, ok := s.operations[encrypting].(gcmEncryption); ok && err == nil && g.iv != nil {
		reply = rpc.Reply{g.iv}
	}
	return reply, err
}

func (s *session) decryptInit(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	return s.begin(decrypting, call.Mechanism, func() (operation, error) {
		k, how, err := s.slot.usable(ctx, call.Numbers[1], call.Mechanism, ck.CKF_DECRYPT, "decrypt")
		switch {
		case err != nil:
			return nil, err
		case k.Type == hsmproto.TypeRSA:
			return s.slot.newPrivateCipher(&k, how.hsm, call.Mechanism)
		case how.hsm == hsmproto.MechanismAESGCM:
			return s.slot.newGCMDecryption(&k, call.Mechanism)
		default:
			return newChain(s.slot, HSMs.Decrypt, &k, how.hsm, call.Mechanism, true)
		}
	})
}

// readOAEP reads CK_RSA_PKCS_OAEP_PARAMS.
func readOAEP(m *ck.Mechanism) (hsm hsmproto.Mechanism, label []byte, err error) {
	if len(m.Numbers) != 3 || m.Numbers[2] > ck.CKZ_DATA_SPECIFIED {
		return 0, nil, ck.CKR_MECHANISM_PARAM_INVALID
	}
	_, hash, err := maskedHash(m.Numbers[0], m.Numbers[1])
	return hsmproto.MechanismRSAOAEP + hash, append([]byte{}, m.Bytes[0]...), err
}

// newPublicCipher encrypts here, because the key is no secret.
func newPublicCipher(k *hsmproto.Key, how hsmproto.Mechanism, m *ck.Mechanism) (operation, error) {
	size, err := modulusSize(k)
	var label []byte
	if err == nil && how == hsmproto.MechanismRSAOAEP {
		how, label, err = readOAEP(m)
	}
	if err != nil {
		return nil, err
	}
	return summary{newMessage(0, size), size, func(_ context.Context, data []byte) ([]byte, error) {
		if how == hsmproto.MechanismRSARaw {
			data = leftPadded(data, size)
		}
		public, err := hsmkey.NewPublic(k.Public)
		if err != nil {
			return nil, err
		}
		out, err := public.Encrypt(nil, how, label, data)
		if err != nil {
			err = ck.CKR_DATA_LEN_RANGE
		}
		return out, err
	}}, nil
}

func (s *slot) newPrivateCipher(k *hsmproto.Key, how hsmproto.Mechanism, m *ck.Mechanism) (operation, error) {
	size, err := modulusSize(k)
	var label []byte
	if err == nil && how == hsmproto.MechanismRSAOAEP {
		how, label, err = readOAEP(m)
	}
	if err != nil {
		return nil, err
	}
	return s.newWhole(HSMs.DecryptPrivate, hsmproto.CryptRequest{Reference: k.Reference, Mechanism: how, AAD: label}, size), nil
}

type crypt func(HSMs, context.Context, hsmproto.CryptRequest) ([]byte, error)

// newWhole returns an operation that sends all data to an HSM in one request.
func (s *slot) newWhole(f crypt, request hsmproto.CryptRequest, limit int) summary {
	return summary{newMessage(0, limit), -1, func(ctx context.Context, data []byte) ([]byte, error) {
		request.Data = data
		return s.crypt(ctx, f, request)
	}}
}

func (s *slot) crypt(ctx context.Context, f crypt, request hsmproto.CryptRequest) ([]byte, error) {
	hsms, err := s.use()
	if err != nil {
		return nil, err
	}
	out, err := f(hsms, ctx, request)
	return out, aboutKey(request.Reference, s.failure(useErrors, err))
}

// chain encrypts or decrypts data of any length with AES. Each request to an HSM continues where the last one ended.
type chain struct {
	slot      *slot
	crypt     crypt
	reference uint64
	mechanism hsmproto.Mechanism
	decrypts  bool
	iv        []byte // of the next block; nil for ECB
	rest      []byte // less than a block, or the last one if it may have padding
	skip      int    // with CTR, the used bytes of the current block
	left      uint64 // with CTR, the bytes until the counter would wrap around
}

// newChain reads the IV, or CK_AES_CTR_PARAMS.
func newChain(s *slot, f crypt, k *hsmproto.Key, how hsmproto.Mechanism, m *ck.Mechanism, decrypts bool) (operation, error) {
	c := chain{slot: s, crypt: f, reference: k.Reference, mechanism: how, decrypts: decrypts}
	if how == hsmproto.MechanismAESECB {
		return c, nil
	}
	if len(m.Bytes) != 1 || len(m.Bytes[0]) != aes.BlockSize {
		return nil, ck.CKR_MECHANISM_PARAM_INVALID
	}
	c.iv = append([]byte{}, m.Bytes[0]...)
	if how == hsmproto.MechanismAESCTR {
		bits := m.Numbers[0]
		if bits < 1 || bits > 8*aes.BlockSize {
			return nil, ck.CKR_MECHANISM_PARAM_INVALID
		}
		c.left = streamLength(c.iv, uint(bits))
	}
	return c, nil
}

// streamLength returns how many bytes CTR mode can process if the counter is in the last bits of block.
func streamLength(block []byte, bits uint) uint64 {
	end := new(big.Int).Lsh(big.NewInt(1), bits)
	n := new(big.Int).Mod(integer(block), end)
	n.Sub(end, n).Mul(n, big.NewInt(aes.BlockSize))
	if !n.IsUint64() {
		return math.MaxUint64
	}
	return n.Uint64()
}

// badLength returns the error for data of a length that the mode cannot process.
func (c chain) badLength() ck.Error {
	if c.decrypts {
		return ck.CKR_ENCRYPTED_DATA_LEN_RANGE
	}
	return ck.CKR_DATA_LEN_RANGE
}

func (chain) size(int) int { return -1 }

func (c chain) next(ctx context.Context, part []byte, last bool) ([]byte, operation, error) {
	if c.mechanism == hsmproto.MechanismAESCTR {
		return c.stream(ctx, part)
	}
	data := append(c.rest[:len(c.rest):len(c.rest)], part...)
	padded := c.mechanism == hsmproto.MechanismAESCBCPad
	now := len(data) - len(data)%aes.BlockSize
	if padded && now > 0 && now == len(data) && (c.decrypts || last) {
		now -= aes.BlockSize
	}
	plain := c.mechanism
	if padded {
		plain = hsmproto.MechanismAESCBC
	}
	out, err := c.blocks(ctx, plain, data[:now])
	c.rest = bytes.Clone(data[now:]) // without the memory of all data
	switch {
	case err != nil || !last:
	case padded:
		var end []byte
		end, err = c.send(ctx, c.mechanism, c.rest)
		out = append(out, end...)
	case len(c.rest) > 0:
		err = c.badLength()
	}
	return out, c, err
}

func (c *chain) send(ctx context.Context, how hsmproto.Mechanism, data []byte) ([]byte, error) {
	return c.slot.crypt(ctx, c.crypt, hsmproto.CryptRequest{Reference: c.reference, Mechanism: how, AAD: c.iv, Data: data})
}

// maxBlocks is the maximum size of whole blocks in one request.
const maxBlocks = hsmproto.MaxData / aes.BlockSize * aes.BlockSize

// blocks processes whole blocks. In CBC mode, the IV of the next block is the last block of the ciphertext.
func (c *chain) blocks(ctx context.Context, how hsmproto.Mechanism, data []byte) (out []byte, err error) {
	for len(data) > 0 {
		n := min(len(data), maxBlocks)
		done, err := c.send(ctx, how, data[:n])
		if err != nil {
			return nil, err
		}
		if c.iv != nil {
			ciphertext := done
			if c.decrypts {
				ciphertext = data[:n]
			}
			c.iv = append([]byte{}, ciphertext[n-aes.BlockSize:]...)
		}
		out, data = append(out, done...), data[n:]
	}
	return out, nil
}

// stream processes data in CTR mode, where a part may end within a block. The next request repeats the used bytes of that block.
func (c chain) stream(ctx context.Context, data []byte) (out []byte, _ operation, err error) {
	if uint64(len(data)) > c.left {
		return nil, c, fmt.Errorf("%w: the AES-CTR counter has too few bits for the data", c.badLength())
	}
	c.left -= uint64(len(data))
	for len(data) > 0 {
		n := min(len(data), maxBlocks-c.skip)
		done, err := c.send(ctx, c.mechanism, append(make([]byte, c.skip), data[:n]...))
		if err != nil {
			return nil, c, err
		}
		out, data = append(out, done[c.skip:]...), data[n:]
		counter := new(big.Int).SetBytes(c.iv)
		counter.Add(counter, big.NewInt(int64((c.skip+n)/aes.BlockSize)))
		counter.SetBit(counter, 8*aes.BlockSize, 0) // after the last possible block
		c.iv, c.skip = counter.FillBytes(make([]byte, aes.BlockSize)), (c.skip+n)%aes.BlockSize
	}
	return out, c, nil
}
