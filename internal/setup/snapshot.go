package setup

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"keyward/internal/base/durable"
	"keyward/internal/base/settings"
	"keyward/internal/systemd"
)

// Only root can access these directories. Each contains one file per unit.
const (
	// snapshotDir is outside /etc/keyward, which operators copy to other nodes.
	snapshotDir = "/var/lib/keyward-setup"
	// fingerprintDir is in memory, because a fingerprint covers KEYWARD_SEAL_PASSPHRASE.
	fingerprintDir = "/run/keyward-setup"
)

// snapshot contains the last settings with which a service became ready.
type snapshot struct {
	ConfigPath string            `json:"configPath"` // "" without --config
	Config     []byte            `json:"config"`
	Variables  map[string]string `json:"variables"` // the revertible ones in the options file
}

func snapshotPath(s *systemd.Service) string {
	return filepath.Join(snapshotDir, s.ShortName()+".json")
}

// RecordStartup remembers the settings of a service that has just become ready. The unit calls it,
// so that reboots, upgrades and manual restarts count too.
func RecordStartup(ctx context.Context, schema settings.Schema, unit string) error {
	service, err := systemd.Find(ctx, schema, unit)
	if err != nil {
		return err
	}

	edited := func(path string) bool { return ChangedSince(path, service.Started) }
	if !service.Running || slices.ContainsFunc(service.Files, edited) {
		return errors.New("the service has stopped, or its settings were edited during startup")
	}

	return errors.Join(saveSnapshot(service),
		writePrivate(filepath.Join(fingerprintDir, service.Name), []byte(service.Fingerprint())))
}

// ChangedSince uses the inode's time, which mv and cp -p cannot preserve. A time in the future only
// shows that the clock was set back.
func ChangedSince(path string, since time.Time) bool {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return false
	}

	changed := time.Unix(stat.Ctim.Unix())
	return changed.After(since) && changed.Before(time.Now())
}

// isInForce reports whether the service is running with its configured settings.
func isInForce(s *systemd.Service) bool {
	recorded, err := os.ReadFile(filepath.Join(fingerprintDir, s.Name))
	return err == nil && s.Active && string(recorded) == s.Fingerprint()
}

func saveSnapshot(s *systemd.Service) error {
	if !mayCopy(s, s.ConfigPath()) || !mayCopy(s, optionsFileOf(s)) {
		return removeSnapshot(s)
	}
	text, err := readOptional(optionsFileOf(s))
	if err != nil {
		return err
	}

	saved := snapshot{ConfigPath: s.ConfigPath(), Variables: make(map[string]string)}
	if s.Config != nil {
		saved.Config = s.Config.Text
	}
	for name, value := range systemd.ParseEnvironment(text) {
		if slices.Contains(revertibleVariables(s), name) {
			saved.Variables[name] = value
		}
	}

	content, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	if err := writePrivate(snapshotPath(s), content); err != nil {
		return errors.Join(err, removeSnapshot(s)) // an outdated one would undo settings that work
	}
	return nil
}

// mayCopy is false for a file that the service could replace with a link to one of root's. It is
// also false for a file in /run, where operators keep passwords that must not reach the disk.
func mayCopy(s *systemd.Service, path string) bool {
	if path == "" {
		return true
	}

	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		target = path
	}
	controlled := s.Account.UID != 0 && (s.Account.Controls(path) || s.Account.Controls(target))
	return !controlled && !strings.HasPrefix(target, "/run/")
}

func writePrivate(path string, content []byte) error {
	if err := durable.Mkdir(filepath.Dir(path)); err != nil {
		return err
	}
	return durable.Update(path, content)
}

func readSnapshot(s *systemd.Service) (saved snapshot, err error) {
	content, err := os.ReadFile(snapshotPath(s))
	if err == nil {
		err = json.Unmarshal(content, &saved)
	}
	return saved, err
}

func removeSnapshot(s *systemd.Service) error {
	if !exists(snapshotPath(s)) {
		return nil
	}
	return errors.Join(os.Remove(snapshotPath(s)), durable.SyncDir(snapshotDir))
}

// withConfig returns the service as it would be with the snapshot's configuration file.
func (saved snapshot) withConfig(s *systemd.Service, environment map[string]string) (*systemd.Service, error) {
	config, err := settings.ParseFile(saved.ConfigPath, saved.Config)
	if err != nil {
		return nil, err
	}
	return s.With(environment, config), nil
}

// AsLastStarted returns the service with the last configuration file that it started with. That
// locates a running service whose file has become unreadable.
func AsLastStarted(s *systemd.Service) (*systemd.Service, error) {
	saved, err := readSnapshot(s)
	if err != nil {
		return nil, err
	}
	return saved.withConfig(s, s.Environment)
}
