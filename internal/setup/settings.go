package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/settings"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// settingsPlan is the server's configuration after setup.
type settingsPlan struct {
	config      *settings.File
	environment map[string]string
	options     []string                // KEYWARD_OPTIONS
	seal        installation.SealConfig // from Options.Config
}

// planned returns the service as its next startup will see it.
func (h *host) planned() *systemd.Service {
	environment := maps.Clone(h.settings.environment)
	environment[optionsVariable] = systemd.JoinWords(h.settings.options)
	return h.service.With(environment, h.settings.config)
}

func (h *host) effective() settings.Set { return h.planned().Settings }

func (h *host) setting(name string) string { return h.effective().Value(name) }

// database returns the URL of the PostgreSQL database that is configured on this host, if any.
func (h *host) database() string { return h.setting("database") }

// planSettings merges the settings. --config takes precedence over this host's settings, those over
// the backup's, and those over the defaults.
func (h *host) planSettings(context.Context) (err error) {
	path := cmp.Or(h.service.ConfigPath(), configFile)
	h.settings.environment = h.service.Environment
	h.settings.options = options(h.service.Unit)
	h.settings.config, err = settings.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		h.settings.config = settings.NewFile(path, `Flags of "keyward up". Apply changes with: keyward setup`)
	} else if err != nil {
		return err
	}

	if err := h.mergeRequested(); err != nil {
		return err
	}
	h.mergeRestored()

	// On later runs, a missing default is the operator's edit.
	if h.restore.settings == nil && (!h.repeated || !exists(path)) {
		h.mergeDefaults()
	}
	h.mergeNames()

	if h.service.Flag("config") == "" {
		h.settings.options = append(h.settings.options, "--config", path)
	}
	for _, s := range h.effective().With(settings.TestOnly) {
		if !slices.Equal(s.Values, s.Default) {
			return &Error{
				fmt.Errorf("the service would run with --%s, which is for tests", s.Name),
				"remove that setting from " + optionsFile + " and from the configuration file",
			}
		}
	}
	return nil
}

func (h *host) mergeRequested() error {
	if h.Config == "" {
		return nil
	}
	requested, err := settings.ReadFile(h.Config)
	if err != nil {
		return err
	}
	wanted := h.Schema("up").Load(nil, nil, requested)

	// The backup and export units need the seal too, so it goes to their shared options file.
	h.settings.seal = systemd.SealOf(wanted)

	for key, value := range requested.All() {
		name := key.Value
		current, known := h.effective()[name]

		switch {
		case !h.existing && (current.Is(settings.Seal) || name == "database") && wanted.Value(name) == "":
			return &Error{
				fmt.Errorf("%s (%s) is empty", name, requested.Location(key)),
				"specify a value, or remove the setting",
			}
		case current.Is(settings.Seal):
		case known && slices.Equal(wanted.Values(name), h.effective().Values(name)):
		case name == "data":
			return fmt.Errorf("%s sets data, but the service always uses %s", h.Config, h.data)
		case current.OverridesFile():
			return h.overridden(current)
		case h.existing && current.Is(settings.Permanent):
			h.warn("The setting %s is ignored, because it cannot be changed after the first startup.", name)
		case name == "tls-name":
			h.Names = append(h.Names, wanted.Values(name)...)
		default:
			h.settings.config.SetNode(name, value)
		}
	}
	return nil
}

// overridden is the error for a setting in Options.Config that would have no effect.
func (h *host) overridden(by settings.Setting) error {
	return &Error{
		fmt.Errorf("%s overrides the setting %s of %s", cmp.Or(by.Location, optionsVariable), by.Name, h.Config),
		"remove one of them; the service's variables are in " + optionsFileOf(h.service),
	}
}

