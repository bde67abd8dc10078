// Package salvage selects the intact and recent rows with events for a copy of a database. Events are most of a
// database, so most damage is among them. It must not keep a backup from saving the keys.
package salvage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
)

// The tables whose rows cannot be computed again.
const (
	Batches  = "audit_batch"
	Files    = "trail_file"
	Segments = "trail_segment"
)

var (
	// Originals are Batches, Files and Segments.
	Originals = []string{Batches, Files, Segments}
	// Derived are the tables that the trail computes from its segments.
	Derived = []string{"kms_key_use", "trail_minute", Terms}
)

// Database reads one state of a database. A position is a number by which it finds a row without an index.
type Database interface {
	// Sound reports whether the structure of a table is intact.
	Sound(ctx context.Context, table string) (bool, error)
	// End returns a position after which the table has no row.
	End(ctx context.Context, table string) (int64, error)
	// Between selects the position and all columns of the rows from first to last that meet the condition.
	Between(ctx context.Context, table, condition string, first, last int64) (*sql.Rows, error)
	// Tolerate returns nil if damage caused the error of a query, and allows further queries. It returns other errors.
	Tolerate(ctx context.Context, err error) error
	// Lines returns the events in a row of Batches.
	Lines(row map[string]any) ([]byte, error)
}

// Survey looks for damage in a database.
type Survey struct {
	Database Database
	MaxSkip  int64 // limits the positions that Intact gives up at once; 0 means no limit
	Damage
	Skipped int64 // the unreadable positions in the last call of Intact
	// Bad and Unreadable describe the table of the last call of Intact: the seq of its damaged rows, and whether it has others.
	Bad        []int64
	Unreadable bool
	positions  map[int64]int64 // by seq, which a flipped bit can give to two rows
}

// Sound is Database.Sound, and notes a damaged table.
func (s *Survey) Sound(ctx context.Context, table string) (bool, error) {
	sound, err := s.Database.Sound(ctx, table)
	if err != nil {
		return false, s.tolerate(ctx, table, err)
	}
	if !sound {
		s.note(table)
	}
	return sound, nil
}

func (s *Survey) tolerate(ctx context.Context, table string, err error) error {
	if err := s.Database.Tolerate(ctx, err); err != nil {
		return fmt.Errorf("reading the table %s: %w", table, err)
	}
	s.note(table)
	return nil
}

// Intact returns the positions of the intact rows that meet the condition, in one of the Originals. It notes the others.
func (s *Survey) Intact(ctx context.Context, table, condition string) (intact []int64, err error) {
	if _, err := s.Sound(ctx, table); err != nil {
		return nil, err
	}
	end, err := s.Database.End(ctx, table)
	if err != nil {
		return nil, err
	}
	intact, s.positions = []int64{}, map[int64]int64{}
	s.Bad, s.Unreadable, s.Skipped = nil, false, 0
	failures := 0
	fails := func(position int64) bool {
		_, err := s.read(ctx, table, condition, position, position)
		return err != nil && s.tolerate(ctx, table, err) == nil
	}
	// search halves a range that cannot be read, down to single rows. After many failures, it gives up a range whose ends both fail.
	var search func(first, last int64) error
	search = func(first, last int64) error {
		found, err := s.read(ctx, table, condition, first, last)
		if err == nil {
			intact = append(intact, found...)
			return nil
		}
		if err := s.tolerate(ctx, table, err); err != nil {
			return err
		}
		failures++
		span := max(min(last, end)-first, 0) + 1
		maySkip := s.MaxSkip == 0 || span <= s.MaxSkip
		hopeless := failures > 1000 && maySkip && fails(first) && fails(min(last, end))
		if hopeless || span == 1 {
			s.Skipped += span
			s.NoteUnreadable(table)
			return nil
		}
		middle := (first + min(last, end)) / 2
		if err := search(first, middle); err != nil {
			return err
		}
		return search(middle+1, last)
	}
	err = search(0, math.MaxInt64) // with a limit, a row with a damaged position could end the range early
	slices.Sort(intact)
	return slices.Compact(intact), err
}

// read returns the positions of the intact rows in a range, and notes the others.
func (s *Survey) read(ctx context.Context, table, condition string, first, last int64) (intact []int64, err error) {
	rows, err := s.Database.Between(ctx, table, condition, first, last)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	columns, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	var position int64
	values, targets := make([]any, len(columns)), []any{&position}
	for n := 1; n < len(columns); n++ {
		targets = append(targets, &values[n])
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		if s.examine(table, position, columns[1:], values[1:]) {
			intact = append(intact, position)
		}
	}
	return intact, rows.Err()
}
