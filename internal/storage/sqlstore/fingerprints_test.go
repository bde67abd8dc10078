package sqlstore_test

import (
	"errors"
	"net/netip"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/network"
	"keyward/internal/storage/sqlstore"
)

// unwatchedTables says why the fingerprints need not cover a table.
var unwatchedTables = map[string]string{
	"cluster backup":           "installation.clustersFingerprint covers the fields that users control",
	"backup_part cluster_copy": "the manifests of the running clusters cover the users and keys in HSMs",

	"audit_batch audit_packed refusal":                 "only full backups have events",
	"trail_file trail_minute trail_segment trail_term": "only full backups have events",
	"kms_key_use kms_last_usage kms_usage_tracking":    "usage is no change, and a restore assumes lost uses",
	"session sign_in":                                       "clients sign in again",
	"kms_key_count kms_grant_count iam_list":                "derived from watched tables",
	"iam_list_length iam_role_deletion kms_discard":         "changed only together with a watched table, or by a cleanup that a restore repeats",
	"unclaimed_backing_key":                                 "a CreateKey in progress; the key in the HSMs is a change of its own",
	"change_count remains goose_db_version sqlite_sequence": "the database's housekeeping",

	"lease change_log server_run node node_batch": "coordination of running nodes",
	"hsm_host hsm_place hsm_call hsm_report":      "a restore creates new HSMs",
}

// TestEveryTableIsWatched fails for a new table, unless its changes start a continuous backup or it
// has a reason above.
func TestEveryTableIsWatched(t *testing.T) {
	t.Parallel()
	startProving(t).emptyEachTable(`SELECT name FROM sqlite_schema WHERE type = 'table'`)
}

func (p *proving) emptyEachTable(listTables string) {
	p.fillNetwork()

	for _, table := range p.texts(listTables) {
		if isListed(unwatchedTables, table) {
			continue
		}

		before := p.fingerprint()
		p.exec(`DELETE FROM ` + table)
		if p.fingerprint() == before {
			p.t.Errorf("a change in %s starts no backup: add the table to StateFingerprint and a row "+
				"to proving.fill, or add a reason to unwatchedTables", table)
		}
	}
}

func (p *proving) fingerprint() sqlstore.Fingerprint {
	ctx := p.t.Context()
	return must.Get(p.KeysFingerprint(ctx)) + must.Get(p.StateFingerprint(ctx, func(string) bool { return true }))
}

func (p *proving) fillNetwork() {
	block := netip.MustParsePrefix("10.0.0.0/16")

	must.Do(p.t, p.Network().Change(p.t.Context(), nil, func(tx network.Tx) error {
		return errors.Join(
			tx.InsertVPC(&network.VPC{Scope: scope, ID: "vpc", CIDR: block}),
			tx.InsertACL(&network.ACL{Scope: scope, ID: "acl", VpcID: "vpc"}),
			tx.InsertSubnet(&network.Subnet{Scope: scope, ID: "subnet", VpcID: "vpc", CIDR: block, ACL: "acl"}),
			tx.InsertGroup(&network.Group{Scope: scope, ID: "sg", VpcID: "vpc"}),
			tx.InsertInterface(&network.Interface{
				Scope: scope, ID: "eni", VpcID: "vpc", SubnetID: "subnet", Address: block.Addr(),
			}),
		)
	}))
}

func TestSameMaterials(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := startProving(t).rotate()
	changed := []keys.KeyRef{{Scope: scope, ID: "k"}}
	listed := must.Get(p.KeyMaterials(ctx))

	p.exec(`UPDATE kms_key SET description = 'new'`)
	if !p.SameMaterials(ctx, listed, changed) {
		t.Error("a new description counts as new material")
	}

	if p.SameMaterials(ctx, nil, changed) {
		t.Error("a new key was missed")
	}
	if p.SameMaterials(ctx, listed[:1], changed) {
		t.Error("a rotation was missed")
	}
	if p.SameMaterials(ctx, listed, []keys.KeyRef{{Scope: scope, ID: "deleted"}}) {
		t.Error("a deletion was missed")
	}
}
