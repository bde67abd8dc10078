package hsmnode

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

func (c *client) generateKey(ctx context.Context, q *hsmproto.GenerateKeyRequest) (any, error) {
	if q.Length != 16 && q.Length != 24 && q.Length != 32 {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "an AES key has 16, 24 or 32 bytes"}
	}
	made, err := newSecret(hsmproto.TypeAES, q.Length)
	if err != nil {
		return nil, err
	}
	defer made.Secret.Wipe()
	result, err := c.propose(ctx, &hsmstate.GenerateKey{
		Session: c.id(), Label: q.Label, ID: q.ID, Length: q.Length, Set: q.Set, CheckValue: made.CheckValue,
		Wrapped: c.wrap(&made, q.ID), MinHsms: q.MinHsms,
	})
	if err != nil {
		return nil, err
	}
	result.Key.CoveredHsms = c.node.vault.get().hsmIDs()
	return hsmproto.GenerateKeyReply{Key: *result.Key}, nil
}

func newSecret(keyType string, length int) (hsmkey.Material, error) {
	raw := random(length)
	defer clear(raw)
	return hsmkey.Import(keyType, raw)
}

// wrap encrypts the material of a key with this id for the cluster's HSMs.
func (c *client) wrap(m *hsmkey.Material, id []byte) []byte {
	return c.node.group.Load().keys.wrap.seal(m.Secret.Expose(), id)
}

func (c *client) generateSecret(ctx context.Context, q *hsmproto.GenerateSecretRequest) (any, error) {
	if err := c.mayAddKeys(); err != nil {
		return nil, err
	}
	if q.Length < 1 || q.Length > hsmkey.MaxSecret {
		return nil, errMaterial
	}
	made, err := newSecret(q.Type, q.Length)
	if err != nil {
		return nil, asRefusal(err)
	}
	defer made.Secret.Wipe()
	return c.addKeys(ctx, q.Lifetime, c.describe(hsmproto.ClassSecret, &q.Key, &made))
}

// generatePair checks the request before it makes the pair, because that may take seconds.
func (c *client) generatePair(ctx context.Context, q *hsmproto.GeneratePairRequest) (any, error) {
	unmade := hsmkey.Material{Type: hsmproto.TypeRSA, Public: []byte{0}}
	command := c.addition(q.Lifetime, c.describe(hsmproto.ClassPrivate, &q.Private, &unmade), c.describe(hsmproto.ClassPublic, &q.Public, &unmade))
	if err := c.check(command); err != nil {
		return nil, err
	}
	made, err := c.newPair(ctx, q)
	if err != nil {
		return nil, asRefusal(err)
	}
	defer made.Secret.Wipe()
	return c.addKeys(ctx, q.Lifetime, c.describe(hsmproto.ClassPrivate, &q.Private, &made), c.describe(hsmproto.ClassPublic, &q.Public, &made))
}

// mayAddKeys returns an error unless a crypto user is logged in.
func (c *client) mayAddKeys() error {
	return c.check(&hsmstate.AddKeys{Session: c.id()})
}

func (c *client) newPair(ctx context.Context, q *hsmproto.GeneratePairRequest) (hsmkey.Material, error) {
	if q.Ed25519 {
		return hsmkey.GenerateEd25519()
	}
	if q.MLDSA != "" {
		return slowly(ctx, c, func() (hsmkey.Material, error) { return hsmkey.GenerateMLDSA(q.MLDSA) })
	}
	if q.Bits == 0 {
		return hsmkey.GenerateEC(ecc.Curve(q.Curve))
	}
	leave, err := acquire(ctx, c.node.generating)
	if err != nil {
		return hsmkey.Material{}, err
	}
	defer leave()
	return hsmkey.GenerateRSA(q.Bits)
}

func (c *client) importKey(ctx context.Context, q *hsmproto.ImportKeyRequest) (any, error) {
	defer clear(q.Material)
	if err := c.mayAddKeys(); err != nil {
		return nil, err
	}
	made, err := slowly(ctx, c, func() (hsmkey.Material, error) { return imported(q.Class, q.Type, q.Material) })
	if err != nil {
		return nil, asRefusal(err)
	}
	defer made.Secret.Wipe()
	k := c.describe(q.Class, &q.Key, &made)
	k.Imported = true
	return c.addKeys(ctx, q.Lifetime, k)
}

