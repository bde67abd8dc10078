package servers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/setup"
	"keyward/internal/storage/postgres"
)

// traces are a node's files and directories that belong to an installation.
//
// Nodes create them only after the database has a root key. So if they exist, and the database is
// found empty afterwards, it was lost. A concurrent first startup cannot cause that sequence.
type traces struct {
	paths      []string
	unreadable error // such a directory may belong to an installation, too
}

func (t traces) mayExist() bool { return len(t.paths) > 0 || t.unreadable != nil }

func (c *ServeCommand) findTraces() (found traces) {
	look := func(dir, evidence, path string) {
		if dir == "" {
			return
		}

		_, err := os.Stat(filepath.Join(dir, evidence))
		if err == nil {
			found.paths = append(found.paths, path)
		} else if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			found.unreadable = err
		}
	}

	look(c.HSMs, installation.NodeHostFile, c.HSMs)
	look(c.Trail, cloudtrail.LogsDir, c.Trail)
	look(c.OutageDir, postgres.OutageOwnerFile, c.OutageDir)
	// This directory often contains the others.
	look(c.EndpointDir, installation.NodeEnvFile, filepath.Join(c.EndpointDir, installation.NodeEnvFile))

	if marker := setup.MarkerOf(c.EndpointDir); marker != "" { // it survives the loss of the data disk
		found.paths = append(found.paths, marker)
	}
	return found
}

// explain returns the error for an empty database.
func (t traces) explain(url string) error {
	if len(t.paths) == 0 {
		return cli.Hinted(
			fmt.Errorf("checking whether the empty database was lost: %w", t.unreadable),
			"give keyward access to that directory, and start the node again",
		)
	}

	return cli.Hinted(
		fmt.Errorf("%w: %s is empty, but this host has the files of an installation",
			installation.ErrDatabaseLost, postgres.Redact(url)),
		"correct the database URL, or restore a backup: "+
			"keyward admin restore BACKUP --database URL --seal-key FILE; "+
			"to give up all keys and start over instead, move these away: "+terminal.Command(t.paths...),
	)
}
