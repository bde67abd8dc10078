package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/settings"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/systemd"
)

// ignoresFile reports whether the configuration file specifies a value that is not in effect.
func ignoresFile(s settings.Setting) bool {
	inFile := s.From(settings.FromFile)
	return inFile.Source != "" && !slices.Equal(inFile.Values, s.Values)
}

// checkSettings validates the planned settings before anything is restarted.
func (h *host) checkSettings(ctx context.Context) (err error) {
	planned := h.planned()
	for _, s := range planned.Settings.Sorted() {
		if ignoresFile(s) {
			h.warn("The setting %s in %s is ignored, because %s overrides it.",
				s.Name, planned.Config.Path, cmp.Or(s.Location, "the service's command line"))
		}
	}
	if planned.Seal() != h.seal.target {
		planned.Environment[sealOptionsVariable] = systemd.JoinWords(sealFlags(h.seal.target))
		planned = planned.With(planned.Environment, planned.Config)
	}

	dir, err := os.MkdirTemp("/run", "keyward-setup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	draft, err := h.writeDraft(dir)
	if err != nil {
		return err
	}
	flags := []string{"--config", draft}
	if !h.Node { // the planned seal may not unlock the real data directory yet
		flags = append(flags, "--data", filepath.Join(dir, "data"))
	}

	if err := planned.CheckSettings(ctx, flags...); err != nil {
		err = fmt.Errorf("the planned settings are invalid: %s", strings.ReplaceAll(err.Error(), dir+"/", ""))
		return &Error{
			settingsError{err},
			"correct or override the setting with --config FILE; files that settings refer to " +
				"are not in backups, and must be readable by user " + h.service.Account.Name,
		}
	}
	return nil
}

// writeDraft returns a file with the planned settings. If possible, that is the operator's own
// file, so that errors refer to its lines.
func (h *host) writeDraft(dir string) (string, error) {
	if err := os.Chmod(dir, 0o711); err != nil {
		return "", err
	}
	config := h.settings.config
	if len(config.Changed) == 0 && exists(config.Path) {
		return config.Path, nil
	}

	content, err := config.Marshal()
	if err != nil {
		return "", err
	}
	draft := filepath.Join(dir, "planned.yaml")
	return draft, h.service.Account.CreateFile(draft, 0o400, bytes.NewReader(content))
}

// checkDatabaseChange tests a single host's database before a startup, because that setting cannot
// be reverted.
func (h *host) checkDatabaseChange(ctx context.Context) error {
	if h.database() == "" || isInForce(h.planned()) {
		return nil
	}
	if h.existing && exists(h.data.Path(installation.SQLiteFile)) {
		return &Error{
			installation.ErrHasSQLite,
			"remove the setting database; to move to PostgreSQL, see " + nodeGuide,
		}
	}

	return h.service.Run(func() error {
		server, err := postgres.Inspect(ctx, h.database())
		if err != nil {
			return &Error{err, "correct the setting database before the service starts"}
		}
		h.warnings = append(h.warnings, server.Warnings...)
		return nil
	})
}
