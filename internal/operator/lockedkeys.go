package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/services/kms/keys"
)

// ListLockedKeysInput asks for the keys whose policy nobody can change, in all Regions.
type ListLockedKeysInput struct {
	// KeyId limits the search to one key: an ID, an alias or the ARN of either. Without it or
	// WithoutPrincipalArn, keys that are pending deletion are omitted.
	KeyId *string
	// WithoutPrincipalArn is a user or role of the caller's account. The result then has the keys that
	// its deletion would lock.
	WithoutPrincipalArn *string
}

// ListLockedKeysOutput has up to maxLockedKeys keys.
type ListLockedKeysOutput = diagnosis.LockedKeyList

const (
	maxLockedKeys  = 20
	lockSearchTime = 5 * time.Second
)

// lockSearch is a call of ListLockedKeys.
type lockSearch struct {
	*KeyService
	call    *operation.Call
	account string // the caller's, or empty to search all accounts
	without string // see ListLockedKeysInput.WithoutPrincipalArn
	out     ListLockedKeysOutput
}

func (s *KeyService) listLockedKeys(
	ctx context.Context, c *operation.Call, in *ListLockedKeysInput,
) (*ListLockedKeysOutput, error) {
	search := &lockSearch{KeyService: s, call: c, account: c.Scope.Account}
	search.without = aws.ToString(in.WithoutPrincipalArn)
	search.out.Keys = []diagnosis.LockedKey{}
	if search.without == "" && s.mayUse(c, operation.Resource{ARN: "*"}) {
		search.account = ""
	}

	limited, cancel := context.WithTimeout(ctx, lockSearchTime)
	defer cancel()

	var err error
	if in.KeyId != nil {
		err = search.examineNamed(limited, *in.KeyId)
	} else {
		err = search.examineAll(limited)
	}

	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		search.out.Incomplete = true
		err = nil
	}
	return &search.out, err
}

func (s *lockSearch) examineNamed(ctx context.Context, name string) error {
	found, err := s.keysNamed(ctx, s.call.Scope, name)
	if errors.Is(err, fault.ErrDamaged) {
		return nil // other checks report it, and the key may be another account's
	}

	for _, k := range found {
		if err == nil && s.mayCall("kms:ListKeys", k.Ref()) {
			_, err = s.examine(ctx, k)
		}
	}
	return err
}

// examineAll reads only one of the keys that share a policy, unless that one is locked.
func (s *lockSearch) examineAll(ctx context.Context) error {
	store := s.Keys.Access.Store

	groups, err := store.KeysByPolicy(ctx, s.account, s.without != "")
	if err != nil {
		return err
	}

	for _, group := range groups {
		if !s.mayCall("kms:ListKeys", group[0]) {
			continue
		}

		for _, ref := range group {
			k, err := store.Key(ctx, ref.Scope, ref.ID)
			if errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrDamaged) {
				continue // other checks report corrupted records
			}
			if err != nil {
				return err
			}

			groupIsSafe, err := s.examine(ctx, k)
			if err != nil || s.out.Truncated {
				return err
			}
			if groupIsSafe {
				break
			}
		}
	}
	return nil
}

// examine adds a key to the result if it is locked. groupIsSafe means that no key with the same
// policy needs to be examined.
func (s *lockSearch) examine(ctx context.Context, k *keys.Key) (groupIsSafe bool, _ error) {
	if k.Managed {
		return true, nil
	}

	losesAdmin := false
	for admin, err := range s.admins(ctx, k) {
		if err != nil {
			return false, err
		}
		if s.without == "" || admin.name != s.without && admin.RoleARN != s.without {
			return !admin.keySpecific, nil
		}
		losesAdmin = true
	}

	if s.without != "" && !losesAdmin {
		return false, nil // it is locked already
	}
	return false, s.add(ctx, k)
}

func (s *lockSearch) add(ctx context.Context, k *keys.Key) error {
	if len(s.out.Keys) == maxLockedKeys {
		s.out.Truncated = true
		return nil
	}
	locked := diagnosis.LockedKey{KeyArn: k.ARN()}

	if s.mayCall("kms:ListAliases", k.Ref()) {
		aliases, err := s.Keys.Access.Store.Aliases(ctx, k.Scope, k.ID, "", 1)
		if err != nil && !errors.Is(err, fault.ErrDamaged) {
			return err
		}
		if len(aliases) > 0 {
			locked.Alias = aliases[0].Name
		}
	}

	// The key denies GetKeyPolicy, but the audit log has recorded its policy.
	if s.mayCall("cloudtrail:LookupEvents", k.Ref()) {
		for name, id := range k.Bound {
			_, exists, err := s.Identity.Name(ctx, id)
			if err != nil {
				return err
			}
			if !exists {
				locked.DeletedPrincipals = append(locked.DeletedPrincipals, name)
			}
		}
		slices.Sort(locked.DeletedPrincipals)
	}

	s.out.Keys = append(s.out.Keys, locked)
	return nil
}

// mayCall reports whether the caller may learn what an action returns in a key's account and Region.
func (s *lockSearch) mayCall(action string, key keys.KeyRef) bool {
	if s.account == "" {
		return true
	}

	regional := *s.call
	regional.Scope.Region = key.Scope.Region
	request := regional.RequestFor(operation.Resource{ARN: "*", Action: action})
	return key.Scope.Account == s.account && policy.Evaluate(&request).Allowed
}
