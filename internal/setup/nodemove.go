package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/durable"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/systemd"
)

const (
	// movedFile, in the data directory, contains the time of the closing whose data is in PostgreSQL.
	// If the installation is reopened, the time no longer matches, and that copy counts as outdated.
	movedFile = "moved-to-nodes"
	hsmsDir   = "hsms"

	reopenHint    = "keyward admin reopen && systemctl start keyward"
	reopenTimeout = time.Minute
)

// singleHostFiles are set aside after the move. The audit log files, the clusters' passwords and
// the operator's own files stay. The order makes an interruption safe: the database goes early, so
// that nothing starts with the remainder, but after the env file, without which hasInstallation
// does not mistake the remainder for an installation that has lost its database.
var singleHostFiles = []string{
	installation.EnvFile,
	installation.URLFile, installation.SQLiteFile, installation.SQLiteFile + "-wal", installation.SQLiteFile + "-shm",
	installation.RootKeyFile, installation.ServedFile, installation.EventsDir,
	installation.BackupDir, hsmsDir, originFile, choiceFile,
}

// closedSince returns "" if the service's installation is open.
func closedSince(ctx context.Context, service *systemd.Service) (since string, err error) {
	err = service.Run(func() error {
		i, err := installation.Open(ctx, service.Installation(), installation.Options{Mode: installation.Read})
		if err != nil {
			return err
		}
		since, err = i.ClosedSince(ctx)
		return errors.Join(err, i.Close())
	})
	return since, err
}

// planMove distinguishes a new move from an interrupted one.
func (n *nodeSetup) planMove(ctx context.Context, emptyDatabase bool) error {
	closed, err := closedSince(ctx, n.single)
	if err != nil {
		return err
	}
	moved, err := readOptional(n.data.Path(movedFile))
	if err != nil {
		return err
	}
	sameDatabase := n.nodes().Database == n.service.Environment[databaseVariable]

	switch {
	case closed != "" && closed == moved && sameDatabase && !emptyDatabase:
		return nil
	case closed != "":
		return &Error{
			fmt.Errorf("the installation was closed at %s, but not moved to this database", closed),
			"unless it now runs elsewhere, serve requests again with " + reopenHint + ", and repeat the command",
		}
	case !emptyDatabase:
		return &Error{
			errors.New("the database is not empty, and may lack this host's newest keys"),
			"specify a new, empty database with --config FILE",
		}
	case !n.single.Active:
		return &Error{errors.New("the move requires a running installation"), "systemctl start keyward"}
	}

	n.moving = true
	return nil
}

// rehearse performs the whole copy while requests are still served, and rolls it back.
func (n *nodeSetup) rehearse(ctx context.Context) error {
	if !n.moving {
		return nil
	}

	if err := n.planned().Run(func() error { return postgres.ProbeCommit(ctx, n.nodes().Database) }); err != nil {
		return &Error{
			fmt.Errorf("writing to the nodes' database: %w", err),
			"make the URL's user the owner of the database, and check that the synchronous standby is running",
		}
	}

	began := time.Now()
	file, err := n.writeBackup(ctx, backup.Request{AllEvents: true})
	if err == nil {
		err = n.copyToDatabase(ctx, backup.Restoration{File: file, DryRun: true})
	}
	if err != nil {
		return fmt.Errorf("rehearsing the move: %w", err)
	}
	n.printf("Rehearsed the copy to PostgreSQL in %.1f seconds, with the verified backup %s.\n",
		time.Since(began).Seconds(), file)

	return n.warnAboutZones(ctx)
}

// writeBackup backs up the single host, and fails unless the file contains everything.
func (n *nodeSetup) writeBackup(ctx context.Context, request backup.Request) (string, error) {
	request.To = n.backupDirectory()
	written, err := n.backUpService(ctx, n.single, request)
	if err != nil {
		return "", err
	}

	for _, warning := range written.Warnings {
		n.printf("warning: %v\n", warning)
	}
	if !written.Complete() || written.Unpacked {
		return "", &Error{
			fmt.Errorf("the backup %s is incomplete, so a move could lose keys or events", written.Path),
			"keyward admin backup prints the cause",
		}
	}
	return written.Path, nil
}

