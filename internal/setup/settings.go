package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// settingsPlan is the server's configuration after setup.
type settingsPlan struct {
	path    string
	config  *yaml.Node // a mapping
	changed []string   // the names of the settings that differ from the file
	options []string   // KEYWARD_OPTIONS
	seal    installation.SealConfig
}

func (p *settingsPlan) values(name string) []string {
	for pair := range slices.Chunk(p.config.Content, 2) {
		if pair[0].Value == name {
			return systemd.Scalars(pair[1])
		}
	}
	return nil
}

func (p *settingsPlan) set(name string, value *yaml.Node) {
	if slices.Equal(p.values(name), systemd.Scalars(value)) {
		return
	}
	if !slices.Contains(p.changed, name) {
		p.changed = append(p.changed, name)
	}

	for pair := range slices.Chunk(p.config.Content, 2) {
		if pair[0].Value == name {
			value.LineComment = pair[1].LineComment
			pair[1] = value
			return
		}
	}
	p.config.Content = append(p.config.Content, scalar(name), value)
}

func scalar(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

// settingValues returns the planned values of a flag of the server.
func (h *host) settingValues(name string) []string {
	if values := systemd.FlagValues(h.settings.options, name); values != nil {
		return values
	}
	return h.settings.values(name)
}

func (h *host) setting(name string) string {
	values := h.settingValues(name)
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}

// database returns the URL of the PostgreSQL database that is configured on this host, if any.
func (h *host) database() string { return cmp.Or(h.setting("database"), h.service.Flag("database")) }

// planSettings merges the settings. --config takes precedence over this host's settings, those over
// the backup's, and those over the defaults.
func (h *host) planSettings(context.Context) (err error) {
	h.settings.path = cmp.Or(h.service.Flag("config"), configFile)
	h.settings.options = options(h.service.Unit)
	h.settings.config, err = readConfig(h.settings.path)
	if errors.Is(err, os.ErrNotExist) {
		h.settings.config = &yaml.Node{
			Kind:        yaml.MappingNode,
			HeadComment: `Flags of "keyward up". Apply changes with: systemctl restart keyward`,
		}
	} else if err != nil {
		return err
	}

	if err := h.mergeRequested(); err != nil {
		return err
	}
	if err := h.mergeRestored(); err != nil {
		return err
	}

	// On later runs, a missing default is the operator's edit.
	if h.restore.settings == nil && (!h.repeated || !exists(h.settings.path)) {
		h.mergeDefaults()
	}
	h.mergeNames()

	if h.service.Flag("config") == "" {
		h.settings.options = append(h.settings.options, "--config", h.settings.path)
	}
	if systemd.IsTrue(h.setting("dev")) || systemd.IsTrue(h.setting("temporary")) {
		return &Error{
			errors.New("the service would run with --dev or --temporary, which are for tests"),
			"remove that setting from " + optionsFile + " and from the configuration file",
		}
	}
	return nil
}

func readConfig(path string) (*yaml.Node, error) {
	saved, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	config, err := systemd.ParseConfig(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return config, nil
}

// fixedSettings cannot change after an installation's first startup.
var fixedSettings = []string{"account", "region", "trail-bucket", "database"}

func (h *host) mergeRequested() error {
	if h.Config == "" {
		return nil
	}
	requested, err := readConfig(h.Config)
	if err != nil {
		return err
	}

	// The backup and export units need the seal too, so it goes to their shared options file.
	seals := map[string]*string{
		"seal":                 &h.settings.seal.Seal,
		"seal-key":             &h.settings.seal.SealKey,
		"seal-passphrase-file": &h.settings.seal.SealPassphraseFile,
	}

	for pair := range slices.Chunk(requested.Content, 2) {
		name := pair[0].Value
		values := systemd.Scalars(pair[1])

		switch {
		case seals[name] != nil:
			*seals[name] = pair[1].Value
		case slices.Equal(values, h.service.Values(name)):
		case name == "data":
			return fmt.Errorf("%s sets data, but the service always uses %s", h.Config, h.data)
		case h.service.Overrides(name):
			return &Error{fmt.Errorf("%s overrides the setting %s of %s", optionsFile, name, h.Config), "remove one of them"}
		case h.existing && slices.Contains(fixedSettings, name):
			h.warn("The setting %s is ignored, because it cannot be changed after the first startup.", name)
		case name == "tls-name":
			h.Names = append(h.Names, values...)
		default:
			h.settings.set(name, pair[1])
		}
	}
	return nil
}

func (h *host) mergeRestored() error {
	if h.restore.settings == nil || h.restore.done {
		return nil
	}
	saved, err := systemd.ParseConfig([]byte(h.restore.settings.YAML()))
	if err != nil {
		return fmt.Errorf("reading the backup's settings: %w", err)
	}

	for pair := range slices.Chunk(saved.Content, 2) {
		name := pair[0].Value
		values := systemd.Scalars(pair[1])

		switch current := h.settingValues(name); {
		case !slices.Contains(h.ServerFlags, name), name == "dev", name == "plain-http":
			h.warn("The backup's setting %s does not apply to a single production host.", name)
		case name == "tls-name":
			h.Names = append(values, h.Names...)
		case current == nil, slices.Contains(fixedSettings, name):
			h.settings.set(name, pair[1])
		case !slices.Equal(current, values):
			h.warn("This host's setting %s is kept. The backup has: %s", name, strings.Join(values, ", "))
		}
	}
	return nil
}

func (h *host) mergeDefaults() {
	if h.setting("trusted-proxies") != "" || h.setting("console-host") != "" {
		return // a proxy expects the address and protocol that the operator has chosen
	}

	if h.setting("tls-self-signed")+h.setting("tls-cert")+h.setting("acme-directory") == "" {
		h.settings.set("tls-self-signed", scalar("true"))
		if h.existing {
			h.warn("The endpoint changes from HTTP to HTTPS, so existing clients need its new URL and certificate.")
		}
	}
	if h.setting("listen") == "" {
		h.settings.set("listen", scalar("0.0.0.0:4766"))
	}
}

// mergeNames only adds names, because clients may use the existing ones.
func (h *host) mergeNames() {
	flag := "tls-name"
	if h.setting("acme-directory") != "" {
		flag = "acme-name"
	} else if !systemd.IsTrue(h.setting("tls-self-signed")) {
		if len(h.Names) > 0 && h.setting("tls-cert") == "" {
			h.warn("--name has no effect without TLS. To enable TLS, add \"tls-self-signed: true\" to %s.", h.settings.path)
		}
		return
	}

	for _, name := range h.Names {
		known := h.settingValues(flag)
		if slices.Contains(strings.Split(strings.Join(known, ","), ","), name) {
			continue
		}

		if h.service.Overrides(flag) {
			h.settings.options = append(h.settings.options, "--"+flag+"="+name)
			continue
		}
		list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, item := range append(known, name) {
			list.Content = append(list.Content, scalar(item))
		}
		h.settings.set(flag, list)
	}
}

func (h *host) checkSettings(ctx context.Context) error { return h.checkSettingsOf(ctx, h.service) }

// checkSettingsOf lets the server's --check validate the planned configuration as the service's user.
func (h *host) checkSettingsOf(ctx context.Context, service *systemd.Service) (err error) {
	content, err := yaml.Marshal(h.settings.config)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("/run", "keyward-setup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	draft := filepath.Join(dir, "planned.yaml")
	err = errors.Join(os.Chmod(dir, 0o711), h.service.Account.CreateFile(draft, 0o400, bytes.NewReader(content)))
	if err != nil {
		return err
	}

	// The data directory is left out, because the planned seal may not unlock it yet.
	server := []string{"up", "--data", filepath.Join(dir, "data")}
	if service.IsNode() {
		server = []string{"serve"}
	}
	args := slices.Concat(server, sealFlags(h.seal.target), withoutFlag(withoutFlag(h.settings.options, "config"), "data"),
		[]string{"--check", "--config", draft})
	check := exec.CommandContext(ctx, h.service.Args[0], args...)
	check.Dir = "/"
	var problems strings.Builder
	check.Stderr = &problems

	if err := service.Run(check.Run); err != nil {
		problem, _, _ := strings.Cut(strings.TrimSpace(problems.String()), "\nhint: ")
		return &Error{
			fmt.Errorf("the planned settings are invalid: %s", cmp.Or(strings.TrimPrefix(problem, "keyward: "), err.Error())),
			"correct or override the setting with --config FILE; files that settings refer to are not in backups, " +
				"and must be readable by user " + h.service.Account.Name,
		}
	}
	return nil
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

func (h *host) writeSettings(context.Context) (string, error) {
	var written []string

	if len(h.settings.changed) > 0 || !exists(h.settings.path) {
		content, err := yaml.Marshal(h.settings.config)
		if err != nil {
			return "", err
		}
		if len(h.settings.config.Content) == 0 { // "{}" would make appended lines invalid
			content = []byte("# " + h.settings.config.HeadComment + "\n")
		}
		if h.setting("database") != "" { // the URL may contain a password
			if err := h.hideFromOthers(h.settings.path); err != nil {
				return "", err
			}
		}
		if err := h.writeConfig(h.settings.path, 0o640, content); err != nil {
			return "", err
		}
		written = append(written, h.settings.path)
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
