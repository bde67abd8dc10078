package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/operator/accessreview"
	"keyward/internal/services/kms/keys"
)

// ListKeyInventoryInput asks for a page of the keys of all Regions that match all given filters.
type ListKeyInventoryInput struct {
	WithAccess *bool
	UnusedDays *int64 // only keys that are known to be unused for that long
	NotRotated *bool  // omits keys that are known to rotate automatically
	Shared     *bool  // omits keys that are known to be closed to other accounts; implies WithAccess
	AsCsv      *bool
	AsRows     *bool
	MaxResults *int64 // the number of keys that are examined for a page
	NextToken  *string
}

// ListKeyInventoryOutput has keys in the order of their accounts, Regions and IDs. A page can be empty
// although others follow.
type ListKeyInventoryOutput struct {
	Keys      []InventoryKey
	Csv       *string        // replaces Keys if AsCsv is set; the first page has the header
	Rows      [][]string     // like Csv, but for AsRows; the text is not escaped
	Gaps      []InventoryGap // other pages may repeat them
	NextToken *string        // the ARN of the last key that was examined; nil on the last page
}

// A page ends at the first of these limits.
const (
	inventoryKeys  = 1000
	inventoryTime  = 2 * time.Second
	inventoryBytes = 500_000 // of users' text; JSON's escapes can make it six times as long
)

// inventoryBatch is the number of keys that are read at once.
const inventoryBatch = 250

// inventoryRow returns ListKeyInventory, which shows what the caller may read in its own account, or
// ListInstallationKeys, which shows everything in all accounts.
func (s *KeyService) inventoryRow(name string, allAccounts bool) operation.Row {
	handler := func(ctx context.Context, c *operation.Call, in *ListKeyInventoryInput) (*ListKeyInventoryOutput, error) {
		return s.listInventory(ctx, c, in, allAccounts)
	}
	return setCurrent(operation.Read(name, handler,
		"WithAccess", "UnusedDays", "NotRotated", "Shared", "AsCsv", "AsRows", "MaxResults", "NextToken"))
}

// inventory builds one page.
type inventory struct {
	*KeyService
	review      *accessreview.Review
	call        *operation.Call
	in          *ListKeyInventoryInput
	allAccounts bool
	withAccess  bool
	usesSince   *time.Time // see keys.Store.AwaitUses; nil if the last uses cannot be read

	deadline            time.Time
	keysLeft, bytesLeft int
	out                 ListKeyInventoryOutput
}

func (s *KeyService) listInventory(
	ctx context.Context, c *operation.Call, in *ListKeyInventoryInput, allAccounts bool,
) (*ListKeyInventoryOutput, error) {
	v := &inventory{
		KeyService:  s,
		review:      s.newAccessReview(),
		call:        c,
		in:          in,
		allAccounts: allAccounts,
		withAccess:  aws.ToBool(in.WithAccess) || aws.ToBool(in.Shared),
		usesSince:   s.awaitUses(ctx),
		deadline:    time.Now().Add(inventoryTime),
		keysLeft:    int(cmp.Or(aws.ToInt64(in.MaxResults), inventoryKeys)),
		bytesLeft:   inventoryBytes,
	}
	if err := v.addScopes(ctx); err != nil {
		return nil, err
	}

	switch {
	case aws.ToBool(in.AsCsv):
		v.out.Csv = new(inventoryCSV(v.out.Keys, in.NextToken == nil, v.withAccess))
		v.out.Keys = nil
	case aws.ToBool(in.AsRows):
		v.out.Rows = inventoryRows(v.out.Keys, in.NextToken == nil, v.withAccess)
		v.out.Keys = nil
	}
	return &v.out, nil
}

// awaitUses stores the uses of all answered calls, and returns since when no use is missing.
func (s *KeyService) awaitUses(ctx context.Context) *time.Time {
	since, err := s.Keys.Access.Store.AwaitUses(ctx)
	if err == nil {
		err = s.Trail.CatchUp(ctx)
	}

	if err != nil {
		s.Log.Error("the key inventory lacks the last uses of keys", "error", err)
		return nil
	}
	return &since
}

// addScopes examines keys from the token's position until the page is full.
func (v *inventory) addScopes(ctx context.Context) error {
	scope, after, err := v.position()
	if err != nil {
		return err
	}
	if after != "" {
		err = v.addScope(ctx, scope, after)
	}

	for err == nil && v.out.NextToken == nil {
		scope, err = v.Keys.Access.Store.NextScope(ctx, scope)
		if errors.Is(err, fault.ErrNotFound) || err == nil && !v.covers(scope) {
			return nil
		}
		if err == nil {
			err = v.addScope(ctx, scope, "")
		}
	}
	return err
}

