package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

const (
	nodeOptionsFile  = "/etc/keyward/node"
	nodeConfigFile   = "/etc/keyward/node.yaml"
	databaseVariable = "KEYWARD_DATABASE"
)

var (
	// notInNodeConfig are the settings that the companion units need too, or that nodes reject.
	notInNodeConfig = []string{
		"config", "database", "database-from-env", "endpoint-dir", "seed", "seal", "seal-key", "seal-passphrase-file",
	}
	// unitFlags are on the command line of keyward-node.service, where only KEYWARD_OPTIONS can
	// override them.
	unitFlags = []string{"listen", "tls-cert", "tls-key"}
)

func (p *settingsPlan) remove(name string) {
	for i := 0; i < len(p.config.Content); i += 2 {
		if p.config.Content[i].Value == name {
			p.config.Content = slices.Delete(p.config.Content, i, i+2)
			p.changed = append(p.changed, name)
			return
		}
	}
}

func (p *settingsPlan) setValues(name string, values ...string) {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, value := range values {
		list.Content = append(list.Content, scalar(value))
	}

	if len(values) == 1 {
		list = list.Content[0]
	}
	p.set(name, list)
}

func (n *nodeSetup) planNodeSettings(ctx context.Context) (err error) {
	unit := *n.service.Unit
	unit.Environment = maps.Clone(unit.Environment)
	n.planned = &systemd.Service{Unit: &unit, Account: n.service.Account}

	if n.existing {
		err = n.inheritSettings(ctx)
	} else {
		err = n.readNodeSettings()
	}
	if err != nil {
		return err
	}
	if err := n.mergeNodeConfig(); err != nil {
		return err
	}
	if unit.Environment[databaseVariable] == "" {
		return &Error{errors.New("nodes require a PostgreSQL database"), "add --config FILE with the line database: URL"}
	}

	flags := withoutFlag(options(&unit), "config")
	for _, name := range unitFlags {
		flags = withoutFlag(flags, name)
	}
	for _, name := range unitFlags {
		value := n.setting(name)
		if name == "listen" {
			value = cmp.Or(value, installation.DefaultListen)
		}
		flags = append(flags, "--"+name+"="+value)
	}

	n.settings.options = append(flags, "--config", nodeConfigFile)
	unit.Environment[optionsVariable] = systemd.JoinWords(n.settings.options)
	return nil
}

func (n *nodeSetup) readNodeSettings() (err error) {
	n.seal.target = n.service.Seal()
	if n.settings.config, err = readConfig(nodeConfigFile); err != nil {
		return err
	}

	if joining := !n.repeated && !exists(n.data.Path(installation.LockFile)); joining {
		n.settings.remove("hsm-address") // these describe the host from which the file was copied
		n.settings.remove("hsm-zone")
	}
	return nil
}

// inheritSettings gives the node the single host's settings, environment and seal.
func (n *nodeSetup) inheritSettings(ctx context.Context) error {
	old, err := readConfig(cmp.Or(n.single.Flag("config"), configFile))
	if err != nil {
		return err
	}
	applies := func(name string) bool {
		return slices.Contains(n.ServerFlags, name) && !slices.Contains(notInNodeConfig, name)
	}

	n.settings.config = &yaml.Node{
		Kind:        yaml.MappingNode,
		HeadComment: `Flags of "keyward serve". Apply changes with: keyward setup --node`,
	}
	for pair := range slices.Chunk(old.Content, 2) {
		if applies(pair[0].Value) {
			n.settings.set(pair[0].Value, pair[1])
		}
	}
	for _, name := range n.ServerFlags {
		if applies(name) && n.single.Overrides(name) {
			n.settings.setValues(name, n.single.Values(name)...)
		}
	}

	n.settings.setValues("hsms", n.data.Path(hsmsDir))
	n.settings.setValues("trail", n.data.Path(installation.TrailDir))
	if systemd.IsTrue(n.setting("tls-self-signed")) {
		// Clients may use this host's name, which a node's certificate does not contain by default.
		n.addNames(endpointcert.HostNames(ctx))
	}

	for name, value := range n.single.Environment {
		if !slices.Contains([]string{optionsVariable, databaseVariable, "KEYWARD_DATA", "KEYWARD_SEED"}, name) {
			n.planned.Environment[name] = value
		}
	}
	n.seal.target = n.single.Seal()
	n.seal.target.SealKey = cmp.Or(n.seal.target.SealKey, sealKeyFile) // as in the unit
	n.planned.Environment[sealOptionsVariable] = systemd.JoinWords(sealFlags(n.single.Seal()))
	return nil
}

// addNames never removes a name, because clients may use it.
func (n *nodeSetup) addNames(added []string) {
	names := n.settings.values("tls-name")
	for _, name := range added {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	n.settings.setValues("tls-name", names...)
}

func (n *nodeSetup) mergeNodeConfig() error {
	if n.Config == "" {
		return nil
	}
	requested, err := readConfig(n.Config)
	if err != nil {
		return err
	}

	for pair := range slices.Chunk(requested.Content, 2) {
		switch name := pair[0].Value; {
		case name == "database":
			n.planned.Environment[databaseVariable] = pair[1].Value
		case name == "tls-name":
			n.addNames(systemd.Scalars(pair[1]))
		case slices.Contains(notInNodeConfig, name), slices.Contains(fixedSettings, name):
			return &Error{fmt.Errorf("%s sets %s, which setup --node cannot change", n.Config, name), "remove that line"}
		default:
			n.settings.set(name, pair[1])
		}
	}
	return nil
}

func (n *nodeSetup) checkNodeSettings(ctx context.Context) error {
	for _, name := range []string{"hsms", "trail", "outage-dir"} {
		dir := n.setting(name)
		if dir != "" && !strings.HasPrefix(dir, string(n.data)+"/") && len(n.service.DropIns) == 0 {
			return &Error{
				fmt.Errorf("the setting %s is %s, but %s can only write below %s", name, dir, systemd.Node, n.data),
				"choose a directory there, or add ReadWritePaths with systemctl edit keyward-node",
			}
		}
	}
	return n.checkSettingsOf(ctx, n.planned)
}

func (n *nodeSetup) writeNodeSettings(context.Context) (string, error) {
	written, err := n.writeDestination()
	if err != nil {
		return "", err
	}

	if len(n.settings.changed) > 0 {
		content, err := yaml.Marshal(n.settings.config)
		if err != nil {
			return "", err
		}
		if err := n.writeConfig(nodeConfigFile, 0o640, content); err != nil {
			return "", err
		}
		written = append(written, nodeConfigFile)
	}

	if !maps.Equal(n.planned.Environment, n.service.Environment) {
		text, err := readOptional(nodeOptionsFile)
		if err != nil {
			return "", err
		}
		for _, name := range slices.Sorted(maps.Keys(n.planned.Environment)) {
			if value := n.planned.Environment[name]; value != n.service.Environment[name] {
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