func (n *nodeSetup) copyToDatabase(ctx context.Context, from backup.Restoration) error {
	from.Database = n.nodes().Database
	from.SealConfig = n.single.Seal()
	from.Progress = n.Progress
	from.Storage = n.storage()
	from.Move = true
	from.Verified = true

	return n.planned().Run(func() error {
		_, err := backup.Restore(ctx, from)
		return err
	})
}

// move closes the installation and copies it. No node has served the copy yet, so reopening after
// a failure loses nothing.
func (n *nodeSetup) move(ctx context.Context) (string, error) {
	ignoreHangup()
	if !n.moving {
		return "", nil
	}

	file, failed := n.closeAndCopy(ctx)
	if failed == nil {
		return "copied the final backup " + file + " to PostgreSQL", nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reopenTimeout)
	defer cancel()

	err := n.single.Run(func() error {
		_, err := installation.Reopen(ctx, n.single.Installation())
		return err
	})
	if err != nil {
		return "", &Error{fmt.Errorf("%w\nReopening the single host failed too: %w", failed, err), reopenHint}
	}
	return "", fmt.Errorf("%w\nThe single host's installation is open again", failed)
}

func (n *nodeSetup) closeAndCopy(ctx context.Context) (string, error) {
	file, err := n.writeBackup(ctx, backup.Request{Close: true})
	if err != nil {
		return "", err
	}

	closed, err := closedSince(ctx, n.single)
	if err != nil {
		return "", err
	}
	if err := n.copyToDatabase(ctx, backup.Restoration{File: file}); err != nil {
		return "", err
	}

	still, err := closedSince(ctx, n.single)
	if err != nil {
		return "", err
	}
	if closed == "" || still != closed {
		return "", errors.New("the installation was reopened during the move")
	}
	return file, n.single.Run(func() error { return durable.WriteFile(n.data.Path(movedFile), []byte(closed)) })
}

// retireSingleHost frees the port, and keeps local commands from opening the outdated data.
func (n *nodeSetup) retireSingleHost(ctx context.Context) (string, error) {
	if n.single.Events.Enabled && !n.service.Events.Masked {
		if _, err := systemd.Systemctl(ctx, "enable", n.service.Events.Name); err != nil {
			return "", err
		}
	}
	if err := n.disableSingleHost(ctx); err != nil {
		return "", err
	}

	names := slices.DeleteFunc(slices.Clone(singleHostFiles), func(name string) bool {
		return !exists(n.data.Path(name))
	})
	change := "disabled keyward"
	if len(names) > 0 || exists(n.data.Path(partialDir)) {
		kept, err := moveInside(string(n.data), names)
		if err != nil {
			return "", err
		}
		change += ", and moved its data to " + kept
	}
	return change, n.openCopy(ctx)
}

// openCopy completes the move. Until then, the single host can resume service and outdate the copy.
func (n *nodeSetup) openCopy(ctx context.Context) error {
	return n.planned().Run(func() error {
		if _, err := installation.Reopen(ctx, n.nodes()); err != nil {
			return err
		}
		return errors.Join(os.Remove(n.data.Path(movedFile)), durable.SyncDir(string(n.data)))
	})
}

// checkMoveCompleted rejects a closed database, unless this host has yet to open it.
func (n *nodeSetup) checkMoveCompleted(ctx context.Context) error {
	closed, err := closedSince(ctx, n.planned())
	if err != nil || closed == "" {
		return err
	}
	if moved, err := readOptional(n.data.Path(movedFile)); err != nil || moved == closed {
		return err
	}

	return &Error{
		fmt.Errorf("the database was closed at %s for a move, and may lack the newest keys", closed),
		"complete keyward setup --node on the host that has the keys, " +
			"and copy its " + configDir + " again; see " + nodeGuide,
	}
}
