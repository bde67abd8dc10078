package sqlstore

import (
	"slices"
	"strings"

	"keyward/internal/services/kms/keys"
)

// Statements whose plans are tested.
var (
	SelectKey           = selectKey.text()
	SelectRelated       = selectRelated.text()
	SelectTagged        = selectTagged.text()
	SelectAlias         = selectAlias.text()
	SelectAliases       = selectAliases.text()
	AliasesOfKey        = aliasesOfKey.text()
	CountAliases        = countAliases
	KeysPendingDeletion = keysPendingDeletion
	DeletionsOf         = deletionsOf
	ExpiriesOf          = expiriesOf
	WaitingPrimaries    = waitingPrimaries
	GrantsTo            = grantsTo.text()
	KeyStoreHasKeys     = keyStoreHasKeys
	DayTotal            = dayTotal
	SelectMinutes       = selectMinutes
	ExpiredSegments     = expiredSegments
	TrailAccounts       = trailAccounts
	ListLogs            = listLogs
	SelectListed        = selectListed.text()
	ListLength          = listLength
	SelectLengths       = selectLengths
	Undigested          = undigested
	SearchSegments      = searchSegments + newestFirst + `1`
	LongSegments        = longSegments + latestFirst
	MediumSegments      = mediumSegments + latestFirst
	SegmentsWithID      = segmentsWithID + latestFirst
	SmallSegments       = smallSegments
	Successors          = successors
	DeferredSegments    = `SELECT s.seq` + deferredSegments + ofScope + during + latestFirst
	DeleteTerms         = (*Dialect).deleteTerms
	SweepTerms          = (*Dialect).sweepTerms
)

// ListGrants returns the statement for a page of a key's grants.
func ListGrants(f keys.GrantFilter) string {
	q, _ := listGrants(f)
	return q.text()
}

func (q query[T]) text() string { return q.selectSQL(true) + q.rest }

// IsSealedColumn reports whether a rotation of the root key covers a column, such as "kms_key.wrapped".
func IsSealedColumn(name string) bool {
	table, column, _ := strings.Cut(name, ".")
	return slices.ContainsFunc(append(new(DB).allTables(), manifestTable.layout), func(l *layout) bool {
		return l.name == table && slices.Contains(l.sealed, column)
	})
}

// ProvedTables returns the names of the tables whose rows have proofs.
func (db *DB) ProvedTables() (names []string) {
	for _, l := range db.allTables() {
		names = append(names, l.name)
	}
	return names
}
