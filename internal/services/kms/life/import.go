package life

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// maxImportValidity is the maximum validity of imported material (AWS KMS API Reference, ImportKeyMaterial).
const maxImportValidity = 365 * 24 * time.Hour

// importTime is the validity of an import token and its public key (AWS KMS API Reference, GetParametersForImport).
const importTime = 24 * time.Hour

func (s *Service) GetParametersForImport(
	ctx context.Context, call *operation.Call, in *kms.GetParametersForImportInput,
) (*kms.GetParametersForImportOutput, error) {
	k, err := s.Access.UsableKey(ctx, call, access.Request{Operation: "GetParametersForImport", Conditions: []access.Condition{
		{Key: "kms:wrappingalgorithm", Values: []string{string(in.WrappingAlgorithm)}},
		{Key: "kms:wrappingkeyspec", Values: []string{string(in.WrappingKeySpec)}},
	}}, *in.KeyId)
	if err != nil {
		return nil, err
	}
	if err := material.CheckWrapping(in.WrappingAlgorithm, in.WrappingKeySpec, k.Spec); err != nil {
		return nil, err
	}
	validTo := s.Now.Instant().Add(importTime)
	token, public, err := s.Material.Default.ImportParameters(ctx, k.Key, in.WrappingAlgorithm, in.WrappingKeySpec, validTo)
	if err != nil {
		return nil, err
	}
	return &kms.GetParametersForImportOutput{KeyId: &k.ARN, ImportToken: token, PublicKey: public, ParametersValidTo: &validTo}, nil
}

func incorrectMaterial(format string, args ...any) error {
	return fault.New("IncorrectKeyMaterialException", format, args...)
}

func (s *Service) ImportKeyMaterial(
	ctx context.Context, call *operation.Call, in *kms.ImportKeyMaterialInput,
) (*kms.ImportKeyMaterialOutput, error) {
	sent := importConditions(in)
	in.ExpirationModel = cmp.Or(in.ExpirationModel, types.ExpirationModelTypeKeyMaterialExpires)
	logImport(call, in)
	if err := checkImport(s.Now(), in); err != nil {
		return nil, err
	}
	k, err := s.Access.UsableKey(ctx, call, access.Request{Operation: "ImportKeyMaterial", Conditions: sent}, *in.KeyId)
	if err != nil {
		return nil, err
	}
	if err := onlySymmetric(k.Key, in); err != nil {
		return nil, err
	}
	brought, err := s.unwrap(ctx, k.Key, in)
	if err != nil {
		return nil, err
	}
	_, err = s.Records.AlterFamily(ctx, call, "ImportKeyMaterial", k, func(tx keys.Tx, k *keys.Key, family []*keys.Key, response *audit.Members) error {
		response.Add("keyMaterialId", visibleMaterialID(k, brought.ID))
		return errors.Join(addImported(tx, k, family, brought, in), wakeAll(tx))
	})
	if err != nil {
		return nil, err
	}
	if in.ValidTo != nil { // Run must know when to wake up for it
		s.Wake()
	}
	return &kms.ImportKeyMaterialOutput{KeyId: &k.ARN, KeyMaterialId: visibleMaterialID(k.Key, brought.ID)}, nil
}

func logImport(call *operation.Call, in *kms.ImportKeyMaterialInput) {
	call.Event.Request.Add("expirationModel", in.ExpirationModel)
	call.Event.Request.Add("validTo", in.ValidTo)
	call.Event.Request.Add("importType", operation.Optional(string(in.ImportType)))
	call.Event.Request.Add("keyMaterialDescription", in.KeyMaterialDescription)
	call.Event.Request.Add("keyMaterialId", in.KeyMaterialId)
}

// importConditions returns condition keys only for members that were sent, because policies can test for their presence
// (AWS KMS Developer Guide, kms:ExpirationModel and kms:ValidTo). Policies compare kms:ValidTo with numbers and with dates.
func importConditions(in *kms.ImportKeyMaterialInput) (all []access.Condition) {
	if in.ExpirationModel != "" {
		all = append(all, access.Condition{Key: "kms:expirationmodel", Values: []string{string(in.ExpirationModel)}})
	}
	if in.ValidTo != nil {
		all = append(all, access.Condition{Key: "kms:validto", Values: []string{strconv.FormatInt(in.ValidTo.Unix(), 10)}})
	}
	return all
}

