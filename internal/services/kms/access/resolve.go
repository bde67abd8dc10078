package access

import (
	"context"
	"errors"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// form is the kind of key names that an operation accepts (AWS KMS API Reference, KeyId of each operation).
type form bool

const (
	ByKey     form = false // key ID or key ARN
	ByAnyName form = true  // also alias name or alias ARN
)

// Target is the resource that a caller named.
type Target struct {
	Key     *keys.Snapshot // nil if a key in another account does not exist
	ARN     string         // of the key, or the named ARN if there is no key
	Account string         // owner of the resource
	Alias   string         // name of the alias in the request; empty if it names the key
	On      string         // name in error messages, see policy.Decision.Message; empty for the ARN
}

// withoutKey returns the target that the same request would have if the key did not exist.
func (t *Target) withoutKey() Target {
	switch {
	case t.On != "":
		return Target{Account: NoAccount, On: t.On}
	case t.Key != nil && t.Alias != "":
		return Target{ARN: t.Key.Scope.Alias(t.Alias), Account: t.Account}
	default:
		return Target{ARN: t.ARN, Account: t.Account}
	}
}

// Resolve returns the key that the caller named. Names without an account belong to the caller's account. A missing key
// in another account is not an error here: the caller gets the same AccessDeniedException as for an existing key.
func (s *Service) Resolve(ctx context.Context, call *operation.Call, name string, accepts form) (Target, error) {
	scope, resource := call.Scope, name
	if arn.Is(name) {
		a, err := localARN(call, name)
		if err != nil {
			return Target{}, err
		}
		scope, resource = a.Scope(), a.Resource
		if id, isKey := strings.CutPrefix(resource, keys.KeyPrefix); isKey {
			resource = id
		} else if !strings.HasPrefix(resource, keys.AliasPrefix) {
			return Target{}, invalidKeyID(name)
		}
	}
	t, err := s.Lookup(ctx, scope, resource, name, accepts)
	if err != nil && scope.Account != call.Scope.Account && fault.Is(err, "NotFoundException") {
		return Target{ARN: name, Account: scope.Account}, nil
	}
	return t, err
}

// Lookup returns a key by ID or, if the operation accepts it, by alias. The name is the caller's spelling, for error
// messages.
func (s *Service) Lookup(ctx context.Context, scope arn.Scope, resource, name string, accepts form) (Target, error) {
	t, err := s.lookUpStored(ctx, scope, resource, name, accepts)
	if s.Adopt == nil || err != nil && !fault.Is(err, "NotFoundException") {
		return t, err
	}

	var current string
	if t.Key != nil {
		current = t.Key.ID
	}
	if err := s.Adopt(ctx, scope, resource, current); err != nil {
		return Target{}, err
	}
	return s.lookUpStored(ctx, scope, resource, name, accepts)
}

func (s *Service) lookUpStored(ctx context.Context, scope arn.Scope, resource, name string, accepts form) (t Target, err error) {
	id := resource
	switch {
	case !strings.HasPrefix(resource, keys.AliasPrefix):
		if !keys.WellFormed(id) {
			return t, invalidKeyID(name)
		}
	case accepts != ByAnyName:
		return t, errAlias
	default:
		if id, err = s.aliased(ctx, scope, resource); err != nil {
			return t, err
		}
		t.Alias = resource
	}
	if t.Key, err = s.KeyByID(ctx, scope, id); err != nil {
		return Target{}, err
	}
	t.ARN, t.Account = t.Key.ARN, scope.Account
	return t, nil
}

// localARN parses a KMS ARN. It rejects ARNs of other Regions.
func localARN(call *operation.Call, name string) (arn.ARN, error) {
	a, err := arn.Parse(name)
	if err != nil || a.Partition != arn.Partition || a.Service != "kms" || a.Region == "" {
		return a, invalidARN(name)
	}
	if a.Region != call.Scope.Region {
		return a, invalidARN(a.Region)
	}
	return a, nil
}

// KeyByID returns a key without checking permissions.
func (s *Service) KeyByID(ctx context.Context, scope arn.Scope, id string) (*keys.Snapshot, error) {
	k, err := s.Records.Key(ctx, keys.KeyRef{Scope: scope, ID: id})
	if errors.Is(err, fault.ErrNotFound) {
		return nil, exception.KeyNotFound(scope, id)
	}
	if err != nil {
		return nil, exception.Internal("reading a key", err)
	}
	return k, nil
}

// aliased returns the ID of the key that an alias points to.
func (s *Service) aliased(ctx context.Context, scope arn.Scope, name string) (string, error) {
	id, err := s.Records.AliasTarget(ctx, keys.AliasRef{Scope: scope, Name: name})
	if errors.Is(err, fault.ErrNotFound) {
		return "", AliasNotFound(scope, name)
	}
	if err != nil {
		return "", exception.Internal("reading an alias", err)
	}
	return id, nil
}

// errAlias is returned by operations that accept only key IDs and key ARNs.
var errAlias = fault.New("InvalidArnException", "Key Aliases are not supported for this operation.")

func invalidKeyID(id string) error {
	return fault.New("NotFoundException", "Invalid keyId '%s'", id)
}

// invalidARN is returned for malformed ARNs, and with only the Region for ARNs of other Regions.
func invalidARN(part string) error {
	return fault.New("NotFoundException", "Invalid arn %s", part)
}

// AliasNotFound is returned for names that no alias of the account and Region has.
func AliasNotFound(scope arn.Scope, name string) error {
	return fault.New("NotFoundException", "Alias %s is not found.", scope.Alias(name))
}
