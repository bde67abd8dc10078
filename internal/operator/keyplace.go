package operator

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/kms/keys"
)

// KeyPlace is a place that can have a key, with the result of the search there. `keyward admin locate-key --json` prints it.
type KeyPlace struct {
	Kind    PlaceKind
	ID      string `json:",omitempty"` // an ARN, the ID of an HSM or backup, or a path
	Name    string
	Finding Finding
	// Detail names the keys that the place has, or gives the reason for any other finding.
	Detail string `json:",omitempty"`
	// Until says when the place loses the key. Date is the time in it, if it has one.
	Until string     `json:",omitempty"`
	Date  *time.Time `json:",omitempty"`
	// Command removes the key from the place, or lets a later search look there.
	Command string `json:",omitempty"`
	// ReturnCommand brings a deleted KMS key back. Only the newest backup file that can do so has it.
	ReturnCommand string `json:",omitempty"`
}

// PlaceKind is the kind of a KeyPlace. Its value is a noun for messages.
type PlaceKind string

// Kinds of places.
const (
	PlaceDatabase      PlaceKind = "database"
	PlaceDatabaseFiles PlaceKind = "database file"
	PlaceNode          PlaceKind = "node"
	PlaceExternal      PlaceKind = "external key manager"
	PlaceHsm           PlaceKind = "HSM"
	PlaceHsmLog        PlaceKind = "HSM log"
	PlaceDirectory     PlaceKind = "HSM directory"
	PlaceBackup        PlaceKind = "cluster backup"
	PlaceBackupFile    PlaceKind = "backup file"
)

// Finding is the result of a search in a place.
type Finding string

// Findings.
const (
	Has   Finding = "has"
	Lacks Finding = "lacks"
	// MayHave is for bytes that a deletion leaves in files. keyward knows when it has last removed them, but cannot search them.
	MayHave     Finding = "may have"
	NotSearched Finding = "not searched"
)

// DescribeMaterial names the material in the database's record of a KMS key. It returns "" if the record has none.
func DescribeMaterial(k *keys.Key) string {
	var ids []string
	for _, m := range k.Materials() {
		if len(m.Wrapped) > 0 {
			ids = append(ids, short(m.ID))
		}
	}
	if ids == nil {
		return ""
	}
	return fmt.Sprintf("material %s in %s", strings.Join(ids, ", "), k.Scope.Region)
}

// DescribeHsmKeys names keys in a cluster. The beginning of the hash distinguishes keys that have had the same label.
func DescribeHsmKeys(held []hsmproto.ManifestKey) string {
	var names []string
	for _, k := range held {
		names = append(names, fmt.Sprintf("%s %s of %s", k.Class, short(k.Hash), k.Owner))
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

func short(hash string) string { return hash[:min(len(hash), 8)] }
