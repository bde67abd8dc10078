package use

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

func (s *Service) Decrypt(ctx context.Context, call *operation.Call, in *kms.DecryptInput) (*kms.DecryptOutput, error) {
	algorithm := algorithmOf(in.EncryptionAlgorithm)
	call.Event.Request.Add("encryptionAlgorithm", algorithm)
	to, err := s.recipientOf(ctx, call, in.Recipient)
	if err != nil {
		return nil, err
	}
	q := access.Request{Operation: "Decrypt", GrantTokens: in.GrantTokens, EncryptionContext: in.EncryptionContext}
	u := encryption(q, algorithm, "")
	u.Conditions = to.conditions(u.Conditions)
	c := ciphertext{in.CiphertextBlob, in.EncryptionContext, in.KeyId, "keyId", aws.ToBool(in.DryRun), in.DryRunModifiers}
	p, err := s.parseCiphertext(ctx, call, u, c)
	if err != nil {
		return nil, err
	}
	plaintext, err := s.decryptWith(ctx, call, p, algorithm, in.EncryptionContext)
	if err != nil {
		return nil, err
	}
	out := &kms.DecryptOutput{KeyId: &p.key.ARN, EncryptionAlgorithm: algorithm, KeyMaterialId: to.materialID(p.materialID())}
	out.Plaintext, out.CiphertextForRecipient, err = to.deliver(plaintext)
	return out, err
}

// ciphertext holds the ciphertext parameters of Decrypt and ReEncrypt.
type ciphertext struct {
	blob      []byte
	context   map[string]string
	keyID     *string // expected key
	keyMember string  // name of the request member with keyID, for events and messages
	dryRun    bool
	modifiers []types.DryRunModifierType
}

// check checks the parameters that depend on each other.
func (c *ciphertext) check(algorithm types.EncryptionAlgorithmSpec) error {
	if len(c.modifiers) > 0 && !c.dryRun {
		return exception.Invalid("DryRunModifiers can only be used when DryRun is true.")
	}
	switch ignored := c.ignored(); {
	case !ignored && c.blob == nil:
		return exception.Missing("ciphertextBlob")
	case ignored && c.keyID == nil:
		return exception.Missing(c.keyMember)
	case algorithm != symmetric && c.keyID == nil:
		return exception.Invalid("%s must not be null", strings.ToUpper(c.keyMember[:1])+c.keyMember[1:])
	default:
		return checkContext(algorithm, c.context)
	}
}

// ignored reports whether the ciphertext may be missing. A dry run with IGNORE_CIPHERTEXT only checks whether the
// caller may use the key.
func (c *ciphertext) ignored() bool {
	return slices.Contains(c.modifiers, types.DryRunModifierTypeIgnoreCiphertext)
}

// parsed is a ciphertext with the key that decrypts it.
type parsed struct {
	key *keys.Snapshot
	keys.Blob
}

// materialID returns the ID of the material that decrypts the ciphertext, which may be an earlier one. It is nil for
// keys in custom key stores.
func (p *parsed) materialID() *string {
	if m := p.key.MaterialOf(&p.Header); m != nil {
		return m.OptionalID()
	}
	return nil
}

// parseCiphertext returns the ciphertext with its key, after checking that the caller may use the key. If the
// request names a key, the ciphertext must belong to it. Ciphertexts of asymmetric keys do not name their key.
func (s *Service) parseCiphertext(ctx context.Context, call *operation.Call, u use, c ciphertext) (parsed, error) {
	if err := c.check(types.EncryptionAlgorithmSpec(u.algorithm)); err != nil {
		return parsed{}, err
	}
	if c.ignored() || u.algorithm != string(symmetric) {
		return s.parseAsymmetric(ctx, call, u, c)
	}
	var p parsed
	var err error
	if c.keyID != nil {
		p, err = s.parseFor(ctx, call, u, c)
	} else {
		p, err = s.parse(ctx, call, u, c)
	}
	if err != nil {
		return parsed{}, err
	}
	if p.key.Spec != types.KeySpecSymmetricDefault {
		return parsed{}, exception.InvalidCiphertext(keys.ErrBlob)
	}
	recordMaterial(call, p.key, p.key.MaterialOf(&p.Header), u.prefix)
	recordMissingMaterial(call, &p)
	if err := s.checkUse(call, u, p.key); err != nil {
		return parsed{}, err
	}
	if c.dryRun {
		return parsed{}, exception.DryRun
	}
	return p, nil
}

// parseAsymmetric returns a ciphertext that does not name its key, together with the key in the request.
func (s *Service) parseAsymmetric(ctx context.Context, call *operation.Call, u use, c ciphertext) (parsed, error) {
	k, err := s.keyFor(ctx, call, u, *c.keyID)
	if err != nil {
		return parsed{}, err
	}
	if c.dryRun {
		return parsed{}, exception.DryRun
	}
	return parsed{key: k, Blob: keys.Blob{Sealed: c.blob}}, nil
}

