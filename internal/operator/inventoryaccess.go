package operator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/operator/accessreview"
	"keyward/internal/services/kms/keys"
)

// InventoryAccess summarizes the result of ListKeyAccess.
type InventoryAccess struct {
	Principals          []InventoryPrincipal // without those that can only read metadata
	SharedWith          []string             // the principals of other accounts with any access
	SharedConditionally []string             // the part of SharedWith whose access is all conditional
	size                int                  // see InventoryKey.textSize
}

// InventoryPrincipal says what a principal can do with a key: AccessYes, AccessConditional or AccessNo.
type InventoryPrincipal struct {
	PrincipalArn string
	Use          string // any cryptographic operation
	Decrypt      string
	Manage       string // any change, including the creation of grants
}

// The values in an InventoryPrincipal.
const (
	AccessYes         = "yes"
	AccessConditional = "conditional"
	AccessNo          = "no"
)

// One key with very many grants or expensive policies must not stop the inventory of all others.
const (
	keyAccessTime  = 5 * time.Second
	keyAccessBytes = 500_000
	principalBytes = 80 // an InventoryPrincipal as JSON, without its ARN
)

var errTooManyPrincipals = errors.New("too many principals have access")

// addAccess requires the same permissions as ListKeyAccess.
func (v *inventory) addAccess(ctx context.Context, k *keys.Snapshot, item *InventoryKey) error {
	if v.mayCall("iam:GetAccountAuthorizationDetails", k.Scope) && v.may(ctx, k, "GetKeyPolicy", "ListGrants") {
		var err error
		if item.Access, err = v.summarizeAccess(ctx, k); err != nil {
			v.Log.Warn("the key inventory lacks who can use a key", "key", k.ARN, "error", err)
		}
	}

	if item.Access == nil {
		item.Unknown = append(item.Unknown, UnknownAccess)
	}
	return ctx.Err()
}

func (v *inventory) summarizeAccess(ctx context.Context, k *keys.Snapshot) (*InventoryAccess, error) {
	ctx, cancel := context.WithTimeout(ctx, keyAccessTime)
	defer cancel()

	review, err := v.review.Key(ctx, k)
	if err != nil {
		return nil, err
	}

	summary := &InventoryAccess{}
	if aws.ToBool(v.in.Shared) && !slices.ContainsFunc(review.Subjects, review.IsForeign) {
		return summary, nil // the filter drops the key
	}

	for _, name := range review.Subjects {
		permissions, err := review.Permissions(ctx, name)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}

		if summary.add(name, review.IsForeign(name), permissions); summary.size > keyAccessBytes {
			return nil, errTooManyPrincipals
		}
	}
	return summary, nil
}

func (a *InventoryAccess) add(name string, foreign bool, permissions []accessreview.Permission) {
	if len(permissions) == 0 {
		return
	}
	a.size += len(name) + principalBytes

	if foreign {
		a.SharedWith = append(a.SharedWith, name)
		a.size += len(name)

		if canDoAny(permissions, func(string) bool { return true }) == AccessConditional {
			a.SharedConditionally = append(a.SharedConditionally, name)
			a.size += len(name)
		}
	}

	p := InventoryPrincipal{
		PrincipalArn: name,
		Use:          canDoAny(permissions, isCryptographic),
		Decrypt:      canDoAny(permissions, isDecryption),
		Manage:       canDoAny(permissions, isManagement),
	}
	if p.Use != AccessNo || p.Manage != AccessNo {
		a.Principals = append(a.Principals, p)
	}
}

func canDoAny(permissions []accessreview.Permission, matches func(action string) bool) string {
	result := AccessNo
	for _, permission := range permissions {
		if !slices.ContainsFunc(permission.Actions, matches) {
			continue
		}
		if !permission.Conditional {
			return AccessYes
		}
		result = AccessConditional
	}
	return result
}

var cryptographicOperations = types.KeyLastUsageTrackingOperation("").Values()

func isCryptographic(action string) bool {
	name := types.KeyLastUsageTrackingOperation(strings.TrimPrefix(action, "kms:"))
	return slices.Contains(cryptographicOperations, name) || strings.HasPrefix(action, "kms:ReEncrypt")
}

// isDecryption includes ReEncryptFrom, because the caller can choose its own key as the destination.
func isDecryption(action string) bool {
	return action == "kms:Decrypt" || action == "kms:ReEncryptFrom"
}

func isManagement(action string) bool {
	reads := func(verb string) bool { return strings.HasPrefix(action, verb) }
	return !isCryptographic(action) && !slices.ContainsFunc([]string{"kms:Describe", "kms:Get", "kms:List"}, reads)
}

// ConditionalMark follows the names of principals whose access is conditional.
const ConditionalMark = " (conditional)"

// Outsiders returns SharedWith for people to read.
func (a *InventoryAccess) Outsiders() []string {
	names := slices.Clone(a.SharedWith)
	for n, name := range names {
		if _, found := slices.BinarySearch(a.SharedConditionally, name); found {
			names[n] += ConditionalMark
		}
	}
	return names
}

// Who returns the principals that have an ability, such as InventoryPrincipal.Use, for people to read.
func (a *InventoryAccess) Who(ability func(InventoryPrincipal) string) (names []string) {
	for _, p := range a.Principals {
		switch ability(p) {
		case AccessYes:
			names = append(names, p.PrincipalArn)
		case AccessConditional:
			names = append(names, p.PrincipalArn+ConditionalMark)
		}
	}
	return names
}