// position returns the key after which the page begins. Without a token, the scope precedes all others.
func (v *inventory) position() (scope arn.Scope, after string, _ error) {
	if v.in.NextToken == nil {
		if !v.allAccounts {
			scope.Account = v.call.Scope.Account
		}
		return scope, "", nil
	}

	last, err := arn.Parse(*v.in.NextToken)
	if err != nil || !v.covers(last.Scope()) {
		return scope, "", fault.New("ValidationException", "Invalid NextToken.")
	}
	return last.Scope(), strings.TrimPrefix(last.Resource, keys.KeyPrefix), nil
}

func (v *inventory) covers(scope arn.Scope) bool {
	return v.allAccounts || scope.Account == v.call.Scope.Account
}

func (v *inventory) addScope(ctx context.Context, scope arn.Scope, after string) error {
	if !v.mayCall("kms:ListKeys", scope) {
		v.addGap(arn.Scope{Account: scope.Account}, gapDeniedRegions)
		return nil
	}

	for {
		page, err := v.Keys.Access.Records.Page(ctx, scope, after, inventoryBatch)
		if err != nil {
			return err
		}
		if len(page.Unreadable) > 0 {
			v.Log.Error("the key inventory lacks keys", "count", len(page.Unreadable), "error", page.Unreadable[0])
			v.addGap(scope, GapUnreadable)
		}

		if err := v.addKeys(ctx, scope, page.Keys); err != nil {
			return err
		}
		if after = page.Next; after == "" || v.out.NextToken != nil {
			return nil
		}
	}
}

// addKeys sets the token when the page is full.
func (v *inventory) addKeys(ctx context.Context, scope arn.Scope, all []*keys.Snapshot) error {
	if len(all) == 0 {
		return nil
	}
	details, err := v.readDetails(ctx, scope, all)
	if err != nil {
		return err
	}

	for _, k := range all {
		if err := v.addKey(ctx, k, details); err != nil {
			return err
		}

		v.keysLeft--
		if v.keysLeft == 0 || v.bytesLeft <= 0 || time.Now().After(v.deadline) {
			v.out.NextToken = &k.ARN
			break
		}
	}
	return nil
}

// addKey adds a key that the caller may describe and that matches the filters.
func (v *inventory) addKey(ctx context.Context, k *keys.Snapshot, details *keyDetails) error {
	if !v.may(ctx, k, "DescribeKey") {
		v.addGap(k.Scope, gapHiddenKeys)
		return nil
	}
	item := v.describe(ctx, k, details)

	if aws.ToBool(v.in.NotRotated) && item.RotationPeriodInDays != nil {
		return nil
	}
	if days := v.in.UnusedDays; days != nil {
		unused, gap := item.unusedSince(v.Clock.Now().AddDate(0, 0, -int(*days)))
		if gap != "" {
			v.addGap(k.Scope, gap)
		}
		if !unused {
			return nil
		}
	}

	if v.withAccess {
		if err := v.addAccess(ctx, k, &item); err != nil {
			return err
		}
		if aws.ToBool(v.in.Shared) && item.Access != nil && len(item.Access.SharedWith) == 0 {
			return nil
		}
	}

	for _, property := range item.Unknown {
		v.addGap(k.Scope, property)
	}
	v.out.Keys = append(v.out.Keys, item)
	v.bytesLeft -= item.textSize()
	return nil
}

func (v *inventory) addGap(scope arn.Scope, reason string) {
	if gap := newGap(scope, reason); !slices.Contains(v.out.Gaps, gap) {
		v.out.Gaps = append(v.out.Gaps, gap)
	}
}

// mayCall reports whether the caller may learn what an action without a key returns in a scope.
func (v *inventory) mayCall(action string, scope arn.Scope) bool {
	if v.allAccounts {
		return true
	}

	request := v.callIn(scope).RequestFor(operation.Resource{ARN: "*", Action: action})
	return policy.Evaluate(&request).Allowed
}

// may reports whether the caller may learn what operations return for a key. A policy that cannot be
// evaluated denies.
func (v *inventory) may(ctx context.Context, k *keys.Snapshot, operations ...string) bool {
	return v.allAccounts || !slices.ContainsFunc(operations, func(name string) bool {
		allowed, err := v.Keys.Access.May(ctx, v.callIn(k.Scope), name, k)
		return !allowed || err != nil
	})
}

func (v *inventory) callIn(scope arn.Scope) *operation.Call {
	regional := *v.call
	regional.Scope.Region = scope.Region
	return &regional
}
