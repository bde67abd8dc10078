package backups

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// MuteBackupWarnings is `keyward admin mute-backup-warnings`.
type MuteBackupWarnings struct {
	target.InstallationFlags
	Continuous bool `help:"Only stop expecting continuous backups, until that job starts again."`
}

// Needs implements target.Command.
func (*MuteBackupWarnings) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*MuteBackupWarnings) Help() string {
	return "Use this command if you back up the installation with other tools, or do not need backups. " +
		"The next \"admin backup\" turns the warnings on again."
}

// Run ends the warnings until the next `keyward admin backup`.
func (c *MuteBackupWarnings) Run(ctx context.Context, env target.Env) error {
	if c.Continuous {
		return c.CallOnce(ctx, env, "turning off continuous backup warnings", "ReportContinuousBackups",
			&operator.ReportContinuousBackupsInput{Expected: aws.Bool(false)}, nil)
	}

	return c.CallOnce(ctx, env, "turning off backup warnings", "EndBackup", &operator.EndBackupInput{Elsewhere: aws.Bool(true)}, nil)
}
