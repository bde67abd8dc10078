package life

import (
	"context"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// Given holds what a seed file or LocalStack's tags choose for a new key instead of KMS.
type Given struct {
	// ID is the key ID. With the prefix "mrk-" it makes a multi-Region key.
	ID string
	// Material is empty if KMS generates it. Otherwise people know it, see keys.MaterialRecord.Known.
	Material secret.Bytes
}

// CreateGiven is CreateKey for a key with a given ID. It authorizes the caller like CreateKey.
func (s *Service) CreateGiven(ctx context.Context, call *operation.Call, in *kms.CreateKeyInput, g Given) (*kms.CreateKeyOutput, error) {
	if !isValidID(g.ID) {
		return nil, exception.Invalid("The key ID must be a UUID, or mrk- and 32 hex digits, in lower case.")
	}
	if !g.Material.Empty() && in.CustomKeyStoreId != nil {
		return nil, exception.Invalid("Key material cannot be given for a key in a custom key store.")
	}
	in.MultiRegion = aws.Bool(strings.HasPrefix(g.ID, keys.MultiRegionPrefix))
	return s.create(ctx, call, in, g)
}

// isValidID reports whether id has the form of the IDs that KMS generates.
func isValidID(id string) bool { return keys.WellFormed(id) && id == strings.ToLower(id) }

// checkFree returns an error if any account has a key with a given ID in the Region. The ID may be empty.
func (s *Service) checkFree(ctx context.Context, region, id string) error {
	if id == "" {
		return nil
	}
	_, err := s.Store.Find(ctx, region, id)
	if err == nil {
		return keyExists(id)
	}
	if !errors.Is(err, fault.ErrNotFound) {
		return exception.Internal("searching for a key", err)
	}
	return nil
}

func keyExists(id string) error {
	return fault.New("AlreadyExistsException", "Key %s already exists.", id)
}

// insertGiven inserts a key with a given ID or given material. Another call may have created the same key meanwhile.
func (s *Service) insertGiven(tx keys.Tx, k *keys.Key) error {
	if err := checkUnused(tx, k); err != nil {
		return err
	}
	err := s.insert(tx, k)
	if errors.Is(err, fault.ErrExists) {
		return keyExists(k.ID)
	}
	if err == nil && k.Material.Known {
		err = tx.NoteKnownSecret(k.Created)
	}
	return err
}

// checkUnused returns an error if the ID of a new key is in use. Random IDs never are.
func checkUnused(tx keys.Tx, k *keys.Key) error {
	related, err := tx.Related(k.Scope.Account, k.ID)
	if err != nil {
		return err
	}
	if len(related) > 0 { // there would be two primary keys
		return keyExists(k.ID)
	}
	if !k.InCluster() {
		return nil
	}
	// The deletion of this key would fail while that of an earlier key with the same ID is incomplete.
	if err := tx.InsertDiscard(k); errors.Is(err, fault.ErrExists) {
		return fault.New("KMSInvalidStateException", "The material of a deleted key with the ID %s is still in the HSMs.", k.ID)
	} else if err != nil {
		return err
	}
	return tx.DeleteDiscard(k.Scope, k.ID)
}

// HasMaterial reports whether a key has or had this material. The caller needs permission to describe the key.
func (s *Service) HasMaterial(ctx context.Context, call *operation.Call, keyID string, material secret.Bytes) (bool, error) {
	k, err := s.Access.Key(ctx, call, access.To("DescribeKey"), keyID)
	if err != nil {
		return false, err
	}
	if k.StoreID != "" {
		return false, nil
	}
	return s.Material.Default.Has(k.Key, material)
}

// generateOrTake returns the first material of a new key. Keys whose material is to be imported have none.
func (s *Service) generateOrTake(ctx context.Context, call *operation.Call, k *keys.Key, given secret.Bytes) (keys.MaterialRecord, error) {
	switch {
	case !given.Empty():
		m, err := s.Material.Default.TakeGiven(k, given)
		if err == nil && k.State == types.KeyStatePendingImport {
			k.State = types.KeyStateEnabled
		}
		return m, err
	case k.Imported():
		return keys.MaterialRecord{}, nil
	default:
		return s.Material.Of(call, k).Generate(ctx, k)
	}
}
