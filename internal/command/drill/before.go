package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis/gather"
	"keyward/internal/services/network/ec2client"
)

// Before is the state of an installation before a drill. Repair restores it, and Problem compares.
type Before struct {
	Store      string             `json:"store"`      // ID of the key store
	External   bool               `json:"external"`   // the key store has a proxy; the fields after Keys are empty then
	KeyARN     string             `json:"key"`        // of the drill's key; empty if the situation needs a key store without keys
	Ciphertext []byte             `json:"ciphertext"` // of plaintext
	Keys       []string           `json:"keys"`       // IDs of usable keys in the key store; see Secure
	Backup     string             `json:"backup"`     // a backup of the cluster with all these keys; see Secure
	HSMs       int                `json:"hsms"`       // their number in the key store's cluster
	VPC        string             `json:"vpc"`
	Clusters   []string           `json:"clusters"` // IDs of all clusters except the key store's
	Subnets    []ec2client.Subnet `json:"subnets"`  // of the VPC
	ACLs       []ec2client.ACL    `json:"acls"`     // of the VPC
}

// ErrNotHealthy is returned by Record if the key store does not work.
var ErrNotHealthy = errors.New("the key store is not healthy")

// Record records the state of the installation, whose key store must work. It creates or chooses a key for the drill.
func (s *Site) Record(ctx context.Context, situations ...*Situation) (err error) {
	if slices.ContainsFunc(situations, func(one *Situation) bool { return slices.Contains(External, one) }) {
		err = s.recordExternal(ctx)
	} else {
		err = s.recordWithCluster(ctx, situations)
	}
	if err != nil {
		return err
	}
	problem, err := s.Problem(ctx)
	if problem != "" {
		err = fmt.Errorf("%w: %s", ErrNotHealthy, problem)
	}
	return err
}

// ErrNoCluster is returned by Record if a situation needs the example key store, and the installation lacks it.
var ErrNoCluster = errors.New("this scenario requires the example key store and its cluster; for an external key " +
	"store, use an external-* scenario")

func (s *Site) recordWithCluster(ctx context.Context, situations []*Situation) error {
	if s.noAdmin != nil {
		return fmt.Errorf("%w: %w", ErrNoCluster, s.noAdmin)
	}
	store, err := s.store(ctx)
	if err != nil {
		return err
	}
	if store.ConnectionState != types.ConnectionStateTypeConnected {
		return fmt.Errorf("%w: it is %s", ErrNotHealthy, store.ConnectionState)
	}
	s.Before = Before{Store: *store.CustomKeyStoreId}
	steps := []func(context.Context) error{s.requireSoleAdmin, s.recordNetwork, s.encrypt}
	if slices.ContainsFunc(situations, func(one *Situation) bool { return one.Keyless }) {
		steps = []func(context.Context) error{s.requireSoleAdmin, s.recordNetwork, s.requireNoKeys}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *Site) recordNetwork(ctx context.Context) error {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	s.Before.HSMs, s.Before.VPC = len(c.Hsms), aws.ToString(c.VpcId)
	if s.Before.Subnets, err = s.vpc.subnets(ctx, s.Before.VPC); err != nil {
		return err
	}
	if s.Before.ACLs, err = s.vpc.acls(ctx, s.Before.VPC); err != nil {
		return err
	}
	related, err := s.clusters.relatedClusters(ctx, c)
	for _, r := range related {
		s.Before.Clusters = append(s.Before.Clusters, *r.ClusterId)
	}
	return err
}

// encrypt encrypts a text under the drill's key, which must decrypt after the drill.
func (s *Site) encrypt(ctx context.Context) error {
	key, err := s.ensureKey(ctx)
	if err != nil {
		return err
	}
	return s.encryptWith(ctx, key)
}

func (s *Site) encryptWith(ctx context.Context, key string) error {
	sealed, err := s.kms.Encrypt(ctx, &kms.EncryptInput{KeyId: &key, Plaintext: []byte(plaintext)})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotHealthy, err)
	}
	s.Before.KeyARN, s.Before.Ciphertext = key, sealed.CiphertextBlob
	return nil
}