// parseFor parses a ciphertext and checks that it belongs to the key in the request. It checks the permission for that key first; AWS does not
// document the order.
func (s *Service) parseFor(ctx context.Context, call *operation.Call, u use, c ciphertext) (p parsed, err error) {
	if p.key, err = s.requestedKey(ctx, call, u, c); err != nil {
		return p, err
	}
	if p.Blob, err = keys.ParseBlob(c.blob); err != nil {
		return p, exception.InvalidCiphertext(err)
	}
	named := access.Target{Key: p.key}
	if p.Header.KeyID() != p.key.ID {
		if named, err = s.keyOf(ctx, call, &p.Blob); err != nil {
			return p, err
		}
	}
	if err := s.Marks.Check(&p.Blob, named.Key); err != nil {
		return p, exception.InvalidCiphertext(err)
	}
	if named.Key != p.key {
		s.recordCiphertextKey(call, &p.Blob, &named)
		return p, hideKey(call, &p.Blob, &named, s.denyOther(ctx, call, u, &named))
	}
	return p, nil
}

// requestedKey returns the key in the request if the caller may use it.
//
// If the ciphertext is usable, AWS reports an unknown key as a mismatch (FakeKmsTest in the AWS
// Cryptographic Material Providers Library). Denied keys of other accounts must look the same.
func (s *Service) requestedKey(
	ctx context.Context, call *operation.Call, u use, c ciphertext,
) (*keys.Snapshot, error) {
	t, err := s.Access.Resolve(ctx, call, *c.keyID, u.Accepts)
	if err == nil {
		err = s.Access.Admit(ctx, call, &u.Request, &t)
	}
	if err == nil {
		return t.Key, nil
	}

	isHidden := t.Account != call.Scope.Account && fault.Is(err, "AccessDeniedException")
	isUnknown := isHidden || fault.Is(err, "NotFoundException")
	if isUnknown && s.isOfOtherKey(ctx, call, u, c.blob, t.ARN) {
		return nil, errIncorrectKey
	}

	if named, invalid := arn.Parse(*c.keyID); invalid == nil && named.Region != call.Scope.Region {
		err = s.denyOther(ctx, call, u, &access.Target{On: policy.OnCiphertext, Account: access.NoAccount})
	}
	return nil, err
}

// isOfOtherKey reports whether a ciphertext is genuine, and belongs to a key other than the
// requested one that the caller may know about. It adds the ciphertext's key to the event.
func (s *Service) isOfOtherKey(
	ctx context.Context, call *operation.Call, u use, ciphertext []byte, requestedARN string,
) bool {
	blob, actual, ok := s.genuineKey(ctx, call, ciphertext)
	if !ok {
		return false
	}
	s.recordCiphertextKey(call, &blob, &actual)

	return actual.Key != nil && actual.ARN != requestedARN &&
		errors.Is(s.denyOther(ctx, call, u, &actual), errIncorrectKey)
}

// denyOther returns the error for a ciphertext of another key than the one in the request. If the caller may not know whether the
// other key exists, it is the same as for a missing one.
func (s *Service) denyOther(ctx context.Context, call *operation.Call, u use, other *access.Target) error {
	if other.Account == call.Scope.Account {
		return errIncorrectKey
	}
	return cmp.Or(s.Access.Authorize(ctx, call, &u.Request, other), error(errIncorrectKey))
}

// keyOf returns the key that a ciphertext names. It may belong to another account, or be missing in this Region.
func (s *Service) keyOf(ctx context.Context, call *operation.Call, c *keys.Blob) (access.Target, error) {
	k, err := s.Records.CiphertextKey(ctx, call.Scope, c.Header.KeyID())
	switch {
	case errors.Is(err, fault.ErrNotFound):
		return access.Target{On: policy.OnCiphertext, Account: access.NoAccount}, nil
	case err != nil:
		return access.Target{}, exception.Internal("reading a key", err)
	case k.Scope.Account == call.Scope.Account:
		return access.Target{Key: k, ARN: k.ARN, Account: k.Scope.Account}, nil
	default:
		return access.Target{Key: k, ARN: k.ARN, Account: k.Scope.Account, On: policy.OnCiphertext}, nil
	}
}

// parse parses a ciphertext and finds its key, which may belong to another account.
func (s *Service) parse(ctx context.Context, call *operation.Call, u use, c ciphertext) (p parsed, err error) {
	if p.Blob, err = keys.ParseBlob(c.blob); err != nil {
		return p, exception.InvalidCiphertext(err)
	}
	t, err := s.keyOf(ctx, call, &p.Blob)
	if err != nil {
		return p, err
	}
	if err := s.Marks.Check(&p.Blob, t.Key); err != nil {
		return p, exception.InvalidCiphertext(err)
	}
	if t.Account == call.Scope.Account {
		call.Event.Request.AddOnce(c.keyMember, t.ARN)
	}
	if err := s.Access.Admit(ctx, call, &u.Request, &t); err != nil {
		if t.Account != call.Scope.Account {
			s.recordCiphertextKey(call, &p.Blob, &t)
		}
		return p, hideKey(call, &p.Blob, &t, err)
	}
	call.Event.Request.AddOnce(c.keyMember, t.ARN)
	p.key = t.Key
	return p, nil
}
