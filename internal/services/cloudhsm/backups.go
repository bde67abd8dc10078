package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// backups has the operations on backups.
type backups struct {
	store       Store
	authority   *Authority
	archivist   *archivist
	principalID func(ctx context.Context, arn string) (id string, ok bool, err error)
	waitFrom    func(context.Context) (time.Time, error) // Config.WaitFrom
}

// pendingDeletion is how long a deleted backup can be restored (CloudHSM API Reference, "DeleteBackup").
const pendingDeletion = 7 * 24 * time.Hour

// backupTransitions maps each state of a backup to the states that may follow it.
var backupTransitions = map[types.BackupState][]types.BackupState{
	types.BackupStateCreateInProgress: {types.BackupStateReady, types.BackupStateDeleted},
	types.BackupStateReady:            {types.BackupStatePendingDeletion},
	types.BackupStatePendingDeletion:  {types.BackupStateReady, types.BackupStateDeleted},
	types.BackupStateDeleted:          {},
}

// enter changes the backup's state. removal is when the new state ends by itself, or zero.
func (b *Backup) enter(to types.BackupState, removal time.Time) error {
	if !slices.Contains(backupTransitions[b.State], to) {
		return fmt.Errorf("cloudhsm: backup %s cannot go from %s to %s", b.ID, b.State, to)
	}
	b.State, b.Removal = to, removal
	return nil
}

// require returns an error if the backup is not in the state that the operation needs.
func (b *Backup) require(operation string, state types.BackupState) error {
	if b.State == state {
		return nil
	}
	return invalid("Backup %s is in state %s. %s requires state %s.", b.ID, b.State, operation, state)
}

func backupNotFound(id string) *fault.Error {
	return fault.New(codeNotFound, "Backup %s was not found.", id)
}

// findBackup returns a backup that is not DELETED. Only DescribeBackups shows DELETED ones.
func findBackup(read func(arn.Scope, string) (*Backup, error), scope arn.Scope, id string) (*Backup, error) {
	b, err := read(scope, id)
	if errors.Is(err, fault.ErrNotFound) || (err == nil && (b.State == types.BackupStateDeleted || b.Hidden())) {
		return nil, backupNotFound(id)
	}
	return b, err
}

// backup returns a backup that is not DELETED.
func (s *backups) backup(ctx context.Context, scope arn.Scope, id string) (*Backup, error) {
	return findBackup(func(scope arn.Scope, id string) (*Backup, error) { return s.store.Backup(ctx, scope, id) }, scope, id)
}

// sourceBackup returns the backup that CreateCluster names by id or ARN. It must be READY and undamaged.
func (s *backups) sourceBackup(ctx context.Context, call *operation.Call, name string) (*Backup, error) {
	b, err := s.findSource(ctx, call, name)
	if err != nil {
		return nil, err
	}
	if err := b.require("CreateCluster", types.BackupStateReady); err != nil {
		return nil, err
	}
	return b, s.checkBackup(ctx, b)
}

// checkBackup returns an error if the backup's contents are missing or damaged.
func (s *backups) checkBackup(ctx context.Context, b *Backup) error {
	err := readContents(ctx, s.store, b.ID, b.Content, io.Discard)
	if bad, ok := errors.AsType[*BadBackup](err); ok {
		return invalid("Backup %s cannot be restored: %s", b.ID, bad.Reason).Because(err)
	}
	return err
}

// backupFilters maps the filters of DescribeBackups to the values that they compare.
var backupFilters = map[string]func(*Backup) string{
	"backupIds":       func(b *Backup) string { return b.ID },
	"sourceBackupIds": func(b *Backup) string { return b.SourceBackup },
	"clusterIds":      func(b *Backup) string { return b.ClusterID },
	"states":          func(b *Backup) string { return string(b.State) },
	"neverExpires":    func(b *Backup) string { return strconv.FormatBool(b.NeverExpires) },
}

