package cloudhsmcli

import (
	"context"
	"crypto/ed25519"
	"fmt"

	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

// pureOptions are the options of Ed25519, which signs the data instead of its hash.
type pureOptions struct {
	KeyFilter []string `name:"key-filter" required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
	Data      string   `name:"data" xor:"data" required:"" placeholder:"BASE64" help:"The data to sign or verify."`
	DataPath  string   `name:"data-path" xor:"data" required:"" type:"value" placeholder:"FILE" help:"The file that contains the data to sign or verify."`
}

func (*pureOptions) needsLogin() {}

func (o *pureOptions) message() ([]byte, error) {
	message, err := decodeOption(o.Data)
	if o.DataPath != "" {
		message, err = readStart(o.DataPath, hsmproto.MaxEd25519Data+1)
	}
	if len(message) > hsmproto.MaxEd25519Data {
		return nil, failf("The data has more than %d bytes, which is too much for ed25519. Use ed25519ph", hsmproto.MaxEd25519Data)
	}
	return message, err
}

type (
	signEd25519Command struct {
		pureOptions
		approvalOption
	}
	signEd25519phCommand struct {
		messageOptions
		approvalOption
	}
	verifyEd25519Command struct {
		pureOptions
		signatureOptions
	}
	verifyEd25519phCommand struct {
		messageOptions
		signatureOptions
	}
)

func (c *signEd25519Command) run(ctx context.Context, s *session) (any, error) {
	message, err := c.message()
	if err != nil {
		return nil, err
	}
	return s.sign(ctx, c.KeyFilter, hsmproto.CryptRequest{Mechanism: hsmproto.MechanismEd25519, Data: message}, c.approvalOption)
}

func (c *verifyEd25519Command) run(ctx context.Context, s *session) (any, error) {
	message, err := c.message()
	if err != nil {
		return nil, err
	}
	return s.verify(ctx, c.KeyFilter, c.signatureOptions, func(public, signature []byte) error {
		return verifyEd25519(public, hsmproto.MechanismEd25519, message, signature)
	})
}

const textNeedsSHA512 failure = "Ed25519ph supports only one hash function. Use --hash-function sha512"

func (c *signEd25519phCommand) run(ctx context.Context, s *session) (any, error) {
	if c.Hash != "sha512" {
		return nil, textNeedsSHA512
	}
	return c.sign(ctx, s, scheme{mechanism: hsmproto.MechanismEd25519ph}, c.approvalOption)
}

func (c *verifyEd25519phCommand) run(ctx context.Context, s *session) (any, error) {
	if c.Hash != "sha512" {
		return nil, textNeedsSHA512
	}
	return c.verify(ctx, s, c.signatureOptions, scheme{mechanism: hsmproto.MechanismEd25519ph})
}

func verifyEd25519(public []byte, m hsmproto.Mechanism, data, signature []byte) error {
	switch {
	case hsmkey.PublicEd25519(public) == nil:
		return failf("%s: the key is not an Ed25519 key", textBadSignature)
	case len(signature) != ed25519.SignatureSize:
		return signatureFormatError(signature, fmt.Sprintf("have %d", ed25519.SignatureSize))
	case !hsmkey.VerifyEd25519(public, m, data, signature):
		return textBadSignature
	}
	return nil
}
