package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/settings"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

const (
	nodeOptionsFile  = "/etc/keyward/node"
	nodeConfigFile   = "/etc/keyward/node.yaml"
	databaseVariable = "KEYWARD_DATABASE"
)

// inNodeConfig excludes the settings that the companion units need too, or that nodes reject.
func inNodeConfig(s settings.Setting) bool { return !s.Is(settings.Unsaved, settings.Unportable) }

func (n *nodeSetup) planNodeSettings(ctx context.Context) (err error) {
	n.settings.environment = maps.Clone(n.service.Environment)
	if n.existing {
		err = n.inheritSettings(ctx)
	} else {
		err = n.readNodeSettings()
	}
	if err != nil {
		return err
	}

	requested, err := n.mergeNodeConfig()
	if err != nil {
		return err
	}
	if n.settings.environment[databaseVariable] == "" {
		return &Error{errors.New("nodes require a PostgreSQL database"), "add --config FILE with the line database: URL"}
	}
	n.planNodeOptions()

	for _, name := range requested {
		if s := n.effective()[name]; ignoresFile(s) {
			return n.overridden(s)
		}
	}
	return nil
}

// planNodeOptions repeats in KEYWARD_OPTIONS the settings that the unit's own command line would
// override, such as listen.
func (n *nodeSetup) planNodeOptions() {
	flags := withoutFlag(options(n.service.Unit), "config")
	inFile := n.Schema("serve").Load(nil, nil, n.settings.config)

	for _, s := range n.service.With(nil, nil).Settings.Sorted() {
		if s.Source == settings.FromCommandLine && inNodeConfig(s) {
			flags = append(withoutFlag(flags, s.Name), "--"+s.Name+"="+strings.Join(inFile[s.Name].Values, ","))
		}
	}
	n.settings.options = append(flags, "--config", nodeConfigFile)
}

func (n *nodeSetup) readNodeSettings() (err error) {
	n.seal.target = n.service.Seal()
	if n.settings.config, err = settings.ReadFile(nodeConfigFile); err != nil {
		return err
	}

	if joining := !n.repeated && !exists(n.data.Path(installation.LockFile)); joining {
		// These describe the host from which the file was copied.
		for _, s := range n.effective().With(settings.PerHost) {
			n.settings.config.Remove(s.Name)
		}
	}
	return nil
}

// inheritSettings gives the node the single host's settings, environment and seal.
func (n *nodeSetup) inheritSettings(ctx context.Context) error {
	old, err := settings.ReadFile(cmp.Or(n.single.ConfigPath(), configFile))
	if err != nil {
		return err
	}
	applies := func(name string) bool {
		s, known := n.service.Settings[name]
		return known && inNodeConfig(s)
	}

	n.settings.config = settings.NewFile(nodeConfigFile,
		`Flags of "keyward serve". Apply changes with: keyward setup --node`)
	for key, value := range old.All() {
		if applies(key.Value) {
			n.settings.config.SetNode(key.Value, value)
		}
	}

	inherited := maps.Clone(n.single.Environment)
	for _, s := range n.single.Settings.Sorted() {
		if applies(s.Name) && s.OverridesFile() {
			n.settings.config.Set(s.Name, s.Values...)
		}
		delete(inherited, s.Variable)
	}
	maps.Copy(n.settings.environment, inherited)

	n.settings.config.Set("hsms", n.data.Path(hsmsDir))
	n.settings.config.Set("trail", n.data.Path(installation.TrailDir))
	if n.effective().Bool("tls-self-signed") {
		// Clients may use this host's name, which a node's certificate does not contain by default.
		n.addNames(endpointcert.HostNames(ctx))
	}

	n.seal.target = n.single.Seal()
	n.seal.target.SealKey = cmp.Or(n.seal.target.SealKey, sealKeyFile) // as in the unit
	n.settings.environment[sealOptionsVariable] = systemd.JoinWords(sealFlags(n.single.Seal()))
	return nil
}

// addNames never removes a name, because clients may use it.
func (n *nodeSetup) addNames(added []string) {
	names := n.settings.config.Values("tls-name")
	for _, name := range added {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	n.settings.config.Set("tls-name", names...)
}

// mergeNodeConfig returns the names of the settings in Options.Config.
func (n *nodeSetup) mergeNodeConfig() (names []string, err error) {
	if n.Config == "" {
		return nil, nil
	}
	requested, err := settings.ReadFile(n.Config)
	if err != nil {
		return nil, err
	}

	for key, value := range requested.All() {
		name := key.Value
		names = append(names, name)

		switch s := n.service.Settings[name]; {
		case name == "database":
			n.settings.environment[databaseVariable] = value.Value
		case name == "tls-name":
			n.addNames(settings.Texts(value))
		case !inNodeConfig(s), s.Is(settings.Permanent):
			return nil, &Error{
				fmt.Errorf("%s sets %s, which setup --node cannot change", n.Config, name),
				"remove that line",
			}
		default:
			n.settings.config.SetNode(name, value)
		}
	}
	return names, nil
}

func (n *nodeSetup) checkNodeSettings(ctx context.Context) error {
	customized := slices.ContainsFunc(n.service.DropIns, func(path string) bool {
		return filepath.Base(path) != lowPortDropIn
	})

	for _, s := range n.effective().With(settings.Writable) {
		dir := s.Values[0]
		if !strings.HasPrefix(dir+"/", string(n.data)+"/") && !customized {
			err := fmt.Errorf("the setting %s is %s, but %s can only write below %s",
				s.Name, dir, systemd.Node, n.data)
			return &Error{
				settingsError{err},
				"choose a directory there, or add ReadWritePaths with systemctl edit keyward-node",
			}
		}
	}
	return n.checkSettings(ctx)
}

func (n *nodeSetup) writeNodeSettings(ctx context.Context) (string, error) {
	if err := n.awaitStartup(ctx); err != nil { // an edit would prevent its snapshot
		return "", err
	}
	if !n.service.Enabled && !n.service.Running { // a snapshot would be from before the move
		if err := removeSnapshot(n.service); err != nil {
			return "", err
		}
	}

	written, err := n.allowLowPort(ctx)
	if err != nil {
		return "", err
	}
	destination, err := n.writeDestination()
	if err != nil {
		return "", err
	}
	written = append(written, destination...)

	if len(n.settings.config.Changed) > 0 {
		content, err := n.settings.config.Marshal()
		if err != nil {
			return "", err
		}
		if err := n.writeConfig(nodeConfigFile, 0o640, content); err != nil {
			return "", err
		}
		written = append(written, nodeConfigFile)
	}

	if planned := n.planned().Environment; !maps.Equal(planned, n.service.Environment) {
		text, err := readOptional(nodeOptionsFile)
		if err != nil {
			return "", err
		}
		for _, name := range slices.Sorted(maps.Keys(planned)) {
			if value := planned[name]; value != n.service.Environment[name] {
				text = systemd.SetVariable(text, name, value)
			}
		}
		if err := n.writeConfig(nodeOptionsFile, 0o600, []byte(text)); err != nil {
			return "", err
		}
		written = append(written, nodeOptionsFile)
	}

	if written == nil {
		return "", nil
	}
	return "wrote " + strings.Join(written, ", "), nil
}