// ensureKey returns the ARN of the drill's key, which it creates if necessary.
func (s *Site) ensureKey(ctx context.Context) (string, error) {
	found, err := s.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: aws.String(Alias)})
	_, missing := errors.AsType[*types.NotFoundException](err)
	switch {
	case err == nil && s.usable(found.KeyMetadata):
		return *found.KeyMetadata.Arn, nil
	case err != nil && !missing:
		return "", err
	}
	key, err := s.createKey(ctx)
	if err != nil {
		return "", err
	}
	return key, s.pointAlias(ctx, key)
}

// pointAlias makes a key the drill's key.
func (s *Site) pointAlias(ctx context.Context, key string) error {
	_, err := s.kms.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: aws.String(Alias), TargetKeyId: &key})
	if _, exists := errors.AsType[*types.AlreadyExistsException](err); exists {
		_, err = s.kms.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: aws.String(Alias), TargetKeyId: &key})
	}
	return err
}

// createKey creates a key in the key store and returns its ARN.
func (s *Site) createKey(ctx context.Context) (string, error) {
	made, err := s.kms.CreateKey(ctx, &kms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &s.Before.Store, Description: aws.String("for keyward drill"),
	})
	if err != nil {
		return "", err
	}
	return *made.KeyMetadata.Arn, nil
}

// usable reports whether a key is enabled and in the key store.
func (s *Site) usable(k *types.KeyMetadata) bool {
	return k.KeyState == types.KeyStateEnabled && aws.ToString(k.CustomKeyStoreId) == s.Before.Store
}

// allKeys returns the customer managed keys of the account and Region: those with one of the origins, or all. It fails if it cannot see
// every key, because a drill could harm the others unnoticed.
func (s *Site) allKeys(ctx context.Context, origins ...types.OriginType) (all []*types.KeyMetadata, err error) {
	found, hidden, err := gather.FindKeys(ctx, s.AWS, origins...)
	if hidden > 0 {
		return nil, fmt.Errorf("drills require kms:DescribeKey on every KMS key, "+
			"but the administrator is denied access to %d of them", hidden)
	}
	for n := range found {
		all = append(all, &found[n])
	}
	return all, err
}

// storeKeys returns the KMS keys in the key store.
func (s *Site) storeKeys(ctx context.Context) ([]*types.KeyMetadata, error) {
	all, err := s.allKeys(ctx, types.OriginTypeAwsCloudhsm)
	return slices.DeleteFunc(all, func(k *types.KeyMetadata) bool { return aws.ToString(k.CustomKeyStoreId) != s.Before.Store }), err
}

// ErrHasKeys is returned by Record if a situation needs a key store without keys.
var ErrHasKeys = errors.New("the key store has keys, and an HSM user who owns keys cannot be deleted")

func (s *Site) requireNoKeys(ctx context.Context) error {
	all, err := s.storeKeys(ctx)
	if err == nil && len(all) > 0 {
		err = ErrHasKeys
	}
	return err
}

// Secure records which keys in the key store can be used, and a backup that has their material. Cause does it too, but a caller who
// stores Before must do that between both.
func (s *Site) Secure(ctx context.Context) error {
	if s.Before.External || s.Before.KeyARN == "" || s.Before.Backup != "" {
		return nil
	}
	all, err := s.storeKeys(ctx)
	if err != nil {
		return err
	}
	var newest time.Time
	for _, k := range all {
		if k.KeyState != types.KeyStateEnabled {
			continue
		}
		s.Before.Keys = append(s.Before.Keys, *k.KeyId)
		if k.CreationDate.After(newest) {
			newest = *k.CreationDate
		}
	}
	return s.ensureBackup(ctx, newest)
}

// ensureBackup records a backup that was made later than the given time. Without such a backup, it adds an HSM to the cluster for a
// moment, because the cluster then makes one.
func (s *Site) ensureBackup(ctx context.Context, after time.Time) error {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	recorded := func() (bool, error) {
		b, err := s.clusters.newestBackup(ctx, *c.ClusterId)
		if !aws.ToTime(b.CreateTimestamp).After(after) {
			return false, err
		}
		s.Before.Backup = *b.BackupId
		return true, nil
	}
	if done, err := recorded(); done || err != nil {
		return err
	}
	added, err := s.clusters.createHSM(ctx, *c.ClusterId, aws.ToString(c.Hsms[0].AvailabilityZone))
	if err != nil {
		return err
	}
	if err := await(ctx, "a backup", stateTimeout, recorded); err != nil {
		return err
	}
	return s.clusters.deleteHSMs(ctx, *c.ClusterId, []hsmtypes.Hsm{added})
}