// copyKey adds a copy of a key that the user owns, or of a public one.
func (c *client) copyKey(ctx context.Context, q *hsmproto.CopyKeyRequest) (any, error) {
	original, plain, err := c.node.group.Load().state.open(c.id(), q.Reference)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	made, err := slowly(ctx, c, func() (hsmkey.Material, error) { return imported(original.Class, original.Type, plain) })
	if err != nil {
		return nil, asRefusal(err)
	}
	defer made.Secret.Wipe()
	attributes, refusal := original.Attributes.Copied(original.Class, q.Key.Set)
	if refusal != nil {
		return nil, refusal
	}
	q.Key.Set = attributes.ByName()
	if q.Key.Extras, refusal = original.CopiedExtras(q.Key.Extras); refusal != nil {
		return nil, refusal
	}
	k := c.describe(original.Class, &q.Key, &made)
	k.Imported = !original.Attributes.PassesHistoryTo(attributes)
	command := c.addition(q.Lifetime, k)
	command.Secondhand = !k.Imported
	return c.add(ctx, command)
}

// deriveKey adds a secret that two key pairs share, or that is derived from another secret.
func (c *client) deriveKey(ctx context.Context, q *hsmproto.DeriveKeyRequest) (any, error) {
	base, plain, err := c.node.group.Load().state.open(c.id(), q.Reference)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	if refusal := base.Attributes.Require(hsmstate.Derive); refusal != nil {
		return nil, refusal
	}
	if q.Length < 1 || q.Length > hsmkey.MaxSecret {
		return nil, errMaterial
	}
	extras, refusal := base.DerivedExtras(q.Key.Extras)
	if refusal != nil {
		return nil, refusal
	}
	secret, err := slowly(ctx, c, func() ([]byte, error) { return deriveSecret(base.Type, plain, q) })
	if err != nil {
		return nil, asRefusal(err)
	}
	defer clear(secret)
	made, err := hsmkey.Import(q.Type, secret)
	if err != nil || len(made.Public) > 0 {
		return nil, errMaterial
	}
	defer made.Secret.Wipe()
	derived := c.describe(hsmproto.ClassSecret, &q.Key, &made)
	derived.Imported, derived.Extras = true, extras
	return c.addKeys(ctx, q.Lifetime, derived)
}

func deriveSecret(keyType string, material []byte, q *hsmproto.DeriveKeyRequest) ([]byte, error) {
	if len(q.Info) > maxAAD {
		return nil, hsmkey.ErrMechanism
	}
	if q.Counter != nil {
		return hsmkey.DeriveInCounterMode(keyType, material, *q.Counter, q.Info, q.Length)
	}
	k, err := hsmkey.New(keyType, material) // fails for a public key
	deriver, ok := k.(hsmkey.Deriver)
	if err != nil || !ok || q.Hash > hsmproto.SHA512 {
		return nil, hsmkey.ErrMechanism
	}
	_, hash := (hsmproto.MechanismHMAC + q.Hash).Split()
	return deriver.Derive(q.Public, hash, q.Info, q.Length)
}

// open returns a key with its material.
func (s *state) open(session string, reference uint64) (hsmstate.Material, []byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	material, refusal := s.machine.Material(session, nil, reference)
	switch {
	case refusal != nil:
		return material, nil, refusal
	case material.Wrapped == nil:
		return material, bytes.Clone(material.Public), nil
	case !material.Owned:
		return material, nil, errNotOwned
	}
	plain, err := s.keys.wrap.open(material.Wrapped, material.ID)
	return material, plain, err
}

// imported returns the material of a key that was made elsewhere.
func imported(class, keyType string, material []byte) (hsmkey.Material, error) {
	switch class {
	case hsmproto.ClassCertificate:
		if _, err := x509.ParseCertificate(material); err != nil {
			return hsmkey.Material{}, hsmkey.ErrMaterial
		}
		return hsmkey.Material{Type: hsmproto.TypeX509, Public: material, PublicLength: len(material)}, nil
	case hsmproto.ClassPublic:
		made, err := hsmkey.Public(material)
		if err == nil && made.Type != keyType {
			err = hsmkey.ErrMaterial
		}
		return made, err
	default:
		made, err := hsmkey.Import(keyType, material)
		if err == nil && (class == hsmproto.ClassPrivate) != (len(made.Public) > 0) {
			err = hsmkey.ErrMaterial
		}
		return made, err
	}
}

