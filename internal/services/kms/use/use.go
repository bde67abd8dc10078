// Package use has the operations that use keys: they encrypt, sign, make MACs, data keys and shared secrets. Each describes its use of a
// key with the type use, and Service.keyFor returns the key after all checks.
package use

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
	"keyward/internal/services/kms/material"
)

// Service has the operations that use keys.
type Service struct {
	Access   *access.Service
	Records  *keys.Records
	Material material.Stores
	Marks    keys.Marker
	Root     rootkey.Key           // encrypts key IDs for events
	Requests *access.RequestQuotas // nil means no limit
	// EnclaveRoots returns the roots that are trusted for attestation documents.
	EnclaveRoots func(context.Context) ([]*x509.Certificate, error)
}

// tracked lists the operations that count as uses (AWS KMS API Reference, GetKeyLastUsage).
var tracked = types.KeyLastUsageTrackingOperation("").Values()

// recordUse adds the use of k to the event. It counts only if the call succeeds. A dry run never does.
func recordUse(call *operation.Call, operation string, k *keys.Snapshot) {
	if slices.Contains(tracked, types.KeyLastUsageTrackingOperation(operation)) {
		call.Event.Used = append(call.Event.Used, audit.Use{Scope: k.Scope, KeyID: k.ID})
	}
}

// symmetric is the only algorithm of symmetric encryption keys.
const symmetric = types.EncryptionAlgorithmSpecSymmetricDefault

// use describes the use of one key by a cryptographic operation.
type use struct {
	access.Request
	usage     types.KeyUsageType
	algorithm string
	// prefix of the key's member in the event: "", "source" or "destination".
	prefix string
}

// encryption returns the use of a key to encrypt or decrypt.
func encryption(q access.Request, algorithm types.EncryptionAlgorithmSpec, prefix string) use {
	q.Accepts, q.Conditions = access.ByAnyName, access.WithEncryption(algorithm)
	return use{q, types.KeyUsageTypeEncryptDecrypt, string(algorithm), prefix}
}

// keyFor returns the key for a cryptographic operation after all checks that do not depend on the data.
func (s *Service) keyFor(ctx context.Context, call *operation.Call, u use, name string) (*keys.Snapshot, error) {
	k, err := s.Access.Key(ctx, call, u.Request, name)
	if err != nil {
		return nil, err
	}
	return k, s.checkUse(call, u, k)
}

// checkUse checks key state, usage and algorithm in this order; AWS does not document the order. For keys in custom key
// stores it checks the usage first, whatever their state.
func (s *Service) checkUse(call *operation.Call, u use, k *keys.Snapshot) error {
	recordMaterial(call, k, &k.Material, u.prefix)
	recordUse(call, u.Operation, k)
	if k.StoreID != "" && k.Usage != u.usage {
		return wrongUsage(k.Key, u.Operation)
	}
	if err := s.Records.CheckState(u.Operation, k.Key); err != nil {
		return err
	}
	if k.Usage != u.usage {
		return wrongUsage(k.Key, u.Operation)
	}
	if !keyspec.AlgorithmsOf(k.Spec, k.Usage).Include(u.algorithm) {
		return u.wrongAlgorithm(k.Key)
	}
	return nil
}

// wrongAlgorithm returns the error for an algorithm that k does not support.
func (u *use) wrongAlgorithm(k *keys.Key) error {
	if strings.HasPrefix(u.Operation, "GenerateDataKey") { // these operations have no algorithm parameter
		return errAsymmetric
	}
	return fault.New("InvalidKeyUsageException", "Algorithm %s is incompatible with key spec %s.", u.algorithm, k.Spec)
}

// recordMaterial adds the ID and location of the used material to the event, unless it already has them. m is nil if
// the key does not have the material. Imported material has no ID until it is imported. Keys other than symmetric
// encryption keys have only one material, which events do not include.
func recordMaterial(call *operation.Call, k *keys.Snapshot, m *keys.MaterialRecord, prefix string) {
	if m == nil || k.Spec != types.KeySpecSymmetricDefault || m.ID == "" && k.StoreID == "" {
		return
	}
	if k.StoreID == "" {
		name := "keyMaterialId"
		if prefix != "" {
			name = prefix + "KeyMaterialId"
		}
		call.Event.Additional.AddOnce(name, m.ID)
		return
	}
	call.Event.Additional.AddOnce("customKeyStoreId", k.StoreID)
	if k.InExternalStore() {
		call.Event.Additional.AddOnce("xksKeyId", k.XksKeyID())
		return
	}
	call.Event.Additional.AddOnce("backingKey", keys.BackingKey(k.Key))
}

// seal encrypts plaintext with k and authenticates the encryption context.
func (s *Service) seal(
	ctx context.Context, call *operation.Call, k *keys.Snapshot, source keys.Source, context map[string]string, plaintext []byte,
) ([]byte, error) {
	frame := k.Format.Frame(source, len(plaintext))
	sealed, err := s.Material.Of(call, k.Key).Seal(ctx, k.Key, k.Authenticated(frame, &k.Header, context), plaintext)
	if err != nil {
		return nil, exception.Internal("encrypting", err)
	}
	return s.Marks.Blob(frame, k, sealed)
}

// open decrypts the result of seal. The header names k.
func (s *Service) open(ctx context.Context, call *operation.Call, k *keys.Snapshot, c *keys.Blob, context map[string]string) ([]byte, error) {
	m := k.MaterialOf(&c.Header)
	if m == nil {
		return nil, exception.InvalidCiphertext(keys.ErrBlob) // the key does not have this material
	}
	plaintext, err := s.Material.Of(call, k.Key).Open(ctx, k.Key, m, k.Authenticated(c.Frame, &c.Header, context), c.Sealed)
	if errors.Is(err, keys.ErrBadCiphertext) {
		return nil, exception.InvalidCiphertext(err)
	}
	if err != nil {
		return nil, exception.Internal("decrypting", err)
	}
	return plaintext, nil
}

var errIncorrectKey = fault.New("IncorrectKeyException",
	"The key ID in the request does not identify a CMK that can perform this operation.")

var errAsymmetric = fault.New("InvalidKeyUsageException", "You cannot generate a data key with an asymmetric CMK")

var errContext = exception.Invalid("Invalid EncryptionContext")

func wrongUsage(k *keys.Key, operation string) error {
	return fault.New("InvalidKeyUsageException", "%s key usage is %s which is not valid for %s.", k.ARN(), k.Usage, operation)
}
