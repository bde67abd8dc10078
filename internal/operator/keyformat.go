package operator

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

// SetCiphertextFormatInput chooses the format of a key's future ciphertexts.
type SetCiphertextFormatInput struct {
	KeyId  string // an ID, an alias or the ARN of either
	Format string // see keys.ParseFormat
	DryRun *bool
}

// SetCiphertextFormatOutput has the key and its related multi-Region keys.
type SetCiphertextFormatOutput struct {
	Keys []KeyFormat
}

// KeyFormat is the format that a key had before a SetCiphertextFormat.
type KeyFormat struct {
	KeyArn         string
	PreviousFormat string
}

func (s *KeyService) setCiphertextFormat(
	ctx context.Context, c *operation.Call, in *SetCiphertextFormatInput,
) (*SetCiphertextFormatOutput, error) {
	format, ok := keys.ParseFormat(in.Format)
	if !ok {
		return nil, fault.New("ValidationException", "%s is not a ciphertext format.", in.Format)
	}

	k, err := s.keyToFormat(ctx, c, in.KeyId)
	if err != nil {
		return nil, err
	}
	if !k.HasFormat() {
		return nil, fault.New("ValidationException",
			"%s has no ciphertext format, because it is not a customer managed symmetric encryption key.", k.ARN())
	}

	// The key's account looks for the event in the key's Region.
	c.AddResource(keys.ResourceType, k.ARN())
	c.Event.Region = k.Scope.Region
	if k.Scope.Account != c.Scope.Account {
		c.Event.Share(k.Scope.Account, uuid.NewString)
	}

	change := life.FormatChange{Key: k, Format: format, DryRun: aws.ToBool(in.DryRun), Event: c.Event}
	before, err := s.Keys.Life.SetFormat(ctx, change)
	if err != nil {
		return nil, err
	}

	return &SetCiphertextFormatOutput{Keys: operation.Each(before, func(k keys.Key) KeyFormat {
		return KeyFormat{KeyArn: k.ARN(), PreviousFormat: k.Format.String()}
	})}, nil
}

// keyToFormat returns the named key, or its primary key, if the caller may change its format. Without
// the installation-wide permission, it must be a key of the caller's account that the caller may edit.
func (s *KeyService) keyToFormat(ctx context.Context, c *operation.Call, name string) (*keys.Key, error) {
	anyKey := s.mayUse(c, operation.Resource{ARN: "*"})

	found, err := s.keysNamed(ctx, c.Scope, name)
	if errors.Is(err, fault.ErrDamaged) && anyKey {
		return nil, fault.New("KMSInvalidStateException",
			"The record of %s is corrupted. Repair it first: keyward admin records check", name)
	}
	if err != nil && !errors.Is(err, fault.ErrDamaged) { // other accounts must not learn that the key exists
		return nil, err
	}
	found = slices.DeleteFunc(found, func(k *keys.Key) bool { return !anyKey && k.Scope.Account != c.Scope.Account })

	k, err := oneFamily(found, name)
	if err != nil {
		return nil, err
	}

	primary := k.Scope
	if k.MultiRegion() {
		primary.Region = k.PrimaryRegion
	}
	snapshot, err := s.Keys.Access.KeyByID(ctx, primary, k.ID)
	if err != nil {
		return nil, err
	}
	if anyKey {
		return snapshot.Key, nil
	}

	regional := *c
	regional.Scope = primary
	target := access.Target{Key: snapshot, ARN: snapshot.ARN, Account: primary.Account}
	return snapshot.Key, s.Keys.Access.Authorize(ctx, &regional, new(access.To("UpdateKeyDescription")), &target)
}

// oneFamily returns any of the keys that have a name, unless they are unrelated. Seed files can give
// the same ID to keys in several accounts and Regions.
func oneFamily(found []*keys.Key, name string) (*keys.Key, error) {
	if len(found) == 0 {
		return nil, fault.New("NotFoundException",
			"%s was not found. For an alias in another account or Region, specify its ARN.", name)
	}

	if slices.ContainsFunc(found, func(k *keys.Key) bool { return k.Identity() != found[0].Identity() }) {
		return nil, fault.New("ValidationException", "Several keys have this ID. Specify one of: %s",
			strings.Join(operation.Each(found, (*keys.Key).ARN), " "))
	}
	return found[0], nil
}
