package cloudhsmcli

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/big"
	"strings"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

// hashes are the names of hash functions in options.
var hashes = map[string]hsmproto.Mechanism{
	"sha1": hsmproto.SHA1, "sha224": hsmproto.SHA224, "sha256": hsmproto.SHA256, "sha384": hsmproto.SHA384, "sha512": hsmproto.SHA512,
}

func hashOf(name string) crypto.Hash {
	_, hash := (hsmproto.MechanismHMAC + hashes[name]).Split()
	return hash
}

// messageOptions are the options of all commands that sign or verify.
type messageOptions struct {
	KeyFilter []string `name:"key-filter" required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
	Hash      string   `name:"hash-function" required:"" enum:"sha1,sha224,sha256,sha384,sha512" placeholder:"HASH" help:"The hash function: sha1, sha224, sha256, sha384 or sha512."`
	Data      string   `name:"data" xor:"data" required:"" placeholder:"BASE64" help:"The data to sign or verify."`
	DataPath  string   `name:"data-path" xor:"data" required:"" type:"value" placeholder:"FILE" help:"The file that contains the data to sign or verify."`
	DataType  string   `name:"data-type" enum:"raw,digest" default:"raw" placeholder:"TYPE" help:"The type of the data: raw, or digest if it is already hashed (default: ${default})."`
}

// digest returns the hash of the data.
func (o *messageOptions) digest(ctx context.Context) ([]byte, error) {
	h := hashOf(o.Hash).New()
	if o.DataType == "digest" {
		return o.givenDigest(h.Size())
	}
	err := hashData(ctx, h, o.Data, o.DataPath)
	return h.Sum(nil), err
}

// givenDigest returns data that is already hashed. Its file must be binary: hexadecimal digits are also Base64, of a digest of another size.
func (o *messageOptions) givenDigest(size int) ([]byte, error) {
	digest, err := decodeOption(o.Data)
	advice := ""
	if o.DataPath != "" {
		digest, err = readInput(o.DataPath, "a digest")
		advice = ". The file must be binary: openssl dgst -" + o.Hash + " -binary -out FILE MESSAGE"
	}
	if err == nil && len(digest) != size {
		err = failf("The data has %d bytes, and a digest of %s has %d%s", len(digest), o.Hash, size, advice)
	}
	return digest, err
}

// scheme is how a digest is signed.
type scheme struct {
	mechanism hsmproto.Mechanism
	salt      int // bytes, with PSS
}

type signAnswer struct {
	Key       string `json:"key-reference"`
	Signature string `json:"signature"`
}

func (o *messageOptions) sign(ctx context.Context, s *session, how scheme, a approvalOption) (any, error) {
	digest, err := o.digest(ctx)
	if err != nil {
		return nil, err
	}
	q := hsmproto.CryptRequest{Mechanism: how.mechanism, Data: digest}
	switch how.mechanism {
	case hsmproto.MechanismRSAPKCS:
		q.Data = append(hsmkey.DigestInfo(hashOf(o.Hash)), digest...)
	case hsmproto.MechanismRSAPSS:
		q.Mechanism, q.AAD = how.mechanism+hashes[o.Hash], binary.BigEndian.AppendUint16(nil, uint16(how.salt))
	}
	return s.sign(ctx, o.KeyFilter, q, a)
}

// sign signs with the key that matches a filter.
func (s *session) sign(ctx context.Context, filter []string, q hsmproto.CryptRequest, a approvalOption) (any, error) {
	key, err := s.findUsable(ctx, filter)
	if err != nil {
		return nil, err
	}
	q.Reference = key.Reference
	approval, err := a.approval()
	if err != nil {
		return nil, err
	}
	var signature []byte
	if approval == nil {
		signature, err = s.cluster.Sign(ctx, q)
	} else {
		signature, err = s.cluster.SignApproved(ctx, q, *approval)
	}
	if err != nil {
		return nil, err
	}
	return signAnswer{reference(key.Reference), base64.StdEncoding.EncodeToString(signature)}, nil
}

// signatureOptions are the further options of commands that verify.
type signatureOptions struct {
	Signature     string `name:"signature" xor:"signature" required:"" placeholder:"BASE64" help:"The signature."`
	SignaturePath string `name:"signature-path" xor:"signature" required:"" type:"value" placeholder:"FILE" help:"A file with the signature."`
}

func (o *messageOptions) verify(ctx context.Context, s *session, given signatureOptions, how scheme) (any, error) {
	digest, err := o.digest(ctx)
	if err != nil {
		return nil, err
	}
	return s.verify(ctx, o.KeyFilter, given, func(public, signature []byte) error { return how.verify(public, hashOf(o.Hash), digest, signature) })
}

// verify calls check with the public key that matches a filter. The HSM only says whether the key may verify.
func (s *session) verify(ctx context.Context, filter []string, given signatureOptions, check func(public, signature []byte) error) (any, error) {
	signature, err := data(given.Signature, given.SignaturePath, "a signature")
	if err != nil {
		return nil, err
	}
	key, err := s.findUsable(ctx, filter)
	if err != nil {
		return nil, err
	}
	if key.Class != hsmproto.ClassPublic || !key.Attributes["verify"] {
		return nil, failure("The key is not a public key with the attribute verify")
	}
	if err := check(key.Public, signature); err != nil {
		return nil, err
	}
	return messageAnswer{"Signature verified successfully"}, nil
}

// verify returns an error unless the signature is valid. The error says so if the signature's format is the reason.
func (how scheme) verify(public []byte, hash crypto.Hash, digest, signature []byte) error {
	switch how.mechanism {
	case hsmproto.MechanismECDSA:
		return verifyECDSA(public, digest, signature)
	case hsmproto.MechanismEd25519ph:
		return verifyEd25519(public, how.mechanism, digest, signature)
	}
	parsed, err := x509.ParsePKIXPublicKey(public)
	k, ok := parsed.(*rsa.PublicKey)
	switch {
	case err != nil || !ok:
		return failf("%s: the key is not an RSA key", textBadSignature)
	case len(signature) != k.Size():
		return signatureFormatError(signature, fmt.Sprintf("have %d", k.Size()))
	case how.mechanism == hsmproto.MechanismRSAPKCS && rsa.VerifyPKCS1v15(k, hash, digest, signature) == nil,
		how.mechanism == hsmproto.MechanismRSAPSS && hsmkey.VerifyPSS(k, hash, how.salt, digest, signature):
		return nil
	}
	return textBadSignature
}

func verifyECDSA(public, digest, signature []byte) error {
	k, err := ecc.ParsePublic(public)
	if err != nil {
		return failf("%s: the key is not an EC key", textBadSignature)
	}
	// HSMs write r‖s, and openssl and KMS write DER.
	if hsmkey.VerifyECDSA(k, digest, signature) || k.Verify(digest, signature) {
		return nil
	}
	var parts struct{ R, S *big.Int }
	if size := len(k.Point()) - 1; len(signature) != size && !isDER(signature, &parts) {
		return signatureFormatError(signature, fmt.Sprintf("have %d or are in DER", size))
	}
	return textBadSignature
}

// pssOptions are the further options of RSA-PSS.
type pssOptions struct {
	Mgf  string `name:"mgf" required:"" placeholder:"MGF" help:"The mask generation function, such as mgf1-sha256."`
	Salt int    `name:"salt-length" required:"" placeholder:"BYTES" help:"The salt length, usually the length of the hash."`
}

func (o *pssOptions) scheme(hash string) (scheme, error) {
	if o.Salt < 0 || o.Salt > 512 {
		return scheme{}, failure("The salt is longer than the key")
	}
	return scheme{hsmproto.MechanismRSAPSS, o.Salt}, checkMgf(o.Mgf, hash)
}

// checkMgf returns an error if the mask's hash is another one.
func checkMgf(mgf, hash string) error {
	if strings.ToLower(mgf) != "mgf1-"+hash {
		return failf("The mask generation function must use the same hash function: --mgf mgf1-%s", hash)
	}
	return nil
}

type (
	signEcdsaCommand struct {
		messageOptions
		approvalOption
	}
	signRsaPkcsCommand struct {
		messageOptions
		approvalOption
	}
	signRsaPssCommand struct {
		messageOptions
		pssOptions
		approvalOption
	}
	verifyEcdsaCommand struct {
		messageOptions
		signatureOptions
	}
	verifyRsaPkcsCommand struct {
		messageOptions
		signatureOptions
	}
	verifyRsaPssCommand struct {
		messageOptions
		signatureOptions
		pssOptions
	}
)

func (*messageOptions) needsLogin() {}

func (c *signEcdsaCommand) run(ctx context.Context, s *session) (any, error) {
	return c.sign(ctx, s, scheme{mechanism: hsmproto.MechanismECDSA}, c.approvalOption)
}

func (c *signRsaPkcsCommand) run(ctx context.Context, s *session) (any, error) {
	return c.sign(ctx, s, scheme{mechanism: hsmproto.MechanismRSAPKCS}, c.approvalOption)
}

func (c *signRsaPssCommand) run(ctx context.Context, s *session) (any, error) {
	how, err := c.scheme(c.Hash)
	if err != nil {
		return nil, err
	}
	return c.sign(ctx, s, how, c.approvalOption)
}

func (c *verifyEcdsaCommand) run(ctx context.Context, s *session) (any, error) {
	return c.verify(ctx, s, c.signatureOptions, scheme{mechanism: hsmproto.MechanismECDSA})
}

func (c *verifyRsaPkcsCommand) run(ctx context.Context, s *session) (any, error) {
	return c.verify(ctx, s, c.signatureOptions, scheme{mechanism: hsmproto.MechanismRSAPKCS})
}

func (c *verifyRsaPssCommand) run(ctx context.Context, s *session) (any, error) {
	how, err := c.scheme(c.Hash)
	if err != nil {
		return nil, err
	}
	return c.verify(ctx, s, c.signatureOptions, how)
}
