//lint:file-ignore SA1019 CustomerMasterKeySpec is deprecated in AWS's model and still sent by old clients.

package life

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/catalog"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
)

// DefaultMaxKeys is AWS's quota for an account in a Region (AWS KMS Developer Guide, "Resource quotas").
const DefaultMaxKeys = 100_000

// discardTime limits the duration of discarding key material.
const discardTime = 30 * time.Second

func (s *Service) CreateKey(ctx context.Context, call *operation.Call, in *kms.CreateKeyInput) (*kms.CreateKeyOutput, error) {
	if slices.ContainsFunc(in.Tags, isLocalStackTag) {
		return s.createTagged(ctx, call, in)
	}
	return s.create(ctx, call, in, Given{})
}

// create implements CreateKey. KMS chooses what g does not have.
func (s *Service) create(ctx context.Context, call *operation.Call, in *kms.CreateKeyInput, g Given) (*kms.CreateKeyOutput, error) {
	w, err := newProperties(in)
	logCreate(call, in, w)
	if err != nil {
		return nil, err
	}
	if err := catalog.CheckTags(in.Tags, s.TagsPerKey); err != nil {
		return nil, err
	}
	asked := append(w.Conditions("PRIMARY"), access.BypassConditions(in.BypassPolicyLockoutSafetyCheck)...)
	if err := s.authorizeCreate(ctx, call, asked, in.Tags); err != nil {
		return nil, err
	}
	if err := s.checkFree(ctx, call.Scope.Region, g.ID); err != nil {
		return nil, err
	}
	k := s.newKey(call, in, w)
	k.ID = cmp.Or(g.ID, k.ID)
	if in.Policy != nil {
		if err := s.Access.SetPolicy(ctx, call, k, asked, *in.Policy, "", in.BypassPolicyLockoutSafetyCheck); err != nil {
			return nil, err
		}
	}
	if err := w.checkSupported(); err != nil {
		return nil, err
	}
	if k.InCluster() {
		if err := s.Material.Custom.Admit(ctx, k.Scope, k.StoreID); err != nil {
			return nil, err
		}
	}
	// Check the quota before generating expensive key material. The transaction that stores the key checks it again.
	if err := s.checkKeyQuota(s.Store.CountKeys(ctx, k.Scope)); err != nil {
		return nil, exception.Internal("counting keys", err)
	}
	made, err := s.storeKey(ctx, call, k, g)
	if err != nil {
		return nil, err
	}
	return &kms.CreateKeyOutput{KeyMetadata: made}, nil
}

// authorizeCreate checks the permissions for CreateKey and, if there are tags, TagResource. The key has no policy yet,
// so IAM policies must allow tagging all keys of the account and Region (AWS KMS Developer Guide, "Controlling access
// to tags").
func (s *Service) authorizeCreate(ctx context.Context, call *operation.Call, asked []access.Condition, tags []types.Tag) error {
	asked = append(slices.Clone(asked), catalog.TagConditions(tags)...)
	create, tag := access.To("CreateKey", slices.Concat(asked, newKeyTags(tags))...), access.To("TagResource", asked...)
	err := s.Access.AuthorizeByIdentity(ctx, call, &create, &access.Target{ARN: "*", Account: call.Scope.Account})
	if err != nil || len(tags) == 0 {
		return err
	}
	return s.Access.AuthorizeByIdentity(ctx, call, &tag, &access.Target{ARN: call.Scope.Key("*"), Account: call.Scope.Account, On: policy.OnNothing})
}

// newKeyTags returns aws:ResourceTag/… for the tags that a new key will have (Service Authorization Reference, CreateKey).
func newKeyTags(tags []types.Tag) (all []access.Condition) {
	for _, c := range catalog.TagConditions(tags) {
		if name, ok := strings.CutPrefix(c.Key, "aws:requesttag/"); ok {
			all = append(all, access.Condition{Key: "aws:resourcetag/" + name, Values: c.Values})
		}
	}
	return all
}

// Conditions returns the condition keys of a new key. For a multi-Region key, kind is PRIMARY or REPLICA.
func (w Properties) Conditions(kind string) []access.Condition {
	all := []access.Condition{
		{Key: "kms:keyspec", Values: []string{string(w.Spec)}},
		{Key: "kms:customermasterkeyspec", Values: []string{string(w.Spec)}},
		{Key: "kms:keyusage", Values: []string{string(w.Usage)}},
		{Key: "kms:customermasterkeyusage", Values: []string{string(w.Usage)}},
		{Key: "kms:keyorigin", Values: []string{string(w.Origin)}},
		{Key: "kms:multiregion", Values: []string{strconv.FormatBool(w.MultiRegion)}},
	}
	if w.MultiRegion {
		all = append(all, access.Condition{Key: "kms:multiregionkeytype", Values: []string{kind}})
	}
	return all
}