// checkImport checks the parameters that depend on each other.
func checkImport(now time.Time, in *kms.ImportKeyMaterialInput) error {
	expires := in.ExpirationModel == types.ExpirationModelTypeKeyMaterialExpires
	switch {
	case expires && in.ValidTo == nil:
		return exception.Invalid("A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES")
	case !expires && in.ValidTo != nil:
		return exception.Invalid("A validTo date must not be set if the ExpirationModel is KEY_MATERIAL_DOES_NOT_EXPIRE")
	case expires && !in.ValidTo.After(now):
		return exception.Invalid("ValidTo must be in the future")
	case expires && in.ValidTo.After(now.Add(maxImportValidity)):
		return exception.Invalid("ValidTo must be within 365 days from now")
	case in.ImportType == types.ImportTypeNewKeyMaterial && in.KeyMaterialId != nil:
		return exception.Invalid("A KeyMaterialId cannot be specified if the ImportType is NEW_KEY_MATERIAL")
	default:
		return nil
	}
}

// onlySymmetric rejects parameters that only keys with several materials support.
func onlySymmetric(k *keys.Key, in *kms.ImportKeyMaterialInput) error {
	if k.Spec == types.KeySpecSymmetricDefault || in.ImportType == "" && in.KeyMaterialDescription == nil && in.KeyMaterialId == nil {
		return nil
	}
	return exception.Invalid("ImportType, KeyMaterialDescription and KeyMaterialId can only be used with symmetric encryption keys.")
}

// unwrap decrypts the material in a request and returns its record.
func (s *Service) unwrap(ctx context.Context, k *keys.Key, in *kms.ImportKeyMaterialInput) (keys.MaterialRecord, error) {
	m, err := s.Material.Default.Unwrap(ctx, k, in.ImportToken, in.EncryptedKeyMaterial, s.Now())
	if err != nil {
		return m, err
	}
	m.Description = aws.ToString(in.KeyMaterialDescription)
	if in.ValidTo != nil {
		m.ValidTo = in.ValidTo.UTC().Truncate(time.Millisecond)
		m.Imported = s.Now().UTC().Truncate(time.Millisecond)
	}
	return m, nil
}

// visibleMaterialID returns a material ID for responses and events. It is nil for all but symmetric encryption keys,
// which can have several materials (AWS KMS API Reference, ImportKeyMaterial).
func visibleMaterialID(k *keys.Key, materialID string) *string {
	if k.Spec != types.KeySpecSymmetricDefault {
		return nil
	}
	return operation.Optional(materialID)
}

// complete reports whether the current and all earlier materials exist. Only imported material can be missing.
func complete(k *keys.Key) bool {
	if !k.Imported() {
		return true
	}
	for i := range k.Others {
		if k.Others[i].State == types.KeyMaterialStateNonCurrent && !k.Others[i].Present() {
			return false
		}
	}
	return k.Material.Present()
}

// addImported adds imported material to k: its first material, an earlier one that was deleted, or new material for a
// rotation. A key keeps the records of all its materials and does not accept others in their place.
func addImported(tx keys.Tx, k *keys.Key, family []*keys.Key, brought keys.MaterialRecord, in *kms.ImportKeyMaterialInput) error {
	fresh := in.ImportType == types.ImportTypeNewKeyMaterial || in.ImportType == "" && k.Material.ID == ""
	if fresh {
		if err := addNew(k, brought); err != nil {
			return err
		}
		if k.Material.ID != brought.ID { // it is pending rotation and must be imported into every replica
			if err := announce(tx, k, family, brought); err != nil {
				return err
			}
		}
	} else if err := addAgain(k, brought, in.KeyMaterialId); err != nil {
		return err
	}
	enableIfComplete(k)
	return updatePending(tx, family, k)
}

