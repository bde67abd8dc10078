package operator

import (
	"context"
	"errors"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// keysNamed returns the keys of any account with an ID, an ARN or an alias, without checking
// permissions. An alias name belongs to scope. Only an ID can match several keys.
func (s *KeyService) keysNamed(ctx context.Context, scope arn.Scope, name string) ([]*keys.Key, error) {
	store := s.Keys.Access.Store

	resource := name
	if parsed, err := arn.Parse(name); err == nil {
		scope, resource = parsed.Scope(), parsed.Resource
	} else if !strings.HasPrefix(name, keys.AliasPrefix) {
		return store.WithID(ctx, name)
	}

	id := strings.TrimPrefix(resource, keys.KeyPrefix)
	if strings.HasPrefix(resource, keys.AliasPrefix) {
		alias, err := store.Alias(ctx, scope, resource)
		if err != nil {
			return nil, unlessNotFound(err)
		}
		id = alias.KeyID
	}

	k, err := store.Key(ctx, scope, id)
	if err != nil {
		return nil, unlessNotFound(err)
	}
	return []*keys.Key{k}, nil
}

func unlessNotFound(err error) error {
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	return err
}
