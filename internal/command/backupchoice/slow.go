package backupchoice

import (
	"context"
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/prompt"
	"keyward/internal/diagnosis"
)

// Pace says how a command restores.
type Pace struct {
	WithCheck bool // it verifies the backup first
	MayAsk    bool
}

// OfferWithoutEvents announces a slow restore. On a terminal, the operator can choose
// from.WithoutEvents instead.
func OfferWithoutEvents(ctx context.Context, env cli.Env, from *backup.Restoration, pace Pace) error {
	if from.WithoutEvents {
		return nil
	}
	file, size := from.EventsFile(ctx)
	took := diagnosis.RestoreTime(size, diagnosis.RestoreKind{WithCheck: pace.WithCheck, OnPostgres: from.Database != ""})
	if took <= diagnosis.SlowRestore {
		return nil
	}

	_, _ = fmt.Fprintf(env.Stderr, "This restore takes %s, because the backup has %s, mostly of audit events. "+
		"No key works until it has finished.\n"+
		"With --without-events, it skips them and the HSM audit logs. To read them later, "+
		"keep the file and restore it elsewhere:\n  %s\n",
		diagnosis.About(took), diagnosis.Size(size),
		terminal.Command("keyward", "admin", "restore", file, "--data")+" DIR # writes the log files to DIR/trail")

	operator := prompt.New(env.Stdin, env.Stderr)
	if operator == nil || !pace.MayAsk {
		return nil
	}

	var err error
	from.WithoutEvents, err = operator.Confirm(ctx, "Restore without the audit events?")
	return err
}