func (s *backups) describeBackups(ctx context.Context, call *operation.Call, in *api.DescribeBackupsInput) (*api.DescribeBackupsOutput, error) {
	for name := range in.Filters {
		if backupFilters[name] == nil {
			return nil, invalid("Filter %s is not supported. Use backupIds, sourceBackupIds, clusterIds, states or neverExpires.", name)
		}
	}
	list := s.ownBackups
	if aws.ToBool(in.Shared) {
		list = s.sharedBackups
	}
	all, err := list(ctx, call)
	if err := unlessAllFound(err, all, in.Filters["backupIds"], backupFilters["backupIds"]); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(b *Backup) bool { return !matches(b, backupFilters, in.Filters) })
	key, order := newestFirst, "newest first"
	if aws.ToBool(in.SortAscending) {
		key, order = oldestFirst, "oldest first"
	}
	slices.SortFunc(all, func(a, b *Backup) int { return strings.Compare(key(a), key(b)) })
	page, token, err := paginate(s.authority, pageRequest{
		operation: "DescribeBackups", scope: call.Scope, about: order, size: 50,
		max: in.MaxResults, token: aws.ToString(in.NextToken),
	}, all, key)
	if err != nil {
		return nil, err
	}
	return &api.DescribeBackupsOutput{Backups: operation.Each(page, (*Backup).wire), NextToken: token}, nil
}

func (s *backups) ownBackups(ctx context.Context, call *operation.Call) ([]*Backup, error) {
	all, err := s.store.Backups(ctx, call.Scope)
	return slices.DeleteFunc(all, (*Backup).Hidden), err
}

// oldestFirst and newestFirst return sort keys.
func oldestFirst(b *Backup) string { return fmt.Sprintf("%016x %s", b.Created.UnixMilli(), b.ID) }
func newestFirst(b *Backup) string {
	return fmt.Sprintf("%016x %s", ^uint64(b.Created.UnixMilli()), b.ID)
}

// editBackup applies fn to a backup in the transaction of the call's event.
func (s *backups) editBackup(ctx context.Context, call *operation.Call, id string, fn func(*Backup) error) error {
	return s.store.Change(ctx, call.Event, func(tx Tx) error {
		b, err := findBackup(tx.Backup, call.Scope, id)
		if err != nil {
			return err
		}
		call.AddResource(backupResource, b.ARN())
		if err := fn(b); err != nil {
			return err
		}
		return b.saveUsed(tx)
	})
}

// saveUsed stores a backup that a caller of the API has changed or depends on. From then on it ends only as AWS's backups do.
func (b *Backup) saveUsed(tx Tx) error {
	b.Interim = false
	return tx.UpdateBackup(b)
}

