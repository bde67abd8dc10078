package cloudhsmcli

import (
	"context"
	"encoding/base64"
	"strings"

	"keyward/internal/base/servicedir"
	"keyward/internal/hsm/hsmproto"
)

// wrapCommands are the mechanisms of `key wrap`.
type wrapCommands struct {
	AesGcm         wrapGcmCommand  `cmd:"" name:"aes-gcm" help:"Wrap with AES-GCM."`
	CloudhsmAesGcm wrapGcmCommand  `cmd:"" name:"cloudhsm-aes-gcm" help:"Wrap with AES-GCM; the IV is part of the wrapped key."`
	AesNoPad       wrapCommand     `cmd:"" name:"aes-no-pad" help:"Wrap with AES key wrap, for keys whose length is a multiple of 8 bytes."`
	AesPkcs5Pad    wrapCommand     `cmd:"" name:"aes-pkcs5-pad" help:"Wrap with AES key wrap and PKCS #5 padding."`
	AesZeroPad     wrapCommand     `cmd:"" name:"aes-zero-pad" help:"Wrap with AES key wrap and padding (RFC 5649)."`
	RsaAes         wrapHashCommand `cmd:"" name:"rsa-aes" help:"Wrap with a temporary AES key, which an RSA key wraps."`
	RsaOaep        wrapHashCommand `cmd:"" name:"rsa-oaep" help:"Wrap with RSA-OAEP, for short keys."`
	RsaPkcs        wrapCommand     `cmd:"" name:"rsa-pkcs" help:"Wrap with RSA PKCS #1 v1.5. Not available in FIPS mode."`
}

// unwrapCommands are the mechanisms of `key unwrap`.
type unwrapCommands struct {
	AesGcm         unwrapIvCommand   `cmd:"" name:"aes-gcm" help:"Unwrap with AES-GCM."`
	CloudhsmAesGcm unwrapGcmCommand  `cmd:"" name:"cloudhsm-aes-gcm" help:"Unwrap with AES-GCM; the IV is part of the wrapped key."`
	AesNoPad       unwrapCommand     `cmd:"" name:"aes-no-pad" help:"Unwrap with AES key wrap."`
	AesPkcs5Pad    unwrapCommand     `cmd:"" name:"aes-pkcs5-pad" help:"Unwrap with AES key wrap and PKCS #5 padding."`
	AesZeroPad     unwrapCommand     `cmd:"" name:"aes-zero-pad" help:"Unwrap with AES key wrap and padding (RFC 5649)."`
	RsaAes         unwrapHashCommand `cmd:"" name:"rsa-aes" help:"Unwrap with an AES key that an RSA key wrapped."`
	RsaOaep        unwrapHashCommand `cmd:"" name:"rsa-oaep" help:"Unwrap with RSA-OAEP."`
	RsaPkcs        unwrapCommand     `cmd:"" name:"rsa-pkcs" help:"Unwrap with RSA PKCS #1 v1.5. Not available in FIPS mode."`
}

var wrapMechanisms = map[string]hsmproto.Mechanism{
	"aes-gcm": hsmproto.MechanismAESGCM, "cloudhsm-aes-gcm": hsmproto.MechanismAESGCM, "aes-no-pad": hsmproto.MechanismAESWrap,
	"aes-pkcs5-pad": hsmproto.MechanismAESWrapPKCS5, "aes-zero-pad": hsmproto.MechanismAESWrapZeros, "rsa-aes": hsmproto.MechanismRSAAES,
	"rsa-oaep": hsmproto.MechanismRSAOAEP, "rsa-pkcs": hsmproto.MechanismRSAPKCS,
}

// commandName is the last word of a command, which names its mechanism. The parser sets it.
type commandName struct {
	Mechanism string `kong:"-"`
}

func (n *commandName) setName(name string) { n.Mechanism = name }

func (n *commandName) wrapping(with hsmproto.Key) hsmproto.Wrapping {
	return hsmproto.Wrapping{With: with.Reference, Mechanism: wrapMechanisms[n.Mechanism]}
}

// gcmOptions are the further options of AES-GCM.
type gcmOptions struct {
	Tag int    `name:"tag-length-bits" required:"" placeholder:"BITS" help:"The tag length: 64 to 128, in steps of 8."`
	Aad string `name:"aad" placeholder:"0xHEX" help:"Additional authenticated data."`
}

