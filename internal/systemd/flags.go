package systemd

import (
	"maps"
	"path/filepath"
	"strings"

	"keyward/internal/base/settings"
)

// Flag returns the effective value of a flag, or "" if it is not set.
func (u *Unit) Flag(name string) string { return u.Settings.Value(name) }

// Bool reports whether a boolean flag is on.
func (u *Unit) Bool(name string) bool { return u.Settings.Bool(name) }

// ConfigPath returns the absolute path of --config, or "".
func (u *Unit) ConfigPath() string {
	if u.Flag("config") == "" {
		return ""
	}
	return filepath.Join("/", u.Flag("config")) // services run in the root directory
}

// With returns the service as it would be with another environment and configuration file.
func (s *Service) With(environment map[string]string, config *settings.File) *Service {
	unit := *s.Unit
	unit.Environment = maps.Clone(environment)
	unit.Config = config
	unit.loadSettings()

	changed := *s
	changed.Unit = &unit
	return &changed
}

func (u *Unit) loadSettings() {
	u.Args = nil
	for _, arg := range u.command {
		if name, ok := strings.CutPrefix(arg, "$"); ok {
			u.Args = append(u.Args, SplitWords(u.Environment[name])...)
		} else {
			u.Args = append(u.Args, arg)
		}
	}

	flags := make(settings.Flags)
	for name, flag := range u.schema(u.command...) {
		flag.Normalize = keepingTilde(flag.Normalize)
		flags[name] = flag
	}
	u.Settings = flags.Load(u.Args, u.Environment, u.Config)
}

// keepingTilde leaves ~ for the service to expand, because this process has another home directory.
func keepingTilde(normalize func([]string) []string) func([]string) []string {
	return func(texts []string) []string {
		if last := len(texts) - 1; last >= 0 && strings.HasPrefix(texts[last], "~") {
			return texts[last:]
		}
		return normalize(texts)
	}
}

func (u *Unit) readConfig() (err error) {
	path := u.ConfigPath()
	if path == "" {
		return nil
	}

	u.Files = append(u.Files, path)
	u.Config, err = settings.ReadFile(path)
	u.loadSettings()
	return err
}
