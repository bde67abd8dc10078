package cloudhsmcli

import (
	"context"
	"fmt"

	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

type generateMLDSACommand struct {
	Algorithm string `name:"mldsa-algorithm" required:"" enum:"ML-DSA-44,ML-DSA-65,ML-DSA-87" placeholder:"ALGORITHM" help:"The parameter set: ML-DSA-44, ML-DSA-65 or ML-DSA-87."`
	pairOptions
}

func (g *generateMLDSACommand) run(ctx context.Context, s *session) (any, error) {
	return g.generate(ctx, s, hsmproto.GeneratePairRequest{MLDSA: g.Algorithm})
}

// mldsaOptions are the options of ML-DSA, which signs μ, a hash of the public key and the data.
type mldsaOptions struct {
	KeyFilter []string `name:"key-filter" required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
	Hash      string   `name:"hash-function" required:"" enum:"shake256" placeholder:"HASH" help:"The hash function: shake256."`
	Data      string   `name:"data" xor:"data" required:"" placeholder:"BASE64" help:"The data to sign or verify."`
	DataPath  string   `name:"data-path" xor:"data" required:"" type:"value" placeholder:"FILE" help:"The file that contains the data to sign or verify."`
	DataType  string   `name:"data-type" required:"" enum:"raw,external-mu" placeholder:"TYPE" help:"The type of the data: raw, or external-mu for the 64-byte hash of public key and message."`
}

func (*mldsaOptions) needsLogin() {}

// mu returns the μ of the data for the key in a SubjectPublicKeyInfo.
func (o *mldsaOptions) mu(ctx context.Context, public []byte) ([]byte, error) {
	k := hsmkey.PublicMLDSA(public)
	if k == nil {
		return nil, failure("The key is not an ML-DSA key")
	}
	if o.DataType == "external-mu" {
		mu, err := data(o.Data, o.DataPath, "an external mu")
		if err == nil && len(mu) != hsmkey.MuSize {
			err = failf("The data has %d bytes, and an external mu has %d. For a message, use --data-type raw", len(mu), hsmkey.MuSize)
		}
		return mu, err
	}
	h := hsmkey.NewMu(k, nil)
	err := hashData(ctx, h, o.Data, o.DataPath)
	return h.Sum(nil), err
}

type (
	signMLDSACommand struct {
		mldsaOptions
		approvalOption
	}
	verifyMLDSACommand struct {
		mldsaOptions
		signatureOptions
	}
)

func (c *signMLDSACommand) run(ctx context.Context, s *session) (any, error) {
	key, err := s.findUsable(ctx, c.KeyFilter)
	if err != nil {
		return nil, err
	}
	mu, err := c.mu(ctx, key.Public)
	if err != nil {
		return nil, err
	}
	same := []string{"key-reference=" + reference(key.Reference)} // μ is only valid for this key
	return s.sign(ctx, same, hsmproto.CryptRequest{Mechanism: hsmproto.MechanismMLDSA, Data: mu}, c.approvalOption)
}

func (c *verifyMLDSACommand) run(ctx context.Context, s *session) (any, error) {
	return s.verify(ctx, c.KeyFilter, c.signatureOptions, func(public, signature []byte) error {
		mu, err := c.mu(ctx, public)
		if err != nil {
			return err
		}
		if size := hsmkey.PublicMLDSA(public).Parameters().SignatureSize(); len(signature) != size {
			return signatureFormatError(signature, fmt.Sprintf("have %d", size))
		}
		if !hsmkey.VerifyMLDSA(public, mu, signature) {
			return textBadSignature
		}
		return nil
	})
}