func (o *gcmOptions) complete(w *hsmproto.Wrapping) error {
	aad, ok := parseHex(o.Aad)
	switch {
	case o.Aad != "" && !ok:
		return failure("The AAD must be hexadecimal, with the prefix 0x")
	case o.Tag < 64 || o.Tag > 128 || o.Tag%8 != 0:
		return failure("The tag must have 64 to 128 bits, in steps of 8")
	}
	w.AAD, w.Tag = aad, o.Tag/8
	return nil
}

// hashOptions are the further options of RSA-OAEP.
type hashOptions struct {
	Hash string `name:"hash-function" required:"" enum:"sha1,sha224,sha256,sha384,sha512" placeholder:"HASH" help:"The hash function: sha1, sha224, sha256, sha384 or sha512."`
	Mgf  string `name:"mgf" required:"" placeholder:"MGF" help:"The mask generation function, such as mgf1-sha256."`
}

func (o *hashOptions) complete(w *hsmproto.Wrapping) error {
	w.Mechanism += hashes[o.Hash]
	return checkMgf(o.Mgf, o.Hash)
}

type wrapOptions struct {
	commandName
	Payload  []string `name:"payload-filter" required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches the key to wrap."`
	Wrapping []string `name:"wrapping-filter" required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches the wrapping key."`
	Path     string   `name:"path" type:"value" placeholder:"FILE" help:"Write the wrapped key to this file instead of printing it."`

	PayloadApproval  string `name:"payload-approval" type:"value" placeholder:"FILE" help:"A signed token file, if the key to wrap has a quorum."`
	WrappingApproval string `name:"wrapping-approval" type:"value" placeholder:"FILE" help:"A signed token file, if the wrapping key has a quorum."`
}

func (*wrapOptions) needsLogin() {}

type wrapAnswer struct {
	Payload  string `json:"payload_key_reference"`
	Wrapping string `json:"wrapping_key_reference"`
	IV       string `json:"iv,omitempty"`
	Data     string `json:"wrapped_key_data,omitempty"`
}

// wrap wraps a key. complete adds the mechanism's parameters.
func (o *wrapOptions) wrap(ctx context.Context, s *session, complete func(*hsmproto.Wrapping) error) (any, error) {
	payload, err := s.findUsable(ctx, o.Payload)
	if err != nil {
		return nil, err
	}
	with, err := s.findUsable(ctx, o.Wrapping)
	if err != nil {
		return nil, err
	}
	q := hsmproto.WrapKeyRequest{Reference: payload.Reference, Wrapping: o.wrapping(with)}
	if err := complete(&q.Wrapping); err != nil {
		return nil, err
	}
	if q.Approval, err = ReadApproval(o.PayloadApproval); err != nil {
		return nil, err
	}
	if q.Wrapping.Approval, err = ReadApproval(o.WrappingApproval); err != nil {
		return nil, err
	}
	wrapped, err := s.cluster.WrapKey(ctx, q)
	if err != nil {
		return nil, err
	}
	answer := wrapAnswer{Payload: reference(payload.Reference), Wrapping: reference(with.Reference)}
	if o.Mechanism == "aes-gcm" {
		answer.IV, wrapped = hexadecimal(wrapped[:gcmIv]), wrapped[gcmIv:]
	}
	if o.Path != "" {
		return answer, fileError(o.Path, servicedir.WriteFile(o.Path, wrapped, 0o600))
	}
	answer.Data = base64.StdEncoding.EncodeToString(wrapped)
	return answer, nil
}

const gcmIv = 12 // bytes

func nothingMore(*hsmproto.Wrapping) error { return nil }

type (
	wrapCommand    struct{ wrapOptions }
	wrapGcmCommand struct {
		wrapOptions
		gcmOptions
	}
	wrapHashCommand struct {
		wrapOptions
		hashOptions
	}
)

func (c *wrapCommand) run(ctx context.Context, s *session) (any, error) {
	return c.wrap(ctx, s, nothingMore)
}

func (c *wrapGcmCommand) run(ctx context.Context, s *session) (any, error) {
	return c.wrap(ctx, s, c.complete)
}

func (c *wrapHashCommand) run(ctx context.Context, s *session) (any, error) {
	return c.wrap(ctx, s, c.complete)
}