// Properties holds parameters of CreateKey, including defaults.
type Properties struct {
	Spec        types.KeySpec
	Usage       types.KeyUsageType
	Origin      types.OriginType
	MultiRegion bool
}

// newProperties checks the parameters that depend on each other (AWS KMS API Reference, CreateKey).
func newProperties(in *kms.CreateKeyInput) (Properties, error) {
	w := Properties{
		Spec:        cmp.Or(in.KeySpec, types.KeySpec(in.CustomerMasterKeySpec), types.KeySpecSymmetricDefault),
		Usage:       cmp.Or(in.KeyUsage, types.KeyUsageTypeEncryptDecrypt),
		Origin:      cmp.Or(in.Origin, types.OriginTypeAwsKms),
		MultiRegion: aws.ToBool(in.MultiRegion),
	}
	switch {
	case in.KeySpec != "" && in.CustomerMasterKeySpec != "":
		return w, exception.Invalid("You cannot specify KeySpec and CustomerMasterKeySpec in the same request. CustomerMasterKeySpec is deprecated.")
	case w.Spec != types.KeySpecSymmetricDefault && in.KeyUsage == "":
		return w, exception.Invalid("You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.")
	case !keyspec.Compatible(w.Spec, w.Usage):
		return w, exception.Invalid("KeyUsage %s is not compatible with KeySpec %s", w.Usage, w.Spec)
	}
	return w, checkPlace(in, w.Origin)
}

func isInStore(origin types.OriginType) bool {
	return origin == types.OriginTypeAwsCloudhsm || origin == types.OriginTypeExternalKeyStore
}

// checkPlace checks that the origin matches the key store.
func checkPlace(in *kms.CreateKeyInput, origin types.OriginType) error {
	inStore := isInStore(origin)
	switch {
	case inStore && in.CustomKeyStoreId == nil:
		return exception.Invalid("You must specify a CustomKeyStoreId when Origin is %s.", origin)
	case !inStore && in.CustomKeyStoreId != nil:
		return exception.Invalid("You cannot specify a CustomKeyStoreId when Origin is %s.", origin)
	case in.XksKeyId == nil && origin == types.OriginTypeExternalKeyStore:
		return exception.Invalid("You must specify an XksKeyId when Origin is %s.", origin)
	case in.XksKeyId != nil && origin != types.OriginTypeExternalKeyStore:
		return exception.Invalid("You cannot specify an XksKeyId when Origin is %s.", origin)
	default:
		return nil
	}
}

// checkSupported rejects keys that AWS KMS supports and keyward does not.
func (w Properties) checkSupported() error {
	switch {
	case w.Spec == types.KeySpecSm2:
		return exception.ChinaOnly("KeySpec", string(w.Spec))
	case w.Spec != types.KeySpecSymmetricDefault && isInStore(w.Origin):
		return exception.Unsupported("KeySpec %s is not supported in a custom key store.", w.Spec)
	case w.MultiRegion && isInStore(w.Origin):
		return exception.Unsupported("A multi-Region key cannot be created in a custom key store.")
	default:
		return nil
	}
}

// logCreate adds the request with its defaults to the event, as CloudTrail does.
func logCreate(call *operation.Call, in *kms.CreateKeyInput, w Properties) {
	call.Event.Request = append(call.Event.Request, audit.Members{
		{Name: "description", Value: aws.ToString(in.Description)},
		{Name: "origin", Value: w.Origin},
		{Name: "keySpec", Value: w.Spec},
		{Name: "customerMasterKeySpec", Value: w.Spec},
		{Name: "keyUsage", Value: w.Usage},
		{Name: "multiRegion", Value: w.MultiRegion},
		{Name: "bypassPolicyLockoutSafetyCheck", Value: in.BypassPolicyLockoutSafetyCheck},
		{Name: "tags", Value: catalog.TagMembers(in.Tags)},
		{Name: "customKeyStoreId", Value: in.CustomKeyStoreId},
		{Name: "xksKeyId", Value: in.XksKeyId},
		{Name: "policy", Value: in.Policy},
	}...)
}

