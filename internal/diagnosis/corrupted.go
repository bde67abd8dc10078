package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// RecordCheck is the output of the operation CheckKeyStoreRecords.
type RecordCheck struct {
	KeyStores            []StoreRecords // those whose own record is intact
	CorruptedKeyStoreIds []string
}

// StoreRecords lists the corrupted records that a key store depends on.
type StoreRecords struct {
	CustomKeyStoreId string
	Corrupted        []CorruptedRecord
}

// CorruptedRecord is a database row that failed its integrity check.
type CorruptedRecord struct {
	Table string
	Id    string // empty unless the row is known to be in the caller's account
}

// Of returns the corrupted records that a key store depends on.
func (r RecordCheck) Of(storeID string) []CorruptedRecord {
	for _, s := range r.KeyStores {
		if s.CustomKeyStoreId == storeID {
			return s.Corrupted
		}
	}
	return nil
}

// recordKinds describes the rows of each table.
var recordKinds = map[string]struct{ link, subject string }{
	"key_store":    {LinkStore, "the key store"},
	"cluster":      {LinkCluster, "a cluster"},
	"hsm_place":    {LinkHsms, "an HSM's host"},
	"backup":       {LinkBackups, "a cluster backup"},
	"cluster_copy": {LinkBackups, "a cluster backup"},
	"kms_key":      {LinkKeys, "a KMS key"},
}

// withCorruptedRecords replaces all repairs of a key store with the repair of its corrupted
// records. Any other repair would rest on incomplete facts, and could lose keys.
func (k KeyStore) withCorruptedRecords(records []CorruptedRecord) KeyStore {
	if len(records) == 0 {
		return k
	}

	k.Reached = nil
	k.Repair = []Step{{
		Purpose: "Review the corrupted records, and follow the repair instructions that this command prints. Then " +
			"run the doctor again.",
		Command: "keyward admin records check",
		Cost: "Run this command on the keyward host, with your --data or --database flag. " +
			"Also specify the flag that unlocks the root key, such as --seal-key.",
	}}
	for n := range k.Findings {
		k.Findings[n].Repair = k.Repair
	}

	kind := recordKinds[records[0].Table]
	finding := Finding{
		Id:       "corrupted-record",
		Severity: SeverityAtRisk,
		Link:     cmp.Or(kind.link, LinkStore),
		Sentence: "The database record of " + cmp.Or(kind.subject, "a resource") + " failed its integrity check.",
		Repair:   k.Repair,
		Guide:    guideFailing,
		Manual:   troubleshooting + "corruption.md#repair-a-corrupted-record",
	}
	for _, r := range records {
		name := terminal.Visible(strings.TrimSpace(r.Table + " " + r.Id))
		finding.Evidence = append(finding.Evidence, Evidence{Source: "keyward:CheckKeyStoreRecords", Text: name})
	}
	k.Findings = slices.Insert(k.Findings, 0, finding)

	for n := range k.Links {
		l := &k.Links[n]
		switch {
		case l.Name != finding.Link:
		case l.State == StateBroken || l.State == StateAtRisk:
			l.Text = finding.Sentence + " " + l.Text
		default:
			l.State = finding.Severity
			l.Text = finding.Sentence
		}
	}
	return k
}

// corruptedStores reports the key stores of which only the ID is known.
func (f *Facts) corruptedStores() (all []KeyStore) {
	for _, id := range f.Records.CorruptedKeyStoreIds {
		k := KeyStore{
			Id:              id,
			Name:            "unknown",
			ConnectionState: "UNKNOWN",
			Links:           []Link{{Name: LinkStore}},
			Unknown:         []Unknown{},
			Environment:     f.Environment,
		}
		all = append(all, k.withCorruptedRecords([]CorruptedRecord{{Table: "key_store", Id: id}}))
	}
	return all
}