// describe returns a new key for the cluster.
func (c *client) describe(class string, names *hsmproto.NewKey, m *hsmkey.Material) hsmstate.NewKey {
	k := hsmstate.NewKey{
		Class: class, Type: m.Type, Label: names.Label, ID: names.ID, Set: names.Set, SharedWith: names.SharedWith,
		CheckValue: m.CheckValue, Public: m.Public, Length: m.PublicLength, Extras: names.Extras, Quorum: names.Quorum,
	}
	if class == hsmproto.ClassSecret || class == hsmproto.ClassPrivate {
		k.Length, k.Wrapped = m.Length, c.wrap(m, names.ID)
	}
	return k
}

func (c *client) addition(l hsmproto.Lifetime, keys ...hsmstate.NewKey) *hsmstate.AddKeys {
	return &hsmstate.AddKeys{Session: c.id(), Keys: keys, Temporary: l.Session, MinHsms: l.MinHsms}
}

func (c *client) addKeys(ctx context.Context, l hsmproto.Lifetime, keys ...hsmstate.NewKey) (any, error) {
	return c.add(ctx, c.addition(l, keys...))
}

func (c *client) add(ctx context.Context, command *hsmstate.AddKeys) (any, error) {
	if command.Keys[0].Type == hsmproto.TypeEd25519 && c.node.config.Mode != modeNonFIPS {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "Ed25519 is not available in FIPS mode: use a cluster in the mode NON_FIPS"}
	}
	result, err := c.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	covered := c.node.vault.get().hsmIDs()
	for i := range result.Keys {
		result.Keys[i].CoveredHsms = covered
	}
	return hsmproto.KeysReply{Keys: result.Keys}, nil
}

var errMaterial = &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "No key of this type has this material or length"}

// asRefusal returns the refusal for an error of package hsmkey.
func asRefusal(err error) error {
	switch {
	case errors.Is(err, hsmkey.ErrMaterial):
		return errMaterial
	case errors.Is(err, ecc.ErrCurve):
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "unknown curve"}
	case errors.Is(err, ecc.ErrNoECDH):
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: err.Error()}
	case errors.Is(err, hsmkey.ErrMechanism):
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "mechanism not possible with this key"}
	case errors.Is(err, hsmkey.ErrData):
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "the mechanism cannot process data of this length"}
	case errors.Is(err, hsmkey.ErrCiphertext):
		return errBadCiphertext
	default:
		return err
	}
}

func (c *client) findKeys(_ context.Context, q *hsmproto.FindKeysRequest) (any, error) {
	var page *hsmproto.FindKeysReply
	var refusal *hsmproto.Error
	c.node.group.Load().state.read(func(m *hsmstate.Machine) { page, refusal = m.FindKeys(c.id(), q) })
	if refusal != nil {
		return nil, refusal
	}
	covered := c.node.vault.get().hsmIDs()
	for i := range page.Keys {
		page.Keys[i].CoveredHsms = covered
	}
	return page, nil
}

func (c *client) deleteKey(ctx context.Context, q *hsmproto.DeleteKeyRequest) (any, error) {
	_, err := c.propose(ctx, &hsmstate.DeleteKey{Session: c.id(), Reference: q.Reference})
	return hsmproto.Empty{}, err
}

func (c *client) changeKey(ctx context.Context, q *hsmproto.ChangeKeyRequest) (any, error) {
	_, err := c.propose(ctx, &hsmstate.ChangeKey{
		Session: c.id(), Reference: q.Reference, Set: q.Set, Label: q.Label, ID: q.ID, Extras: q.Extras, Approval: stamp(q.Approval),
	})
	return hsmproto.Empty{}, err
}

func (c *client) shareKey(ctx context.Context, q *hsmproto.ShareKeyRequest) (any, error) {
	_, err := c.propose(ctx, &hsmstate.ShareKey{Session: c.id(), Reference: q.Reference, User: q.User, Shared: q.Shared, Approval: stamp(q.Approval)})
	return hsmproto.Empty{}, err
}
