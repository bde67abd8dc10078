package backups

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/pkcs11/device"
)

// historyDirectories returns where to look for the backups of an installation that the same
// request has restored before. destination may be empty.
//
// The destination may have been replaced together with the cluster, so the source counts too if
// the request selects an earlier state. A rehearsal of the newest backup can reuse any ID.
func historyDirectories(destination, source string, isNewest bool) (dirs []string) {
	if destination != "" {
		dirs = append(dirs, destination)
	}
	if !isNewest && source != destination {
		dirs = append(dirs, source)
	}
	return dirs
}

// isInHistory reports whether a backup shows that the request was carried out. Only the backups
// survive the loss of both the namespace and the database.
func (c *chartRestore) isInHistory(ctx context.Context, env target.Env) (bool, error) {
	source := c.File
	isNewest := c.AsOfTime().IsZero()
	if !backup.IsDirectory(c.File) {
		source = backup.DestinationOf(c.File)
		isNewest = false
	}

	for _, dir := range historyDirectories(c.History, source, isNewest) {
		if found, err := c.searchDirectory(ctx, env, dir); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

func (c *chartRestore) searchDirectory(
	ctx context.Context, env target.Env, dir string,
) (found bool, err error) {
	search := backup.Restoration{
		File:           dir,
		Storage:        c.Storage(),
		PassphraseFile: c.PassphraseFile,
		SealConfig:     c.SealConfig(),
		Request:        c.Request,
		Progress:       cli.CommandProgress(env.Stderr).Begin,
	}

	err = retryDuringOutage(ctx, env, func() (err error) {
		found, err = backup.FindRequest(ctx, search)
		return err
	})

	switch {
	case err == nil, errors.Is(err, backup.ErrNoBackups):
		return found, nil
	case ctx.Err() != nil:
		return false, err
	case device.CauseOf(err) == device.LoginRefused: // the restore would try the PIN again
		return false, err
	default: // the destination may be lost too, and the backup may be elsewhere
		err = fmt.Errorf("could not check whether this restore.id was already used: %w", err)
		env.ReportWarnings([]error{err})
		return false, nil
	}
}
