//go:build long

package hsmnode

import (
	"reflect"
	"strings"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
	"keyward/internal/keywardtest/must"
)

// fullBackup returns a backup of the cluster with as many keys as it can have.
func (p *process) fullBackup() string {
	t, config := p.fleet.t, p.config
	config.Backup = p.takeBackup()
	content, m, err := openBackup(&config)
	must.Do(t, err)
	must.Do(t, (&OpenedBackup{machine: m}).Login(t.Context(), "cu", secret.FromString(userPassword)))
	for range hsmstate.MaxKeys {
		m.Apply(&hsmstate.GenerateKey{
			Session: session, Label: strings.Repeat("l", 75), ID: random(32), Length: 32, CheckValue: random(3), Wrapped: random(72), Hsms: 2,
		})
	}
	content.Machine, err = m.Backup()
	must.Do(t, err)
	keys, err := deriveBackupKeys(secret.New(config.ProviderShare), config.ManufacturerShares)
	must.Do(t, err)
	data, err := keys.seal(backupHeader{Mode: config.Mode}, content)
	must.Do(t, err)
	return p.fleet.write(data)
}

func TestManifestOfAFullCluster(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "cu")
	full := f.from(f.hsms[0].fullBackup())
	p := full.add(hsmproto.CreateRestore)
	full.setMembers(p)
	running := p.manifest()
	config := p.config
	config.Inspect = new(hsmproto.Inspection)
	if stored := inspectWith(t, config).Inspected.Manifest; len(running.Keys) != hsmstate.MaxKeys || !reflect.DeepEqual(running.Keys, stored.Keys) {
		t.Errorf("the HSM lists %d keys, and its backup %d, or others", len(running.Keys), len(stored.Keys))
	}
}
