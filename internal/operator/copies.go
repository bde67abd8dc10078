package operator

import (
	"cmp"
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/services/cloudhsm"
)

// ListCopiesInput may name a backup.
type ListCopiesInput struct {
	// BackupId selects one copy, whose Lacking is then set.
	BackupId *string
}

// ListCopiesOutput has the copies of all clusters. Those of a cluster are sorted newest first.
type ListCopiesOutput struct {
	Copies      []ClusterCopy
	Directories []StrayDirectory
}

// StrayDirectory is the directory of a former HSM that stays on its machine, because it cannot become a backup.
type StrayDirectory struct {
	Machine   *string // missing for `keyward up`
	Path      *string
	ClusterId *string // missing if it cannot be read
	Keys      *int32
	Problem   *string
}

// ClusterCopy is a backup of a cluster, which the CloudHSM API may omit.
type ClusterCopy struct {
	ClusterId *string
	BackupId  *string
	Kind      *string // backup, checkpoint, directory or fork
	State     *string
	Created   *time.Time
	Latest    *bool // a new first HSM would be restored from it

	// The members below are missing until the backup's manifest is computed.
	Keys *int32
	// LackingKeys counts the KMS keys of the cluster's key store whose material the copy lacks.
	LackingKeys *int32
	Lacking     []LackingKey
}

// LackingKey is a KMS key whose material a copy lacks.
type LackingKey struct {
	KeyId *string
	Alias *string // if it has one
}

func (s *HSMService) listCopies(ctx context.Context, _ *operation.Call, in *ListCopiesInput) (*ListCopiesOutput, error) {
	all, err := s.Clusters.AllCopies(ctx)
	if err != nil {
		return nil, err
	}
	strays, err := s.HSMs.Strays(ctx)
	if err != nil {
		return nil, err
	}
	out := &ListCopiesOutput{Copies: []ClusterCopy{}, Directories: []StrayDirectory{}}
	for _, d := range strays {
		out.Directories = append(out.Directories, StrayDirectory{
			Machine: operation.Optional(d.Machine), Path: &d.Path, ClusterId: operation.Optional(d.ClusterID), Keys: aws.Int32(int32(d.Keys)), Problem: &d.Problem,
		})
	}
	for _, c := range all {
		for _, one := range c.Copies {
			if in.BackupId == nil || *in.BackupId == one.Backup.ID {
				out.Copies = append(out.Copies, renderCopy(c, one, in.BackupId != nil))
			}
		}
	}
	return out, nil
}

func renderCopy(c cloudhsm.ClusterCopies, one cloudhsm.Copy, withKeys bool) ClusterCopy {
	b := one.Backup
	out := ClusterCopy{
		ClusterId: &c.Cluster.ID, BackupId: &b.ID, Kind: aws.String(cmp.Or(string(b.Kind), "backup")), State: aws.String(string(b.State)),
		Created: &b.Created, Latest: aws.Bool(b == c.Latest),
	}
	if one.Known {
		out.Keys, out.LackingKeys = aws.Int32(int32(one.Keys)), aws.Int32(int32(len(one.Lacks)))
	}
	if withKeys {
		for _, k := range one.Lacks {
			out.Lacking = append(out.Lacking, LackingKey{KeyId: &k.ID, Alias: operation.Optional(k.Alias)})
		}
	}
	return out
}

// FindLastCopiesInput names backups in the caller's account and Region.
type FindLastCopiesInput struct {
	BackupIds []string
}

// FindLastCopiesOutput has the account's KMS keys that would lose their key material with those backups.
type FindLastCopiesOutput struct {
	Keys []EndangeredKey
}

// EndangeredKey is a KMS key whose key material exists only in certain backups.
type EndangeredKey struct {
	KeyId, Region string
	Alias         string // only in the caller's Region, where its permissions were checked
}

func (s *HSMService) findLastCopies(
	ctx context.Context, c *operation.Call, in *FindLastCopiesInput,
) (*FindLastCopiesOutput, error) {
	keys, err := s.Clusters.LastCopies(ctx, c.Scope, in.BackupIds)

	out := &FindLastCopiesOutput{Keys: []EndangeredKey{}}
	for _, k := range keys {
		key := EndangeredKey{KeyId: k.ID, Region: k.Scope.Region}
		if k.Scope == c.Scope {
			key.Alias = k.Alias
		}
		out.Keys = append(out.Keys, key)
	}
	return out, err
}
