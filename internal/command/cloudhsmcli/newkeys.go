package cloudhsmcli

import (
	"context"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

// newKeyOptions are options of all commands that add keys.
type newKeyOptions struct {
	Session bool     `name:"session" help:"Create a session key, which is deleted when the login ends."`
	Share   []string `name:"share-crypto-users" sep:"none" placeholder:"USER" help:"Share the key with these crypto users."`
}

func (*newKeyOptions) needsLogin() {}

func (o *newKeyOptions) lifetime(s *session) hsmproto.Lifetime {
	l := hsmproto.Lifetime{Session: o.Session}
	if s.target.DisableKeyAvailabilityCheck {
		l.MinHsms = 1
	}
	return l
}

// newKey parses the attributes of a new key.
func newKey(label string, attributes, share []string, o keyQuorumOptions) (hsmproto.NewKey, error) {
	k := hsmproto.NewKey{Label: label, ID: []byte{}, SharedWith: share}
	err := parseAttributes(attributes, &k.ID, &k.Set)
	if err == nil {
		k.Quorum, err = o.quorum()
	}
	return k, err
}

// add adds one key and describes it.
func (s *session) add(ctx context.Context, request hsmproto.Addition) (keyOutput, error) {
	described, err := s.addAll(ctx, request)
	if err != nil {
		return keyOutput{}, err
	}
	return described[0], nil
}

func (s *session) addAll(ctx context.Context, request hsmproto.Addition) ([]keyOutput, error) {
	keys, err := s.cluster.AddKeys(ctx, request)
	if err != nil {
		return nil, err
	}
	return s.describeKeys(ctx, keys, true)
}

type generateAesCommand struct {
	Label      string   `required:"" type:"value" placeholder:"LABEL" help:"The label of the key, up to 127 characters."`
	Length     int      `name:"key-length-bytes" required:"" enum:"16,24,32" placeholder:"BYTES" help:"The key length: 16, 24 or 32."`
	Attributes []string `sep:"none" placeholder:"NAME=VALUE" help:"Set attributes of the key, such as id=0x01 encrypt=true."`
	newKeyOptions
	keyQuorumOptions
}

type keyAnswer struct {
	Key keyOutput `json:"key"`
}

func (g *generateAesCommand) run(ctx context.Context, s *session) (any, error) {
	return s.generateSecret(ctx, hsmproto.TypeAES, g.Label, g.Length, g.Attributes, g.newKeyOptions, g.keyQuorumOptions)
}

type generateGenericCommand struct {
	Label      string   `required:"" type:"value" placeholder:"LABEL" help:"The label of the key, up to 127 characters."`
	Length     int      `name:"key-length-bytes" required:"" placeholder:"BYTES" help:"The key length: 1 to 800."`
	Attributes []string `sep:"none" placeholder:"NAME=VALUE" help:"Set attributes of the key."`
	newKeyOptions
	keyQuorumOptions
}

func (g *generateGenericCommand) run(ctx context.Context, s *session) (any, error) {
	return s.generateSecret(ctx, hsmproto.TypeGeneric, g.Label, g.Length, g.Attributes, g.newKeyOptions, g.keyQuorumOptions)
}

func (s *session) generateSecret(
	ctx context.Context, keyType, label string, length int, attributes []string, o newKeyOptions, quorum keyQuorumOptions,
) (any, error) {
	k, err := newKey(label, attributes, o.Share, quorum)
	if err != nil {
		return nil, err
	}
	made, err := s.add(ctx, &hsmproto.GenerateSecretRequest{Type: keyType, Length: length, Key: k, Lifetime: o.lifetime(s)})
	return keyAnswer{made}, err
}

// pairOptions are the options of all kinds of pairs.
type pairOptions struct {
	PublicLabel       string   `name:"public-label" required:"" type:"value" placeholder:"LABEL" help:"The label of the public key."`
	PrivateLabel      string   `name:"private-label" required:"" type:"value" placeholder:"LABEL" help:"The label of the private key."`
	PublicAttributes  []string `name:"public-attributes" sep:"none" placeholder:"NAME=VALUE" help:"Set attributes of the public key, such as verify=true."`
	PrivateAttributes []string `name:"private-attributes" sep:"none" placeholder:"NAME=VALUE" help:"Set attributes of the private key, such as sign=true."`
	newKeyOptions
	privateQuorumOptions
}

type pairAnswer struct {
	Public  keyOutput `json:"public_key"`
	Private keyOutput `json:"private_key"`
}

func (o *pairOptions) generate(ctx context.Context, s *session, q hsmproto.GeneratePairRequest) (any, error) {
	var err error
	if q.Public, err = newKey(o.PublicLabel, o.PublicAttributes, nil, keyQuorumOptions{}); err != nil {
		return nil, err
	}
	if q.Private, err = newKey(o.PrivateLabel, o.PrivateAttributes, o.Share, keyQuorumOptions(o.privateQuorumOptions)); err != nil {
		return nil, err
	}
	q.Lifetime = o.lifetime(s)
	pair, err := s.addAll(ctx, &q)
	if err != nil {
		return nil, err
	}
	return pairAnswer{Public: pair[1], Private: pair[0]}, nil
}

type generateRsaCommand struct {
	Bits     int `name:"modulus-size-bits" required:"" placeholder:"BITS" help:"The modulus size: 2048 to 4096, in steps of 256."`
	Exponent int `name:"public-exponent" required:"" placeholder:"NUMBER" help:"The public exponent: 65537."`
	pairOptions
}

func (g *generateRsaCommand) run(ctx context.Context, s *session) (any, error) {
	if g.Exponent != hsmkey.MinExponent {
		return nil, failf("keyward's HSMs generate RSA keys with the public exponent %d only", hsmkey.MinExponent)
	}
	if !hsmkey.IsModulus(g.Bits) {
		return nil, failure("The modulus must have 2048 to 4096 bits, in steps of 256")
	}
	return g.generate(ctx, s, hsmproto.GeneratePairRequest{Bits: g.Bits})
}

// curves maps the names of curves in AWS's CLI to those in keyward. The first name of a curve is that in answers.
var curves = []struct {
	name  string
	curve ecc.Curve
}{
	{"secp224r1", ecc.P224}, {"secp256r1", ecc.P256}, {"prime256v1", ecc.P256}, {"secp384r1", ecc.P384}, {"secp521r1", ecc.P521},
	{"secp256k1", ecc.Secp256k1}, {"ed25519", edwards25519},
}

// edwards25519 is a curve in AWS's CLI, but a type of keys in the HSMs.
const edwards25519 ecc.Curve = "edwards25519"

// curveOf returns the curve with a name, or "".
func curveOf(name string) ecc.Curve {
	for _, c := range curves {
		if c.name == name {
			return c.curve
		}
	}
	return ""
}

func nameOf(curve ecc.Curve) string {
	for _, c := range curves {
		if c.curve == curve {
			return c.name
		}
	}
	return string(curve)
}

type generateEcCommand struct {
	Curve string `required:"" placeholder:"CURVE" help:"The curve: secp224r1, secp256r1 (also prime256v1), secp384r1, secp521r1, secp256k1 or ed25519."`
	pairOptions
}

func (g *generateEcCommand) run(ctx context.Context, s *session) (any, error) {
	curve := curveOf(g.Curve)
	switch curve {
	case "":
		return nil, failf("keyward's HSMs do not support the curve %s", g.Curve)
	case edwards25519:
		return g.generate(ctx, s, hsmproto.GeneratePairRequest{Ed25519: true})
	}
	return g.generate(ctx, s, hsmproto.GeneratePairRequest{Curve: string(curve)})
}

type importPemCommand struct {
	Path       string   `required:"" type:"value" placeholder:"FILE" help:"The PEM file with the public key."`
	Label      string   `required:"" type:"value" placeholder:"LABEL" help:"The label of the key, up to 127 characters."`
	Class      string   `name:"key-type-class" required:"" enum:"ec-public,ml-dsa-public,rsa-public" placeholder:"CLASS" help:"The key type: ec-public, ml-dsa-public or rsa-public."`
	Attributes []string `sep:"none" placeholder:"NAME=VALUE" help:"Set attributes of the key, such as wrap=true."`
}

type importAnswer struct {
	Key     keyOutput `json:"key"`
	Message string    `json:"message"`
}

func (*importPemCommand) needsLogin() {}

func (i *importPemCommand) run(ctx context.Context, s *session) (any, error) {
	k, err := newKey(i.Label, i.Attributes, nil, keyQuorumOptions{})
	if err != nil {
		return nil, err
	}
	made, err := i.publicKey()
	if err != nil {
		return nil, err
	}
	described, err := s.add(ctx, &hsmproto.ImportKeyRequest{
		Class: hsmproto.ClassPublic, Type: made.Type, Material: made.Public, Key: k, Lifetime: new(newKeyOptions).lifetime(s),
	})
	return importAnswer{described, "Successfully imported key"}, err
}

// publicKey returns the key in the file, if it has the right class and HSMs support it.
func (i *importPemCommand) publicKey() (hsmkey.Material, error) {
	content, err := readInput(i.Path, "a public key")
	if err != nil {
		return hsmkey.Material{}, err
	}
	der, err := parsePublicKey(content)
	if err != nil {
		return hsmkey.Material{}, failf("%s: %v", i.Path, err)
	}
	made, err := hsmkey.Public(der)
	switch {
	case err != nil:
		err = failf("%s has no public key of class %s that an HSM supports: RSA with 2048 to 4096 bits, ML-DSA, or EC on a NIST curve, secp256k1 or ed25519. "+
			"Convert an EC key with a compressed point or explicit parameters: "+
			"openssl ec -pubin -in FILE -conv_form uncompressed -param_enc named_curve -out FILE.pem", i.Path, i.Class)
	case typeName(made.Type)+"-public" != i.Class:
		err = failf("%s has no public key of class %s. Use --key-type-class %s-public", i.Path, i.Class, typeName(made.Type))
	}
	return made, err
}
