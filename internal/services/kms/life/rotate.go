package life

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/paging"
)

// DefaultOnDemandRotations is AWS's quota for a key (AWS KMS Developer Guide, "Resource quotas").
const DefaultOnDemandRotations = 25

// Rotation periods in days (AWS KMS API Reference, EnableKeyRotation).
const (
	minPeriod     = 90
	maxPeriod     = 2560
	DefaultPeriod = 365
)

// quietTime is the time before an automatic rotation in which on-demand rotations are rejected (AWS KMS API Reference,
// RotateKeyOnDemand).
const quietTime = 20 * time.Minute

var errRotating = fault.New("ConflictException",
	"The request was rejected because an automatic rotation of this key is currently in progress or scheduled to begin within the next 20 minutes.")

func (s *Service) EnableKeyRotation(ctx context.Context, call *operation.Call, in *kms.EnableKeyRotationInput) (*operation.Void, error) {
	period := int(aws.ToInt32(in.RotationPeriodInDays))
	if in.RotationPeriodInDays == nil {
		period = DefaultPeriod
	}
	call.Event.Request.Add("rotationPeriodInDays", period)
	if period < minPeriod || period > maxPeriod {
		return nil, exception.Invalid("RotationPeriodInDays must be between %d and %d", minPeriod, maxPeriod)
	}
	q := access.To("EnableKeyRotation", access.With(access.ConditionRotationPeriod, strconv.Itoa(period))...)
	return s.schedule(ctx, call, q, *in.KeyId, func(r *keys.Rotation) {
		r.Enabled, r.Period, r.Next = true, period, s.Now.Instant().AddDate(0, 0, period)
	})
}

func (s *Service) DisableKeyRotation(ctx context.Context, call *operation.Call, in *kms.DisableKeyRotationInput) (*operation.Void, error) {
	return s.schedule(ctx, call, access.To("DisableKeyRotation"), *in.KeyId, func(r *keys.Rotation) {
		r.Enabled, r.Next = false, time.Time{}
	})
}

// schedule changes the rotation settings of a key and its related keys.
func (s *Service) schedule(ctx context.Context, call *operation.Call, q access.Request, name string, change func(*keys.Rotation)) (*operation.Void, error) {
	k, err := s.rotatableKey(ctx, call, q, name)
	if err != nil {
		return nil, err
	}
	_, err = s.Records.AlterFamily(ctx, call, q.Operation, k, func(tx keys.Tx, k *keys.Key, family []*keys.Key, _ *audit.Members) error {
		change(&k.Rotation)
		return s.updateRelatives(tx, k, family)
	})
	return nil, err
}

// rotatableKey returns the key for an operation on rotations. It must be a symmetric encryption key and not a replica.
func (s *Service) rotatableKey(ctx context.Context, call *operation.Call, q access.Request, name string) (*keys.Snapshot, error) {
	k, err := s.Access.UsableKey(ctx, call, q, name)
	if err != nil {
		return nil, err
	}
	if k.Spec != types.KeySpecSymmetricDefault { // the table of key states rejects keys by origin
		return nil, exception.Unsupported("") // AWS sends no message
	}
	return k, onlyPrimary(q.Operation, k.Key)
}

func (s *Service) GetKeyRotationStatus(
	ctx context.Context, call *operation.Call, in *kms.GetKeyRotationStatusInput,
) (*kms.GetKeyRotationStatusOutput, error) {
	k, err := s.Access.UsableKey(ctx, call, access.To("GetKeyRotationStatus"), *in.KeyId)
	if err != nil {
		return nil, err
	}
	out := &kms.GetKeyRotationStatusOutput{KeyId: &k.ARN}
	if r := k.Rotation; k.RotatesAutomatically() {
		out.KeyRotationEnabled = true
		out.RotationPeriodInDays, out.NextRotationDate = aws.Int32(int32(r.Period)), &r.Next
	}
	if started := k.Rotation.Started; !started.IsZero() {
		out.OnDemandRotationStartDate = &started
	}
	return out, nil
}

