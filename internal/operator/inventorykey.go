package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// InventoryKey is a KMS key in the inventory.
type InventoryKey struct {
	KeyArn           string
	Account          string
	Region           string
	Aliases          []string
	Description      string
	Tags             []types.Tag
	KeyState         string
	KeySpec          string
	KeyUsage         string
	KeyManager       string
	Origin           string
	CustomKeyStoreId *string
	CreationDate     time.Time
	DeletionDate     *time.Time
	CiphertextFormat *string // nil unless keys.Key.HasFormat

	RotationPeriodInDays *int64 // nil unless the key rotates automatically
	NextRotationDate     *time.Time
	LastRotationDate     *time.Time

	LastUse           *KeyUse
	TrackingStartDate *time.Time // earlier uses may be missing

	Access *InventoryAccess // nil unless it was requested
	// Unknown names the properties that are empty because they could not be read, such as UnknownTags.
	Unknown []string
}

// The values of InventoryKey.Unknown. They are also reasons for gaps.
const (
	UnknownAliases  = "aliases"
	UnknownTags     = "tags"
	UnknownRotation = "rotation"
	UnknownLastUse  = "lastUse"
	UnknownAccess   = "access"
)

// The other reasons for gaps.
const (
	gapDeniedRegions = "deniedRegions"
	gapHiddenKeys    = "hiddenKeys"
	gapNotObserved   = "notObserved"
)

// GapUnreadable is the reason for a gap that corrupted records have caused.
const GapUnreadable = "unreadableRecords"

var gapMessages = map[string]string{
	gapDeniedRegions: "Regions in which you lack kms:ListKeys are omitted",
	gapHiddenKeys:    "keys on which you lack kms:DescribeKey are omitted",
	GapUnreadable:    "some keys or aliases could not be read; run keyward admin records check",
	gapNotObserved:   "some keys are omitted because their usage is unknown for part of the period, for example before a restore",
	UnknownAliases:   "the aliases of some keys are unknown; they require kms:ListAliases",
	UnknownTags:      "the tags of some keys are unknown; they require kms:ListResourceTags",
	UnknownRotation:  "the rotation of some keys is unknown; it requires kms:GetKeyRotationStatus and kms:ListKeyRotations",
	UnknownLastUse:   "the last use of some keys is unknown; it requires kms:GetKeyLastUsage and a working audit log",
	UnknownAccess:    "who can use some keys is unknown; run keyward admin key access on such a key",
}

// InventoryGap is a reason why the inventory is incomplete.
type InventoryGap struct {
	Account string
	Region  string // empty if the caller may not know it
	Reason  string
	Message string
}

func newGap(scope arn.Scope, reason string) InventoryGap {
	place := "account " + scope.Account
	if scope.Region != "" {
		place += ", Region " + scope.Region
	}
	message := fmt.Sprintf("In %s, %s.", place, gapMessages[reason])
	return InventoryGap{scope.Account, scope.Region, reason, message}
}

// keyDetails has what is stored apart from the records of some keys, by key ID.
type keyDetails struct {
	aliases    map[string][]string
	allAliases bool // none is hidden or corrupted
	uses       map[string]keys.LastUse
}

// readDetails requires at least one key, and sorted keys.
func (v *inventory) readDetails(ctx context.Context, scope arn.Scope, all []*keys.Snapshot) (*keyDetails, error) {
	store := v.Keys.Access.Store
	first, last := all[0].ID, all[len(all)-1].ID

	uses, err := store.LastUses(ctx, scope, operation.Each(all, func(k *keys.Snapshot) string { return k.ID }))
	if err != nil {
		return nil, err
	}
	details := &keyDetails{uses: uses, aliases: map[string][]string{}}
	if !v.mayCall("kms:ListAliases", scope) {
		return details, nil
	}

	aliases, err := store.AliasesOfKeys(ctx, scope, first, last)
	if errors.Is(err, fault.ErrDamaged) {
		v.addGap(scope, GapUnreadable)
	} else if err != nil {
		return nil, err
	}
	details.allAliases = err == nil

	for _, alias := range aliases {
		details.aliases[alias.KeyID] = append(details.aliases[alias.KeyID], alias.Name)
	}
	return details, nil
}

// describe returns what the caller may read about a key, except who can use it.
func (v *inventory) describe(ctx context.Context, k *keys.Snapshot, details *keyDetails) InventoryKey {
	metadata := v.Keys.Access.Records.Metadata(k)
	item := InventoryKey{
		KeyArn: k.ARN, Account: k.Scope.Account, Region: k.Scope.Region,
		Aliases: details.aliases[k.ID], Description: k.Description, KeyState: string(metadata.KeyState),
		KeySpec: string(k.Spec), KeyUsage: string(k.Usage), KeyManager: string(metadata.KeyManager),
		Origin: string(k.Origin), CustomKeyStoreId: metadata.CustomKeyStoreId,
		CreationDate: k.Created, DeletionDate: metadata.DeletionDate,
	}
	if k.HasFormat() {
		item.CiphertextFormat = new(k.Format.String())
	}
	known := func(property string, readable bool) bool {
		if !readable {
			item.Unknown = append(item.Unknown, property)
		}
		return readable
	}

	known(UnknownAliases, details.allAliases || len(item.Aliases) > 0)
	if known(UnknownTags, v.may(ctx, k, "ListResourceTags")) {
		item.Tags = k.Tags
	}
	if known(UnknownRotation, v.may(ctx, k, "GetKeyRotationStatus", "ListKeyRotations")) {
		item.setRotation(k.Key)
	}
	if known(UnknownLastUse, v.usesSince != nil && v.may(ctx, k, "GetKeyLastUsage")) {
		item.setLastUse(details.uses[k.ID], *v.usesSince)
	}
	return item
}

func (k *InventoryKey) setRotation(stored *keys.Key) {
	k.LastRotationDate = optionalTime(stored.Material.Rotated)

	if stored.RotatesAutomatically() {
		k.RotationPeriodInDays = new(int64(stored.Rotation.Period))
		k.NextRotationDate = &stored.Rotation.Next
	}
}

// setLastUse takes a result of keys.Store.LastUses, and that of AwaitUses.
func (k *InventoryKey) setLastUse(last keys.LastUse, knownSince time.Time) {
	starts := []time.Time{k.CreationDate, knownSince}
	if last.Operation == "" {
		starts = append(starts, last.Time)
	} else if !last.Time.Before(k.CreationDate) { // a replica may have the ID of a deleted one
		k.LastUse = keyUse(&last)
	}
	k.TrackingStartDate = new(slices.MaxFunc(starts, time.Time.Compare))
}

// unusedSince reports whether the key is known to have existed without a use since a time. If that
// cannot be decided, it also returns the reason for a gap.
func (k *InventoryKey) unusedSince(since time.Time) (unused bool, gap string) {
	switch {
	case k.CreationDate.After(since), k.LastUse != nil && k.LastUse.Time.After(since):
		return false, ""
	case k.TrackingStartDate == nil:
		return false, UnknownLastUse
	case k.TrackingStartDate.After(since):
		return false, gapNotObserved
	default:
		return true, ""
	}
}

// textSize returns the size of the parts whose length users control.
func (k *InventoryKey) textSize() int {
	size := len(k.Description)
	for _, alias := range k.Aliases {
		size += len(alias)
	}
	for _, tag := range k.Tags {
		size += len(*tag.TagKey) + len(*tag.TagValue) + len(`{"TagKey":"","TagValue":""},`)
	}

	if k.Access != nil {
		size += k.Access.size
	}
	return size
}
