package sqlstore

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"keyward/internal/services/cloudtrail"
)

// rowsPerStep limits a transaction of a long task. Other changes wait for it, and in a large table
// each row may be on a page of its own.
const rowsPerStep = 1000

// termsPerStep is rowsPerStep for the very small rows of trail_term.
const termsPerStep = 2 * rowsPerStep

// termRow is a row of trail_term: term, last_ms and segment.
type termRow [3]int64

// termRows returns the rows for the Terms of segments, in the table's order.
func termRows(segments ...*cloudtrail.Segment) []termRow {
	size := 0
	for _, s := range segments {
		size += len(s.Terms)
	}

	rows := make([]termRow, 0, size)
	for _, s := range segments {
		for _, term := range s.Terms {
			rows = append(rows, termRow{term, millis(s.Last), s.Seq})
		}
	}

	slices.SortFunc(rows, func(a, b termRow) int {
		if a[0] != b[0] {
			return cmp.Compare(a[0], b[0])
		}
		return slices.Compare(a[1:], b[1:])
	})
	return rows
}

func (d *Dialect) insertTerms() string {
	return `INSERT INTO trail_term (term, last_ms, segment) ` + d.Triples + ` WHERE true ON CONFLICT DO NOTHING`
}

func (d *Dialect) deleteTerms() string {
	return `DELETE FROM trail_term WHERE (term, last_ms, segment) IN (` + d.Triples + `)`
}

func (t transaction) insertTerms(segments ...*cloudtrail.Segment) error {
	return t.changeTerms(t.db.dialect.insertTerms(), termRows(segments...))
}

func (t transaction) deleteTerms(segments ...*cloudtrail.Segment) error {
	return t.changeTerms(t.db.dialect.deleteTerms(), termRows(segments...))
}

func (t transaction) changeTerms(statement string, rows []termRow) error {
	if len(rows) == 0 {
		return nil
	}

	text, err := json.Marshal(rows)
	if err != nil {
		return err
	}
	return t.exec(statement, string(text))
}

// insertTermsInSteps is insertTerms in short transactions.
func (t Trail) insertTermsInSteps(ctx context.Context, segments []*cloudtrail.Segment) error {
	statement := t.dialect.insertTerms()

	for step := range slices.Chunk(termRows(segments...), termsPerStep) {
		err := t.change(ctx, nil, func(tx transaction) error { return tx.changeTerms(statement, step) })
		if err != nil {
			return err
		}
	}
	return nil
}