// RotateKeyOnDemand records the request. Run carries out the rotation immediately afterwards.
func (s *Service) RotateKeyOnDemand(
	ctx context.Context, call *operation.Call, in *kms.RotateKeyOnDemandInput,
) (*kms.RotateKeyOnDemandOutput, error) {
	const op = "RotateKeyOnDemand"
	k, err := s.rotatableKey(ctx, call, access.To(op), *in.KeyId)
	if err != nil {
		return nil, err
	}
	_, err = s.Records.AlterFamily(ctx, call, op, k, func(tx keys.Tx, k *keys.Key, family []*keys.Key, _ *audit.Members) error {
		if err := s.checkOnDemand(k); err != nil {
			return err
		}
		k.Rotation.Started = s.Now.Instant()
		k.Rotation.OnDemand++
		return errors.Join(s.updateRelatives(tx, k, family), wakeAll(tx))
	})
	if err != nil {
		return nil, err
	}
	s.Wake()
	return &kms.RotateKeyOnDemandOutput{KeyId: &k.ARN}, nil
}

// checkOnDemand checks the conditions for an on-demand rotation that the table of key states does not cover. Except for
// errRotating, LocalStack recorded the messages from AWS.
func (s *Service) checkOnDemand(k *keys.Key) error {
	soon := s.Now().Add(quietTime)
	switch r := &k.Rotation; {
	case !r.Started.IsZero(), r.Enabled && !r.Next.After(soon):
		return errRotating
	case r.OnDemand >= s.OnDemandRotations:
		return exception.LimitExceeded("The on-demand rotations limit has been reached for the given keyId. "+
			"No more on-demand rotations can be performed for this key: %s", k.ARN())
	case k.Imported() && !pendingReady(k):
		return fault.New("KMSInvalidStateException", "No available key material pending rotation for the key: %s.", k.ARN())
	default:
		return nil
	}
}

// rotate carries out a due rotation of k and its related keys. The previous material can still decrypt. If an automatic
// rotation was delayed because the key was disabled, the next one is counted from the actual rotation (AWS KMS API
// Reference, GetKeyRotationStatus).
func (s *Service) rotate(ctx context.Context, k *keys.Key) error {
	kind := types.RotationTypeOnDemand
	if k.Rotation.Started.IsZero() {
		kind = types.RotationTypeAutomatic
	}
	fresh, err := s.nextMaterial(ctx, k)
	if err != nil {
		return fmt.Errorf("kms: rotating %s: %w", k.ARN(), err)
	}
	event := keys.ServiceEvent(s.Now(), "RotateKey", k)
	event.Details.Add("rotationType", kind)
	event.Details.Add("keyOrigin", k.Origin)
	event.Details.Add("previousKeyMaterialId", k.Material.ID)
	event.Details.Add("currentKeyMaterialId", fresh.ID)
	event.Details.Add("keyId", k.ID)
	err = s.Records.ChangeFamily(ctx, event, k, func(tx keys.Tx, family []*keys.Key) error {
		current := keys.MemberIn(family, k)
		if current == nil || !current.RotationAllowed() || current.Rotation != k.Rotation || current.Material.ID != k.Material.ID {
			return errNotDue
		}
		at := s.Now.Instant()
		completeRotation(&current.Rotation, kind, at)
		for _, member := range family {
			promote(member, fresh, kind, at)
		}
		if err := s.updateRelatives(tx, current, family); err != nil {
			return err
		}
		return tx.UpdateKey(current)
	}, keys.Touched{})
	if err != nil {
		return fmt.Errorf("kms: rotating %s: %w", k.ARN(), err)
	}
	return nil
}

// nextMaterial returns the material that becomes current: imported material that is pending rotation, or newly
// generated material.
func (s *Service) nextMaterial(ctx context.Context, k *keys.Key) (keys.MaterialRecord, error) {
	if k.Imported() {
		if pendingReady(k) {
			return *pendingMaterial(k), nil
		}
		return keys.MaterialRecord{}, errNotDue
	}
	return s.Material.Default.Generate(ctx, k) // keys in custom key stores do not rotate
}

// completeRotation updates r after a rotation.
func completeRotation(r *keys.Rotation, kind types.RotationType, at time.Time) {
	if kind == types.RotationTypeOnDemand {
		r.Started = time.Time{}
		return
	}
	r.Next = at.AddDate(0, 0, r.Period)
}

// promote makes m the current material. m is new or one of k.Others.
func promote(k *keys.Key, m keys.MaterialRecord, kind types.RotationType, at time.Time) {
	if i := k.OtherIndex(m.ID); i >= 0 { // imported material has its own record in each Region
		m = k.Others[i]
		k.Others = slices.Delete(slices.Clone(k.Others), i, i+1)
	}
	k.Material.State = types.KeyMaterialStateNonCurrent
	k.Others = append(slices.Clone(k.Others), k.Material)
	m.State, m.Rotated, m.RotationType = types.KeyMaterialStateCurrent, at, kind
	k.Material = m
}