// addNew adds material that the key never had.
func addNew(k *keys.Key, m keys.MaterialRecord) error {
	switch {
	case k.MultiRegion() && !k.Primary():
		return exception.Unsupported("New key material can only be imported into the primary key in %s.", k.PrimaryRegion)
	case k.Material.ID == "":
		k.Material = m
		return nil
	case k.Record(m.ID) != nil:
		return incorrectMaterial("Key material (id: %s) being imported as NEW_KEY_MATERIAL is already associated with KMS key %s.", m.ID, k.ARN())
	case pendingMaterial(k) != nil:
		return fault.New("KMSInvalidStateException", "New key material (id: %s) cannot be imported into KMS key %s, "+
			"because another key material (id: %s) is pending rotation.", m.ID, k.ARN(), pendingMaterial(k).ID)
	}
	m.State = types.KeyMaterialStatePendingRotation
	k.Others = append(slices.Clone(k.Others), m)
	return nil
}

// announce adds the record of k's pending material to its replicas.
func announce(tx keys.Tx, k *keys.Key, family []*keys.Key, m keys.MaterialRecord) error {
	m.State = types.KeyMaterialStatePendingMultiRegionImportAndRotation
	removeMaterial(&m)
	for _, member := range family {
		if member.Scope == k.Scope {
			continue
		}
		member.Others = append(slices.Clone(member.Others), m)
		if err := tx.UpdateKey(member); err != nil {
			return err
		}
	}
	return nil
}

// addAgain restores material that the key had before. If wanted is not nil, the material must have this ID.
func addAgain(k *keys.Key, m keys.MaterialRecord, wanted *string) error {
	k.Others = slices.Clone(k.Others)
	known := k.Record(m.ID)
	if known == nil || wanted != nil && *wanted != m.ID {
		expected := cmp.Or(wanted, visibleMaterialID(k, k.Material.ID))
		if expected == nil {
			return incorrectMaterial("The key material is not the same as was imported into this key before.")
		}
		return incorrectMaterial("Imported key material does not have the expected identifier (%s).", *expected)
	}
	known.Wrapped, known.ValidTo = m.Wrapped, m.ValidTo
	known.Imported = m.Imported
	if m.Description != "" {
		known.Description = m.Description
	}
	return nil
}

// enableIfComplete ends PendingImport if no material is missing any more.
func enableIfComplete(k *keys.Key) {
	switch {
	case !complete(k):
	case k.State == types.KeyStatePendingImport:
		k.State = types.KeyStateEnabled
	case k.Settled == types.KeyStatePendingImport:
		k.Settled = types.KeyStateEnabled
	}
}

// pendingMaterial returns the imported material that a rotation would make current, or nil.
func pendingMaterial(k *keys.Key) *keys.MaterialRecord {
	i := slices.IndexFunc(k.Others, func(m keys.MaterialRecord) bool { return m.State != types.KeyMaterialStateNonCurrent })
	if i < 0 {
		return nil
	}
	return &k.Others[i]
}

// pendingReady reports whether the pending material can become current.
func pendingReady(k *keys.Key) bool {
	m := pendingMaterial(k)
	return m != nil && m.State == types.KeyMaterialStatePendingRotation
}

// updatePending sets the state of pending material in a family. The material can become current once all related keys
// have it (AWS KMS API Reference, RotationsListEntry). If a requested rotation is no longer possible, it is canceled.
// updatePending stores the changed keys except those in kept.
func updatePending(tx keys.Tx, family []*keys.Key, kept ...*keys.Key) error {
	state := types.KeyMaterialStatePendingRotation
	for _, member := range family {
		if m := pendingMaterial(member); m != nil && !m.Present() {
			state = types.KeyMaterialStatePendingMultiRegionImportAndRotation
		}
	}
	for _, member := range family {
		if !member.Imported() || !setPending(member, state) || slices.Contains(kept, member) {
			continue
		}
		if err := tx.UpdateKey(member); err != nil {
			return err
		}
	}
	return nil
}

// setPending sets the state of k's pending material and reports whether that changed k.
func setPending(k *keys.Key, state types.KeyMaterialState) (changed bool) {
	if m := pendingMaterial(k); m != nil && m.State != state {
		k.Others = slices.Clone(k.Others)
		pendingMaterial(k).State = state
		changed = true
	}
	if !pendingReady(k) && !k.Rotation.Started.IsZero() {
		k.Rotation.Started = time.Time{}
		k.Rotation.OnDemand--
		changed = true
	}
	return changed
}
