package operator

import (
	"context"
	"time"

	"keyward/internal/api/operation"
)

// DescribeInstallationInput is empty.
type DescribeInstallationInput struct{}

// DescribeInstallationOutput has the last backup and the machines.
type DescribeInstallationOutput struct {
	// LastBackupTime is that of the last backup or restore. It is missing before the first one, and with BackedUpElsewhere.
	LastBackupTime    *time.Time
	BackedUpElsewhere *bool
	BackupOverdue     *bool // ListWarnings says so, too, unless the installation has secrets that people know
	HasNodes          *bool // of `keyward serve`
	Temporary         *bool // the server is `keyward dev`, which needs no backups
	Machines          []Machine
	Exposure          *BackupExposure // missing if it is not tracked
}

func (s *InstallationService) describeInstallation(ctx context.Context, c *operation.Call, _ *DescribeInstallationInput) (*DescribeInstallationOutput, error) {
	last, err := s.Backups.Last(ctx)
	if err != nil {
		return nil, err
	}
	warning, err := s.backupWarning(ctx)
	if err != nil {
		return nil, err
	}
	machines, err := s.hsms.listMachines(ctx, c, nil)
	if err != nil {
		return nil, err
	}
	out := &DescribeInstallationOutput{
		BackedUpElsewhere: &last.Elsewhere, BackupOverdue: new(warning != ""), HasNodes: new(s.hsms.hasNodes()), Machines: machines.Machines,
		Temporary: new(s.Temporary),
	}
	if !last.New {
		out.LastBackupTime = optionalTime(last.Time)
	}
	out.Exposure, err = s.describeExposure(ctx, last.Elsewhere)
	return out, err
}

// optionalTime returns nil for the zero time.
func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