// changeBackup is editBackup for operations that return the backup.
func (s *backups) changeBackup(ctx context.Context, call *operation.Call, id string, fn func(*Backup) error) (*types.Backup, error) {
	var changed types.Backup
	err := s.editBackup(ctx, call, id, func(b *Backup) error {
		if err := fn(b); err != nil {
			return err
		}
		call.Event.Response.Add("backup", backupEvent(b))
		changed = b.wire()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &changed, nil
}

func (s *backups) deleteBackup(ctx context.Context, call *operation.Call, in *api.DeleteBackupInput) (*api.DeleteBackupOutput, error) {
	from := call.Time
	if s.waitFrom != nil {
		var err error
		if from, err = s.waitFrom(ctx); err != nil {
			return nil, fmt.Errorf("cloudhsm: reading the time: %w", err)
		}
	}
	b, err := s.changeBackup(ctx, call, aws.ToString(in.BackupId), func(b *Backup) error {
		if err := b.require("DeleteBackup", types.BackupStateReady); err != nil {
			return err
		}
		return b.enter(types.BackupStatePendingDeletion, from.Truncate(time.Millisecond).UTC().Add(pendingDeletion))
	})
	return &api.DeleteBackupOutput{Backup: b}, err
}

// restoreBackup cancels the deletion of a backup. It does not load the backup into a cluster.
func (s *backups) restoreBackup(ctx context.Context, call *operation.Call, in *api.RestoreBackupInput) (*api.RestoreBackupOutput, error) {
	b, err := s.changeBackup(ctx, call, aws.ToString(in.BackupId), func(b *Backup) error {
		if err := b.require("RestoreBackup", types.BackupStatePendingDeletion); err != nil {
			return err
		}
		return b.enter(types.BackupStateReady, time.Time{})
	})
	return &api.RestoreBackupOutput{Backup: b}, err
}

func (s *backups) modifyBackupAttributes(ctx context.Context, call *operation.Call, in *api.ModifyBackupAttributesInput) (*api.ModifyBackupAttributesOutput, error) {
	b, err := s.changeBackup(ctx, call, aws.ToString(in.BackupId), func(b *Backup) error {
		if err := b.require("ModifyBackupAttributes", types.BackupStateReady); err != nil {
			return err
		}
		b.NeverExpires = aws.ToBool(in.NeverExpires)
		return nil
	})
	return &api.ModifyBackupAttributesOutput{Backup: b}, err
}

// copyBackupToRegion records the copy, and the archivist makes it. The response does not contain the copy's id;
// customers find the copy by its source (CloudHSM User Guide, "Copying AWS CloudHSM cluster backups across AWS
// Regions").
func (s *backups) copyBackupToRegion(ctx context.Context, call *operation.Call, in *api.CopyBackupToRegionInput) (*api.CopyBackupToRegionOutput, error) {
	to := arn.Scope{Account: call.Scope.Account, Region: aws.ToString(in.DestinationRegion)}
	if to.Region == call.Scope.Region {
		return nil, invalid("Backup %s is already in Region %s.", aws.ToString(in.BackupId), to.Region)
	}
	if strings.HasPrefix(to.Region, "us-gov-") != strings.HasPrefix(call.Scope.Region, "us-gov-") {
		return nil, invalid("A backup cannot be copied from Region %s to Region %s: they are in different partitions.", call.Scope.Region, to.Region)
	}
	var c *Backup
	err := s.store.Change(ctx, call.Event, func(tx Tx) error {
		b, err := findBackup(tx.Backup, call.Scope, aws.ToString(in.BackupId))
		if err != nil {
			return err
		}
		call.AddResource(backupResource, b.ARN())
		if err := b.require("CopyBackupToRegion", types.BackupStateReady); err != nil {
			return err
		}
		if err := b.saveUsed(tx); err != nil {
			return err
		}
		if c, err = b.copyTo(to, in.TagList, call.Time); err != nil {
			return err
		}
		call.Event.Response.Add("destinationBackup", destinationEvent(c))
		return tx.InsertBackup(c)
	})
	if err != nil {
		return nil, err
	}
	s.archivist.wake()
	return &api.CopyBackupToRegionOutput{DestinationBackup: &types.DestinationBackup{
		CreateTimestamp: &c.Created, SourceBackup: &c.SourceBackup, SourceCluster: operation.Optional(c.SourceCluster), SourceRegion: &c.SourceRegion,
	}}, nil
}

// copyTo returns the record of a new copy. Given tags replace the source's.
func (b *Backup) copyTo(to arn.Scope, tags []types.Tag, now time.Time) (*Backup, error) {
	c := *b
	c.Scope, c.ID, c.Version, c.Serial, c.Kind = to, newID("backup-"), 0, 0, Ordinary
	c.State, c.ClusterID, c.NeverExpires = types.BackupStateCreateInProgress, "", false
	c.Policy, c.Bound, c.Reused = "", nil, time.Time{}
	c.Copied = now.Truncate(time.Millisecond).UTC()
	c.SourceRegion, c.SourceBackup, c.SourceCluster = b.Scope.Region, b.ID, cmp.Or(b.ClusterID, b.SourceCluster)
	if tags == nil {
		return &c, nil
	}
	var err error
	c.Tags, err = mergeTags(nil, tags)
	return &c, err
}
