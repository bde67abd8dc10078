package life

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/base/secret"
	"keyward/internal/services/kms/catalog"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
)

func isLocalStackTag(t types.Tag) bool {
	return aws.ToString(t.TagKey) == catalog.IDTag || catalog.IsMaterialTag(t)
}

// createTagged is CreateKey for a request with one of LocalStack's tags.
func (s *Service) createTagged(ctx context.Context, call *operation.Call, in *kms.CreateKeyInput) (*kms.CreateKeyOutput, error) {
	if !s.LocalStackTags {
		out, err := s.create(ctx, call, in, Given{})
		if err == nil { // a caller without permission must not use up the warning
			s.ignoredTags.Do(func() {
				s.Log.Warn("LocalStack's tags _custom_id_ and _custom_key_material_ choose a key's ID and material only with --dev; here they are ordinary tags",
					"key", aws.ToString(out.KeyMetadata.Arn))
			})
		}
		return out, err
	}
	var g Given
	w, err := newProperties(in)
	if err == nil {
		g, err = givenByTags(in.Tags, w)
	}
	defer g.Material.Wipe()
	if err != nil {
		logCreate(call, in, w)
		return nil, err
	}
	if !g.Material.Empty() {
		call.Event.Request.Add("knownMaterial", true)
	}
	masked := *in
	masked.Tags = catalog.MaskMaterial(in.Tags, 0) // explanations of denied calls show the tags
	masked.MultiRegion = aws.Bool(w.MultiRegion || strings.HasPrefix(g.ID, keys.MultiRegionPrefix))
	return s.create(ctx, call, &masked, g)
}

// givenByTags returns the ID and the material in LocalStack's tags. As in LocalStack, empty material is generated.
func givenByTags(tags []types.Tag, w Properties) (g Given, err error) {
	var encoded string
	for _, t := range tags {
		switch value := strings.TrimSpace(aws.ToString(t.TagValue)); aws.ToString(t.TagKey) {
		case catalog.MaterialTag:
			encoded = value
		case catalog.IDTag:
			if g.ID = value; !isValidID(g.ID) {
				return g, exception.Invalid("The tag %s must be a UUID, or mrk- and 32 hex digits, in lower case.", catalog.IDTag)
			}
			if w.MultiRegion && !strings.HasPrefix(g.ID, keys.MultiRegionPrefix) {
				return g, exception.Invalid("The tag %s of a multi-Region key must be mrk- and 32 hex digits.", catalog.IDTag)
			}
		}
	}
	spec, supported := keyspec.Of(w.Spec)
	switch {
	case encoded == "" || !supported: // create rejects the spec
	case isInStore(w.Origin):
		err = exception.Invalid("The tag %s cannot be given for a key in a custom key store.", catalog.MaterialTag)
	default:
		g.Material, err = decodeMaterial(encoded, spec)
	}
	return g, err
}

// decodeMaterial converts the value of the tag to material of a spec. LocalStack accepts more sizes and forms than KMS.
func decodeMaterial(encoded string, spec *keyspec.Spec) (secret.Bytes, error) {
	raw, err := base64.StdEncoding.DecodeString(encoded)
	defer clear(raw)
	switch {
	case err != nil:
		return secret.Bytes{}, exception.Invalid("The tag %s must be in base64.", catalog.MaterialTag)
	case spec.Asymmetric():
		key, err := spec.Parse(pkcs8.Convert(raw))
		if err != nil {
			return secret.Bytes{}, exception.Invalid("The tag %s must be an unencrypted private key of the KeySpec %s in DER.", catalog.MaterialTag, spec.Name)
		}
		return key.Material()
	case spec.Name == types.KeySpecSymmetricDefault && len(raw) != spec.RawSize():
		sum := sha256.Sum256(raw) // any repeatable key will do, because LocalStack's ciphertexts have another format
		return secret.New(sum[:]), nil
	case len(raw) > spec.RawSize():
		return secret.Bytes{}, exception.Invalid("The tag %s has %d bytes, but keys of the KeySpec %s have at most %d.",
			catalog.MaterialTag, len(raw), spec.Name, spec.RawSize())
	default: // HMAC pads short keys with zeros, so the MACs stay the same (RFC 2104, section 2)
		return secret.New(slices.Concat(raw, make([]byte, spec.RawSize()-len(raw)))), nil
	}
}