type unwrapOptions struct {
	commandName
	Filter     []string `required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches the unwrapping key."`
	Data       string   `name:"data" xor:"data" required:"" placeholder:"BASE64" help:"The wrapped key."`
	DataPath   string   `name:"data-path" xor:"data" required:"" type:"value" placeholder:"FILE" help:"A file with the wrapped key."`
	Class      string   `name:"key-type-class" required:"" enum:"aes,ec-private,generic-secret,ml-dsa-private,rsa-private,des3" placeholder:"CLASS" help:"The key type: aes, generic-secret, ec-private, ml-dsa-private or rsa-private."`
	Label      string   `required:"" type:"value" placeholder:"LABEL" help:"The label of the new key."`
	Attributes []string `sep:"none" placeholder:"NAME=VALUE" help:"Set attributes of the key."`
	newKeyOptions
	keyQuorumOptions
	approvalOption
}

// unwrap adds the wrapped key. iv comes before the data.
func (o *unwrapOptions) unwrap(ctx context.Context, s *session, iv []byte, complete func(*hsmproto.Wrapping) error) (any, error) {
	if o.Class == "des3" {
		return nil, failure("keyward's HSMs do not support 3DES keys")
	}
	wrapped, err := data(o.Data, o.DataPath, "a wrapped key")
	if err != nil {
		return nil, err
	}
	if isJSON(wrapped) {
		return nil, failure("The file is JSON. Save only the wrapped key: jq -r .data.wrapped_key_data FILE > FILE.key")
	}
	k, err := newKey(o.Label, o.Attributes, o.Share, o.keyQuorumOptions)
	if err != nil {
		return nil, err
	}
	with, err := s.findUsable(ctx, o.Filter)
	if err != nil {
		return nil, err
	}
	q := hsmproto.UnwrapKeyRequest{
		Wrapped: append(iv, wrapped...), Wrapping: o.wrapping(with), Class: hsmproto.ClassSecret, Type: o.Class, Key: k, Lifetime: o.lifetime(s),
	}
	if keyType, private := strings.CutSuffix(o.Class, "-private"); private {
		q.Class, q.Type = hsmproto.ClassPrivate, keyType
	}
	if err := complete(&q.Wrapping); err != nil {
		return nil, err
	}
	if q.Wrapping.Approval, err = o.approval(); err != nil {
		return nil, err
	}
	added, err := s.add(ctx, &q)
	if q.Type == hsmproto.TypeEC && isWrongMaterial(err) && q.Wrapping.Approval == nil { // only the HSM can see the curve
		q.Type = hsmproto.TypeEd25519
		added, err = s.add(ctx, &q)
	}
	if q.Type == hsmproto.TypeMLDSA && isWrongMaterial(err) {
		return nil, failf("%s. An ML-DSA key must be only its seed, in PKCS #8 and DER, before it is wrapped", errorText(err))
	}
	if q.Class == hsmproto.ClassPrivate && isWrongMaterial(err) {
		return nil, failf("%s. A private key must be in PKCS #8 and DER before it is wrapped: openssl pkcs8 -topk8 -nocrypt -in KEY -outform der -out KEY.der",
			errorText(err))
	}
	return keyAnswer{added}, err
}

func isWrongMaterial(err error) bool {
	return hsmproto.IsCode(err, hsmproto.CodeBadRequest) && strings.Contains(errorText(err), "material")
}

type (
	unwrapCommand    struct{ unwrapOptions }
	unwrapGcmCommand struct {
		unwrapOptions
		gcmOptions
	}
	unwrapIvCommand struct {
		unwrapGcmCommand
		Iv string `name:"iv" required:"" placeholder:"0xHEX" help:"The IV that \"key wrap\" printed."`
	}
	unwrapHashCommand struct {
		unwrapOptions
		hashOptions
	}
)

func (c *unwrapCommand) run(ctx context.Context, s *session) (any, error) {
	return c.unwrap(ctx, s, nil, nothingMore)
}

func (c *unwrapGcmCommand) run(ctx context.Context, s *session) (any, error) {
	return c.unwrap(ctx, s, nil, c.complete)
}

func (c *unwrapIvCommand) run(ctx context.Context, s *session) (any, error) {
	iv, ok := parseHex(c.Iv)
	if !ok || len(iv) != gcmIv {
		return nil, failf("The IV must have %d bytes in hexadecimal, with the prefix 0x", gcmIv)
	}
	return c.unwrap(ctx, s, iv, c.complete)
}

func (c *unwrapHashCommand) run(ctx context.Context, s *session) (any, error) {
	return c.unwrap(ctx, s, nil, c.complete)
}
