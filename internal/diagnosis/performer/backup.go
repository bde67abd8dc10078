package performer

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// AwaitBackup waits until a cluster has a READY backup, and returns the ID of the newest one.
// If after is the ID of a backup, which may belong to another cluster, only newer backups count.
func (p Performer) AwaitBackup(ctx context.Context, cluster, after string) (string, error) {
	return p.await(ctx, "a backup of "+cluster, func(ctx context.Context) (observation, error) {
		const pending = "no new backup is READY"

		var threshold time.Time
		if after != "" {
			old, err := p.newestBackup(ctx, map[string][]string{"backupIds": {after}})
			if old == nil {
				return stalled(pending, fmt.Errorf("%s: %w", after, errNotFound)), err
			}
			threshold = aws.ToTime(old.CreateTimestamp)
		}

		newest, err := p.newestBackup(ctx, map[string][]string{"clusterIds": {cluster}, "states": {"READY"}})
		if err != nil {
			return observation{}, err
		}
		if newest != nil && aws.ToTime(newest.CreateTimestamp).After(threshold) {
			return observation{state: aws.ToString(newest.BackupId), reached: true}, nil
		}

		if clusters, err := p.clusters(ctx, cluster); len(clusters) == 0 {
			return stalled(pending, errNotFound), err
		}
		return observation{state: pending}, nil
	})
}

// newestBackup returns the newest backup that matches the filters, or nil.
func (p Performer) newestBackup(ctx context.Context, filters map[string][]string) (*types.Backup, error) {
	in := &cloudhsmv2.DescribeBackupsInput{Filters: filters, SortAscending: aws.Bool(false)}
	for pages := cloudhsmv2.NewDescribeBackupsPaginator(cloudhsmv2.NewFromConfig(p.AWS), in); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		if len(page.Backups) > 0 {
			return &page.Backups[0], nil
		}
	}
	return nil, nil
}