// updateRelatives copies the shared properties of k to its related keys. Imported material is not shared: it must be
// imported in each Region (AWS KMS Developer Guide, "Importing key material into multi-Region keys").
func (s *Service) updateRelatives(tx keys.Tx, k *keys.Key, family []*keys.Key) error {
	if len(family) < 2 {
		return nil
	}
	for _, member := range family {
		if member.Scope == k.Scope {
			continue
		}
		member.Rotation = k.Rotation
		if !k.Imported() {
			member.Material, member.Others = k.Material, slices.Clone(k.Others)
		}
		if err := tx.UpdateKey(member); err != nil {
			return err
		}
	}
	return tx.AddEvent(syncEvent(s.Now(), k))
}

// syncEvent returns the event for updating related keys. Unlike other service events it counts as an API call (AWS KMS
// Developer Guide, "SynchronizeMultiRegionKey").
func syncEvent(now time.Time, primary *keys.Key) *audit.Event {
	event := keys.ServiceEvent(now, "SynchronizeMultiRegionKey", primary)
	event.RequestID = uuid.NewString()
	event.Response = audit.Members{{Name: "keyId", Value: primary.ARN()}}
	return event
}

// ListKeyRotations lists materials in the order in which they became current, followed by pending ones.
func (s *Service) ListKeyRotations(
	ctx context.Context, call *operation.Call, in *kms.ListKeyRotationsInput,
) (*kms.ListKeyRotationsOutput, error) {
	size := paging.Size(in.Limit, 100)
	k, err := s.Access.UsableKey(ctx, call, access.To("ListKeyRotations"), *in.KeyId)
	if err != nil {
		return nil, err
	}
	if k.Spec != types.KeySpecSymmetricDefault { // such keys never rotate
		return &kms.ListKeyRotationsOutput{Rotations: []types.RotationsListEntry{}}, nil
	}
	all := history(k.Key, in.IncludeKeyMaterial == types.IncludeKeyMaterialAllKeyMaterial)
	l := paging.New("ListKeyRotations", k.Scope, k.ID+"\x00"+string(in.IncludeKeyMaterial))
	if in.Marker != nil {
		after, err := l.After(in.Marker)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(all, func(m *keys.MaterialRecord) bool { return m.ID == after })
		if i < 0 { // the material was pending rotation and has been deleted
			return nil, exception.InvalidMarker
		}
		all = all[i+1:]
	}
	all, truncated := paging.Cut(all, size)
	out := &kms.ListKeyRotationsOutput{Rotations: make([]types.RotationsListEntry, len(all)), Truncated: truncated}
	for i, m := range all {
		out.Rotations[i] = rotationEntry(k, m)
	}
	if truncated {
		out.NextMarker = l.Marker(all[size-1].ID)
	}
	return out, nil
}

// history returns the key's materials, oldest first. It includes the first material and pending ones only if all is
// set.
func history(k *keys.Key, all bool) (found []*keys.MaterialRecord) {
	add := func(m *keys.MaterialRecord) {
		if m.ID != "" && (all || !m.Rotated.IsZero()) {
			found = append(found, m)
		}
	}
	for i := range k.Others {
		if k.Others[i].State == types.KeyMaterialStateNonCurrent {
			add(&k.Others[i])
		}
	}
	add(&k.Material)
	for i := range k.Others {
		if k.Others[i].State != types.KeyMaterialStateNonCurrent {
			add(&k.Others[i])
		}
	}
	return found
}

func rotationEntry(k *keys.Snapshot, m *keys.MaterialRecord) types.RotationsListEntry {
	e := types.RotationsListEntry{
		KeyId: &k.ARN, KeyMaterialId: &m.ID, KeyMaterialState: m.State, RotationType: m.RotationType,
	}
	if !m.Rotated.IsZero() {
		e.RotationDate = &m.Rotated
	}
	if !k.Imported() {
		return e
	}
	e.ImportState = types.ImportStatePendingImport
	if m.Present() {
		e.ImportState = types.ImportStateImported
		e.ExpirationModel, e.ValidTo = m.Expiration()
	}
	if m.Description != "" {
		e.KeyMaterialDescription = aws.String(m.Description)
	}
	return e
}