func (h *host) mergeRestored() {
	if h.restore.settings == nil || h.restore.done {
		return
	}

	saved := h.restore.settings.Flags
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		values := saved[name]

		switch current, known := h.effective()[name]; {
		case !known, current.Is(settings.TestOnly):
			h.warn("The backup's setting %s does not apply to a single production host.", name)
		case name == "tls-name":
			h.Names = slices.Concat(values, h.Names)
		case current.Source == settings.FromDefault, current.Is(settings.Permanent):
			h.settings.config.Set(name, values...)
		case !slices.Equal(current.Values, values):
			h.warn("This host's setting %s is kept. The backup has: %s", name, strings.Join(values, ", "))
		}
	}
}

func (h *host) mergeDefaults() {
	if h.setting("trusted-proxies") != "" || h.setting("console-host") != "" {
		return // a proxy expects the address and protocol that the operator has chosen
	}

	if h.setting("tls-self-signed")+h.setting("tls-cert")+h.setting("acme-directory") == "" {
		h.settings.config.Set("tls-self-signed", "true")
		if h.existing {
			h.warn("The endpoint changes from HTTP to HTTPS, so existing clients need its new URL and certificate.")
		}
	}
	if h.setting("listen") == "" {
		h.settings.config.Set("listen", "0.0.0.0:4766")
	}
}

// mergeNames only adds names, because clients may use the existing ones.
func (h *host) mergeNames() {
	flag := "tls-name"
	if h.setting("acme-directory") != "" {
		flag = "acme-name"
	} else if !h.effective().Bool("tls-self-signed") {
		if len(h.Names) > 0 && h.setting("tls-cert") == "" {
			h.warn("--name has no effect without TLS. To enable TLS, add \"tls-self-signed: true\" to %s.",
				h.settings.config.Path)
		}
		return
	}

	for _, name := range h.Names {
		switch known := h.effective()[flag]; {
		case slices.Contains(known.Values, name):
		case known.OverridesFile():
			h.settings.options = append(h.settings.options, "--"+flag+"="+name)
		default:
			h.settings.config.Set(flag, append(known.Values, name)...)
		}
	}
}

// withoutFlag removes a flag that takes a value.
func withoutFlag(args []string, name string) (rest []string) {
	for i := 0; i < len(args); i++ {
		if args[i] == "--"+name {
			i++
		} else if !strings.HasPrefix(args[i], "--"+name+"=") {
			rest = append(rest, args[i])
		}
	}
	return rest
}

func (h *host) writeSettings(ctx context.Context) (string, error) {
	if err := h.awaitStartup(ctx); err != nil { // an edit would prevent its snapshot
		return "", err
	}
	if !h.existing { // a snapshot would be another installation's
		if err := removeSnapshot(h.service); err != nil {
			return "", err
		}
	}

	written, err := h.allowLowPort(ctx)
	if err != nil {
		return "", err
	}

	if len(h.settings.config.Changed) > 0 || !exists(h.settings.config.Path) {
		content, err := h.settings.config.Marshal()
		if err != nil {
			return "", err
		}
		if h.settings.config.Values("database") != nil { // the URL may contain a password
			if err := h.hideFromOthers(h.settings.config.Path); err != nil {
				return "", err
			}
		}
		if err := h.writeConfig(h.settings.config.Path, 0o640, content); err != nil {
			return "", err
		}
		written = append(written, h.settings.config.Path)
	}

	if !slices.Equal(h.settings.options, options(h.service.Unit)) {
		if err := h.setOptions(optionsFile, optionsVariable, h.settings.options); err != nil {
			return "", err
		}
		written = append(written, optionsFile)
	}

	if planned := h.backupOptions(); !slices.Equal(planned, options(h.service.Backup)) {
		if err := h.setOptions(backupOptionsFile, optionsVariable, planned); err != nil {
			return "", err
		}
		written = append(written, backupOptionsFile)
	}

	destination, err := h.writeDestination()
	if err != nil {
		return "", err
	}
	written = append(written, destination...)

	if written == nil {
		return "", nil
	}
	return "wrote " + strings.Join(written, ", "), nil
}