func (s *Service) newKey(call *operation.Call, in *kms.CreateKeyInput, w Properties) *keys.Key {
	k := &keys.Key{
		Scope:       call.Scope,
		ID:          uuid.NewString(),
		Version:     1,
		Created:     s.Now.Instant(),
		Description: aws.ToString(in.Description),
		Spec:        w.Spec,
		Usage:       w.Usage,
		Origin:      w.Origin,
		State:       types.KeyStateEnabled,
		StoreID:     aws.ToString(in.CustomKeyStoreId),
		Policy:      keys.DefaultPolicy(call.Scope.Account),
		Tags:        catalog.SortTags(in.Tags),
		Material:    keys.MaterialRecord{BackingKeyID: aws.ToString(in.XksKeyId)},
	}
	if w.MultiRegion {
		id := uuid.New()
		k.ID, k.PrimaryRegion = keys.MultiRegionPrefix+hex.EncodeToString(id[:]), call.Scope.Region
	}
	if s.LocalStackTags {
		k.Tags = slices.DeleteFunc(k.Tags, catalog.IsMaterialTag)
	}
	if k.Imported() {
		k.State = types.KeyStatePendingImport
	}
	return k
}

// storeKey generates the key's material, unless it is given, and stores the key. If that fails, it discards the material.
func (s *Service) storeKey(ctx context.Context, call *operation.Call, k *keys.Key, g Given) (*types.KeyMetadata, error) {
	var err error
	k.Material, err = s.generateOrTake(ctx, call, k, g.Material)
	if err != nil {
		return nil, exception.Internal("making key material", err)
	}
	made, err := s.Records.Prepare(k, []*keys.Key{k})
	if err != nil {
		s.discardUnused(ctx, call, k, err)
		return nil, err
	}
	metadata := s.Records.Metadata(made)
	forget := call.Event.Checkpoint()
	call.AddResource(keys.ResourceType, made.ARN)
	if k.InCluster() {
		call.Event.Additional.Add("backingKey", keys.BackingKey(k))
	}
	err = s.Records.Change(ctx, call.Event, keys.OneKey(k), func(tx keys.Tx) error {
		call.Event.Response.Add("keyMetadata", keys.MetadataMembers(metadata))
		if err := k.ChooseFormat(tx); err != nil {
			return err
		}
		if g.ID != "" || k.Material.Known {
			return s.insertGiven(tx, k)
		}
		return s.insert(tx, k)
	})
	if err != nil {
		forget() // the event describes a key that does not exist
		s.discardUnused(ctx, call, k, err)
		return nil, exception.Internal("storing a key", err)
	}
	if k.InExternalStore() {
		s.Material.Custom.Created(ctx, call, k)
	}
	return metadata, nil
}

// checkKeyQuota checks that an account with n keys in a Region may have another one. It returns err unchanged, so that
// it can take the results of CountKeys.
func (s *Service) checkKeyQuota(n int, err error) error {
	if err == nil && n >= s.MaxKeys {
		err = exception.OverQuota("Key", s.MaxKeys, n)
	}
	return err
}

// insert checks the quota and inserts a key.
func (s *Service) insert(tx keys.Tx, k *keys.Key) error {
	if err := s.checkKeyQuota(tx.CountKeys(k.Scope)); err != nil {
		return err
	}
	err := tx.InsertKey(k)
	switch { // other calls may have come between, while the proxy was asked
	case k.InExternalStore() && errors.Is(err, fault.ErrExists):
		return exception.XksKeyInUse
	case k.InExternalStore() && errors.Is(err, fault.ErrNotFound):
		return fault.New("CustomKeyStoreNotFoundException", "")
	}
	return err
}

// discardUnused discards the material of a key that could not be stored. A failed commit may still have succeeded, so
// it first checks whether a key has the material. It continues if the client has disconnected.
func (s *Service) discardUnused(ctx context.Context, call *operation.Call, k *keys.Key, why error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTime)
	defer cancel()
	stored, err := s.Store.Key(ctx, k.Scope, k.ID)
	if err == nil && stored.Material.BackingKeyID == k.Material.BackingKeyID {
		return
	}
	if err == nil || errors.Is(err, fault.ErrNotFound) {
		err = s.Material.Of(call, k).Discard(ctx, k)
	}
	if err != nil || !k.InCluster() {
		s.logDiscard(k, err)
		return
	}
	s.Log.Info("discarded the material of a key that could not be stored", "key", k.ARN(), "because", why)
}

func (s *Service) logDiscard(k *keys.Key, err error) {
	if err != nil {
		s.Log.Error("key material may be left behind", "key", k.ARN(), "store", k.StoreID,
			"backingKeyId", k.Material.BackingKeyID, "error", err)
	}
}
