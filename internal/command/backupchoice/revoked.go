package backupchoice

import (
	"context"
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/command/cli"
	"keyward/internal/command/prompt"
)

// RevokedAccessFlag is the decision to undo revocations. --yes does not imply it, because scripts
// pass that flag without knowing what a restore will find.
type RevokedAccessFlag struct {
	AllowRevokedAccess bool `help:"Restore even if that brings back credentials or permissions that were revoked after the backup."`
}

// Approve returns nil if the flag is set, or the operator agrees on a terminal. Otherwise it has listed
// the revocations, and returns backup.ErrRevokedAccess with the hint.
func (f RevokedAccessFlag) Approve(
	ctx context.Context, env cli.Env, undone backup.Undone, mayAsk bool, hint string,
) error {
	if f.AllowRevokedAccess {
		return nil
	}
	ReportUncompared(env, undone)
	_, _ = fmt.Fprint(env.Stderr, undone.DescribeRevocations())

	if operator := prompt.New(env.Stdin, env.Stderr); operator != nil && mayAsk {
		agreed, err := operator.Confirm(ctx, "Restore anyway, and bring this access back?")
		if agreed || err != nil {
			return err
		}
	}
	return cli.Hinted(backup.ErrRevokedAccess, "to restore anyway, "+hint+
		", and block client access until you have repeated the listed changes")
}

// ReportUncompared warns if data that may be newer than the backup could not be read.
func ReportUncompared(env cli.Env, undone backup.Undone) {
	if warning := undone.DescribeUncompared(); warning != "" {
		_, _ = fmt.Fprintln(env.Stderr, "warning:", warning)
	}
}
