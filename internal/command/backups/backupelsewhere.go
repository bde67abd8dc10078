package backups

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// BackupElsewhere is `keyward admin mute-backup-warnings`.
type BackupElsewhere struct {
	target.InstallationFlags
	Continuous bool `help:"Only stop expecting continuous backups, until that job starts again."`
}

// Needs implements target.Command.
func (*BackupElsewhere) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*BackupElsewhere) Help() string {
	return "Use this command if you back up the installation with other tools, or do not need backups. " +
		"The next \"admin backup\" turns the warnings on again."
}

// Run ends the warnings until the next `keyward admin backup`.
func (c *BackupElsewhere) Run(ctx context.Context, env target.Env) error {
	if c.Continuous {
		return c.CallOnce(ctx, env, "turning off continuous backup warnings", "ReportContinuousBackups",
			&operator.ReportContinuousBackupsInput{Expected: aws.Bool(false)}, nil)
	}

	return c.CallOnce(ctx, env, "turning off backup warnings", "EndBackup", &operator.EndBackupInput{Elsewhere: aws.Bool(true)}, nil)
}
