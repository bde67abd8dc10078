package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/fault"
)

// A table describes how records of one type are stored. Its methods write all columns from the values in memory, with their proof (proof.go), and
// its queries verify each row (query.go). Other statements may only delete or count such rows, change exempt columns, or read for display.
type table[T any] struct {
	*layout
	// fields returns the columns with their places in a record. Their order is a part of the proof. A later column must be 0 or empty by
	// default, and may get other values only when earlier releases are kept out.
	fields func(*T) []field
	// finish completes a record that was read. It may be nil.
	finish func(*T, verifier, row) error
}

// field is a column and a pointer to its value. Values with another stored form implement driver.Valuer and sql.Scanner.
type field struct {
	column string
	at     any
}

// layout is the part of a table that rotations and checks need.
type layout struct {
	name   string
	key    int      // the number of the first columns, which identify a row
	exempt []string // columns that the proof leaves out
	sealed []string // columns with values that only the root key protects
	beside string   // further expressions to select, each after a comma; see row.beside
	// besideProof is like beside, for the proof of those values. It follows them.
	besideProof string
	// material is set if a row may be the last way to key material.
	material bool
	// since is the migration that has added the table, if the last release lacks it.
	since int64

	columns                         []string
	insertSQL, updateSQL, upsertSQL string
	decodes                         func(row) bool
}

// describe returns a table. Add it to allTables.
func describe[T any](l layout, fields func(*T) []field) *table[T] {
	for _, f := range fields(new(T)) {
		l.columns = append(l.columns, f.column)
	}
	var found, set []string
	written := append(slices.Clone(l.columns), "proof")
	for i, column := range written {
		if term := fmt.Sprintf("%s = ?%d", column, i+1); i < l.key {
			found = append(found, term)
		} else {
			set = append(set, term)
		}
		if column == "version" {
			found = append(found, fmt.Sprintf("version + 1 = ?%d", i+1))
		}
	}
	insert := fmt.Sprintf(`INSERT INTO %s (%s) VALUES (%s)`, l.name, strings.Join(written, ", "), parameters(len(written)))
	l.insertSQL = insert + ` ON CONFLICT DO NOTHING`
	l.upsertSQL = fmt.Sprintf(`%s ON CONFLICT (%s) DO UPDATE SET %s`, insert, l.keyColumns(), strings.Join(set, ", "))
	l.updateSQL = fmt.Sprintf(`UPDATE %s SET %s WHERE %s`, l.name, strings.Join(set, ", "), strings.Join(found, " AND "))

	tb := &table[T]{layout: &l, fields: fields}
	l.decodes = func(r row) bool { return tb.decode(r, new(T)) == nil }
	return tb
}

// then sets finish.
func (tb *table[T]) then(finish func(*T, verifier, row) error) *table[T] {
	tb.finish = finish
	return tb
}

func (l *layout) keyColumns() string { return strings.Join(l.columns[:l.key], ", ") }

func parameters(n int) string { return "?" + strings.Repeat(", ?", n-1) }

// allTables returns the tables of the database whose rows have proofs. TestEveryColumnIsProved lists the others, with the reasons.
func (db *DB) allTables() []*layout {
	all := []*layout{
		settingTable.layout, accountTable.layout, accountAliasTable.layout, entityTable.layout, policyTable.layout, providerTable.layout,
		profileTable.layout, revocationTable.layout, accessKeyTable.layout, sessionTable.layout, signInTable.layout,
		clusterTable.layout, backupTable.layout, copyTable.layout, keyStoreTable.layout,
		keyTable.layout, aliasTable.layout, grantTable.layout, testTable.layout, discardTable.layout, unclaimedTable.layout,
		controlPolicyTable.layout, targetTable.layout,
	}
	if db.dialect.Machines {
		all = append(all, placeTable.layout)
	}
	return all
}

// stored returns the values of a record as they are stored, followed by their proof.
func (tb *table[T]) stored(t transaction, record *T) (values []any, err error) {
	for _, f := range tb.fields(record) {
		value, err := storedForm(f.at)
		if err != nil {
			return nil, fmt.Errorf("writing %s.%s: %w", tb.name, f.column, err)
		}
		values = append(values, value)
	}
	if err := tb.requireStorableRow(t, values); err != nil {
		return nil, err
	}
	r, err := t.protect(tb.layout, values)
	return append(r.values, r.proof), err
}

// write runs a statement whose parameters are the result of stored, and then more. It returns unchanged if that changes no row.
func (tb *table[T]) write(t transaction, record *T, unchanged error, statement string, more ...any) error {
	values, err := tb.stored(t, record)
	if err != nil {
		return err
	}
	return t.changeOne(unchanged, statement, append(values, more...)...)
}

// insert adds a record, or returns fault.ErrExists.
func (tb *table[T]) insert(t transaction, record *T) error {
	return tb.write(t, record, fault.ErrExists, tb.insertSQL)
}

// put adds or replaces a record.
func (tb *table[T]) put(t transaction, record *T) error {
	return tb.write(t, record, nil, tb.upsertSQL)
}

// update replaces a record and increments version, which is its field. It returns fault.ErrConflict if the row has another version.
func (tb *table[T]) update(t transaction, record *T, version *int64) error {
	*version++
	err := tb.write(t, record, fault.ErrConflict, tb.updateSQL)
	if err != nil {
		*version--
	}
	return err
}
