package server

import (
	"strings"

	"keyward/internal/console"
	"keyward/internal/installation"
	"keyward/internal/nodes/follow"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
	"keyward/internal/storage/sqlstore"
)

// noteChange notifies the console and the exposure scanner that a record was replaced (sqlstore.Config.Changed).
func (i *core) noteChange(kind, ref string) {
	i.exposureScanner.Changed(kind, ref)
	if kind != hosts.Kind || ref == hosts.StateRef { // the console shows no requests to the machines of HSMs
		i.changes.Note(shownAs(kind, ref))
	}
}

// noteAll notifies the console of the changes of all nodes (follow.Config.Changed).
func (i *core) noteAll(all []follow.Change) {
	if all == nil {
		i.exposureScanner.Invalidate()
		i.changes.Note(console.Anything)
	}
	for _, c := range all {
		i.noteChange(c.Kind, c.Ref)
	}
}

// countNodes is called when the number of nodes that poll changes (follow.Config.Nodes). The console's warnings name silent nodes.
func (i *core) countNodes(count int) {
	i.quotas.requests.Share(count)
	i.changes.Note(console.Settings)
}

// uncached has the kinds of the references of sqlstore.Uncached.
var uncached = map[string]console.Kind{
	sqlstore.ClusterStore: console.Clusters, sqlstore.KeyStoreStore: console.KeyStores, sqlstore.NetworkStore: console.Network,
}

// shownAs returns what the console shows of a record.
func shownAs(kind, ref string) console.Kind {
	switch kind {
	case keys.KeyKind, keys.AliasKind, keys.LabelsKind, life.DueKind:
		return console.Keys
	case keys.GrantsKind:
		return console.Grants
	case identity.CacheKind:
		return console.Identity
	case sqlstore.SettingKind:
		if strings.HasPrefix(ref, fleet.ProgressSetting) {
			return console.HSMs
		}
		if strings.HasPrefix(ref, installation.ExposureSetting) {
			return console.Exposure
		}
		return console.Settings
	case hosts.Kind:
		return console.HSMs
	case sqlstore.Uncached:
		if shown, ok := uncached[ref]; ok {
			return shown
		}
	}
	return console.Anything
}
