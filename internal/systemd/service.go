// Package systemd finds the keyward service that the Debian package installed on this host, and
// reads the configuration that its next startup will use.
package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"keyward/internal/base/runas"
	"keyward/internal/base/settings"
	"keyward/internal/installation"
)

// The units of the two kinds of server.
const (
	SingleHost = "keyward.service"
	Node       = "keyward-node.service"
)

// Errors of Find.
var (
	ErrNotFound  = errors.New("no keyward service is installed and enabled on this host")
	ErrAmbiguous = errors.New("both " + SingleHost + " and " + Node + " are enabled or running")
)

// ConfigError is returned by Find if the file of --config cannot be read.
type ConfigError struct {
	Service *Service // without the file's settings
}

func (e *ConfigError) Error() string {
	return fmt.Sprintf("reading the configuration of %s: %v", e.Service.Name, e.Service.Err)
}

// Service is a server's unit together with its companion units.
type Service struct {
	*Unit
	Backup, Timer, Continuous, Events *Unit
	Account                           runas.Account
}

// Installed reports whether systemd manages this host and the package is installed.
func Installed() bool {
	_, notBooted := os.Stat("/run/systemd/system") // as in sd_booted(3)
	_, missing := os.Stat("/usr/lib/systemd/system/" + SingleHost)
	return notBooted == nil && missing == nil
}

// Find returns the service with the given unit name. Without a name, it returns the only one that
// is enabled or running.
func Find(ctx context.Context, schema settings.Schema, name string) (*Service, error) {
	if !Installed() {
		return nil, ErrNotFound
	}

	unit, err := findUnit(ctx, schema, name)
	if err != nil {
		return nil, err
	}
	if len(unit.Args) == 0 {
		return nil, fmt.Errorf("%s is masked or cannot be loaded", unit.Name)
	}
	if unit.Err != nil && !unit.badConfig {
		return nil, fmt.Errorf("reading the configuration of %s: %w", unit.Name, unit.Err)
	}

	s := &Service{Unit: unit}
	if s.Account, err = runas.Lookup(cmp.Or(unit.user, "root"), unit.groups...); err != nil {
		return nil, fmt.Errorf("looking up the user of %s: %w", unit.Name, err)
	}
	if s.Backup, err = LoadUnit(ctx, schema, s.ShortName()+"-backup.service"); err != nil {
		return nil, err
	}
	if s.Timer, err = LoadUnit(ctx, schema, s.ShortName()+"-backup.timer"); err != nil {
		return nil, err
	}
	if s.Continuous, err = LoadUnit(ctx, schema, s.ShortName()+"-continuous-backup.service"); err != nil {
		return nil, err
	}
	if s.Events, err = LoadUnit(ctx, schema, s.ShortName()+"-events.service"); err != nil {
		return nil, err
	}

	if unit.badConfig {
		return nil, &ConfigError{s}
	}
	return s, nil
}

func findUnit(ctx context.Context, schema settings.Schema, name string) (*Unit, error) {
	if name != "" {
		return LoadUnit(ctx, schema, name)
	}

	var inUse []*Unit
	for _, candidate := range []string{SingleHost, Node} {
		unit, err := LoadUnit(ctx, schema, candidate)
		if err != nil {
			return nil, err
		}
		if unit.Enabled || unit.Active {
			inUse = append(inUse, unit)
		}
	}

	switch len(inUse) {
	case 0:
		return nil, ErrNotFound
	case 1:
		return inUse[0], nil
	default:
		return nil, ErrAmbiguous
	}
}

// ShortName returns the unit's name as people type it.
func (u *Unit) ShortName() string { return strings.TrimSuffix(u.Name, ".service") }

// Seal returns the seal that the unit's flags specify.
func (u *Unit) Seal() installation.SealConfig { return SealOf(u.Settings) }

// SealOf returns the seal that the settings specify.
func SealOf(set settings.Set) installation.SealConfig {
	return installation.SealConfig{
		SealKey:            set.Value("seal-key"),
		SealPassphraseFile: set.Value("seal-passphrase-file"),
		Seal:               set.Value("seal"),
	}
}

// IsNode reports whether the service runs "keyward serve".
func (s *Service) IsNode() bool { return s.Name == Node }

// Data returns the data directory, or "" for a node.
func (s *Service) Data() string {
	if s.IsNode() {
		return ""
	}
	return s.Flag("data")
}

// Installation returns the service's data directory or database, and its seal. Use it inside Run.
func (s *Service) Installation() installation.Config {
	config := installation.Config{
		Data:       s.Data(),
		SealConfig: s.Seal(),
		Log:        slog.New(slog.DiscardHandler),
		Progress:   func(string, time.Duration) {},
	}
	if s.IsNode() {
		config.Database = s.Flag("database")
	}
	return config
}
