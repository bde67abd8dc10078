package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
)

// PlanLog implements cloudtrail.Store.
func (t Trail) PlanLog(ctx context.Context, f *cloudtrail.File, limit int) (some bool, err error) {
	err = t.change(ctx, nil, func(tx transaction) error {
		some = false // a run before may have lost the segments to another node
		// The file gets at least one segment, even if that exceeds the limit, and no more segments than events.
		var last sql.NullInt64
		err := tx.tx.QueryRowContext(tx.ctx, `SELECT MAX(seq) FROM (
				SELECT seq, SUM(count) OVER (ORDER BY seq) - count AS before FROM (
					SELECT seq, count FROM trail_segment WHERE file = 0 AND account = ? AND region = ? ORDER BY seq LIMIT ?
				) AS oldest
			) AS ordered WHERE before < ?`, f.Scope.Account, f.Scope.Region, limit, limit).Scan(&last)
		if err != nil || !last.Valid {
			return err
		}
		last.Int64, err = tx.lastFitting(f.Scope, last.Int64)
		if err != nil {
			return err
		}
		f.Seq, err = tx.insertFile(f)
		if err != nil {
			return err
		}
		some = true
		return tx.exec(`UPDATE trail_segment SET file = ? WHERE file = 0 AND account = ? AND region = ? AND seq <= ?`,
			f.Seq, f.Scope.Account, f.Scope.Region, last.Int64)
	})
	return some, err
}

// trailerPage limits each query for the sizes of segments, because PostgreSQL also computes unread rows.
const trailerPage = 100

// lastFitting returns the last undelivered segment, up to newest, that fits into a log file with those before it. The first one always fits.
func (t transaction) lastFitting(scope arn.Scope, newest int64) (last int64, _ error) {
	type sized struct{ seq, size int64 }
	for total := int64(0); ; {
		rows, err := t.tx.QueryContext(t.ctx, `SELECT seq, substr(data, length(data) - 3) FROM trail_segment
			WHERE file = 0 AND account = ? AND region = ? AND seq > ? AND seq <= ? ORDER BY seq LIMIT ?`, scope.Account, scope.Region, last, newest, trailerPage)
		page, err := collect(rows, err, func(row scanner) (s sized, err error) {
			var trailer []byte
			err = row.Scan(&s.seq, &trailer)
			s.size = cloudtrail.TextSize(trailer)
			return s, err
		})
		for _, s := range page {
			if total += s.size; last != 0 && total > cloudtrail.MaxLogText {
				return last, nil
			}
			last = s.seq
		}
		if err != nil || len(page) < trailerPage {
			return last, err
		}
	}
}

// PlanDigest implements cloudtrail.Store.
func (t Trail) PlanDigest(ctx context.Context, f *cloudtrail.File) error {
	return t.change(ctx, nil, func(tx transaction) (err error) {
		var last int64
		err = tx.tx.QueryRowContext(ctx, `SELECT end_ms FROM trail_file WHERE account = ? AND region = ? AND kind = 'digest'
			ORDER BY seq DESC LIMIT 1`, f.Scope.Account, f.Scope.Region).Scan(&last)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		if last > millis(f.Start) {
			return fault.ErrConflict
		}
		// This read makes the transaction conflict with a replacement of the key, which must know all digests of the old one.
		if _, err := readReplacement(ctx, tx); err != nil {
			return err
		}
		f.Seq, err = tx.insertFile(f)
		if err != nil {
			return err
		}
		return tx.exec(listLogs, f.Seq, f.Scope.Account, f.Scope.Region)
	})
}

// listLogs adds the log files that are in no digest to a new one. Without INDEXED BY, SQLite would scan all log files of the scope.
const listLogs = `UPDATE trail_file INDEXED BY trail_file_digest SET digest = ?
	WHERE kind = 'log' AND digest = 0 AND written = 1 AND account = ? AND region = ?`

func (t transaction) insertFile(f *cloudtrail.File) (seq int64, err error) {
	err = t.tx.QueryRowContext(t.ctx, `INSERT INTO trail_file
		(account, region, kind, path, start_ms, end_ms, digest, written, hash, file_hash, oldest_ms, newest_ms, signature)
		VALUES (?, ?, ?, ?, ?, ?, 0, 0, '', '', 0, 0, '') ON CONFLICT DO NOTHING RETURNING seq`,
		f.Scope.Account, f.Scope.Region, string(f.Kind), f.Path, millis(f.Start), millis(f.End)).Scan(&seq)
	if errors.Is(err, sql.ErrNoRows) {
		err = fault.ErrExists
	}
	return seq, err
}

// Written implements cloudtrail.Store.
func (t Trail) Written(ctx context.Context, f *cloudtrail.File) error {
	var fileHash string
	err := t.change(ctx, nil, func(tx transaction) error {
		err := tx.tx.QueryRowContext(tx.ctx, `UPDATE trail_file
			SET file_hash = CASE WHEN written = 1 AND hash = ?1 THEN file_hash ELSE ?2 END,
				written = 1, hash = ?1, oldest_ms = ?3, newest_ms = ?4, signature = ?5
			WHERE seq = ?6 RETURNING file_hash`,
			f.Hash, f.FileHash, millis(f.Oldest), millis(f.Newest), f.Signature, f.Seq).Scan(&fileHash)
		if errors.Is(err, sql.ErrNoRows) {
			return fault.ErrNotFound
		}
		return err
	})
	if err == nil {
		f.Written = true
		f.FileHash = fileHash
	}
	return err
}

const selectFile = `SELECT seq, account, region, kind, path, start_ms, end_ms, digest, written, hash, file_hash, oldest_ms, newest_ms, signature
	FROM trail_file `

func scanFile(row scanner) (*cloudtrail.File, error) {
	var f cloudtrail.File
	err := row.Scan(&f.Seq, &f.Scope.Account, &f.Scope.Region, &f.Kind, &f.Path, asMillis(&f.Start), asMillis(&f.End), &f.Digest, &f.Written,
		&f.Hash, &f.FileHash, asMillis(&f.Oldest), asMillis(&f.Newest), &f.Signature)
	return &f, err
}

// File implements cloudtrail.Store.
func (t Trail) File(ctx context.Context, seq int64) (*cloudtrail.File, error) {
	f, err := scanFile(t.read.QueryRowContext(ctx, selectFile+`WHERE seq = ?`, seq))
	if err != nil {
		return nil, asNotFound(err)
	}
	return f, nil
}

// Planned implements cloudtrail.Store.
func (t Trail) Planned(ctx context.Context) ([]*cloudtrail.File, error) {
	return queryAll(ctx, t.read, scanFile, selectFile+`WHERE written = 0 ORDER BY seq`)
}

// Contents implements cloudtrail.Store.
func (t Trail) Contents(ctx context.Context, f *cloudtrail.File, yield func(*cloudtrail.Segment) error) error {
	return t.read.snapshot(ctx, func(s *snapshot) error {
		for after := int64(0); ; {
			page, err := s.segments(`SELECT `+foundColumns+` FROM trail_segment s
				WHERE s.file = ? AND s.account = ? AND s.region = ? AND s.seq > ? ORDER BY s.seq LIMIT ?`, f.Seq, f.Scope.Account, f.Scope.Region, after, maxPage)
			for i := 0; err == nil && i < len(page); i++ {
				after, err = page[i].Seq, yield(page[i])
			}
			if err != nil || len(page) < maxPage {
				return err
			}
		}
	})
}

// Listed implements cloudtrail.Store.
func (t Trail) Listed(ctx context.Context, digest *cloudtrail.File) ([]*cloudtrail.File, error) {
	return queryAll(ctx, t.read, scanFile, selectFile+`WHERE kind = 'log' AND digest = ? ORDER BY seq`, digest.Seq)
}

// LastDigest implements cloudtrail.Store.
func (t Trail) LastDigest(ctx context.Context, scope arn.Scope, before int64) (*cloudtrail.File, error) {
	f, err := scanFile(t.read.QueryRowContext(ctx, selectFile+`WHERE account = ? AND region = ? AND kind = 'digest' AND (?3 = 0 OR seq < ?3)
		ORDER BY seq DESC LIMIT 1`, scope.Account, scope.Region, before))
	if err != nil {
		return nil, asNotFound(err)
	}
	return f, nil
}

// LastDelivery implements cloudtrail.Store.
func (t Trail) LastDelivery(ctx context.Context, scope arn.Scope, kind cloudtrail.Kind) (time.Time, error) {
	var end int64
	err := t.read.QueryRowContext(ctx, `SELECT end_ms FROM trail_file WHERE account = ? AND region = ? AND kind = ? AND written = 1
		ORDER BY seq DESC LIMIT 1`, scope.Account, scope.Region, string(kind)).Scan(&end)
	if errors.Is(err, sql.ErrNoRows) {
		err = nil
	}
	return fromMillis(end), err
}

// Undelivered implements cloudtrail.Store.
func (t Trail) Undelivered(ctx context.Context) ([]arn.Scope, error) {
	rows, err := t.read.QueryContext(ctx, `SELECT DISTINCT account, region FROM trail_segment WHERE file = 0 ORDER BY account, region`)
	return collect(rows, err, func(row scanner) (scope arn.Scope, err error) {
		return scope, row.Scan(&scope.Account, &scope.Region)
	})
}

// undigested needs INDEXED BY, as listLogs does.
const undigested = `SELECT account, region, MIN(oldest_ms), MIN(end_ms) FROM trail_file INDEXED BY trail_file_digest
	WHERE kind = 'log' AND digest = 0 AND written = 1 GROUP BY account, region ORDER BY account, region`

// Undigested implements cloudtrail.Store.
func (t Trail) Undigested(ctx context.Context) ([]cloudtrail.Undigested, error) {
	rows, err := t.read.QueryContext(ctx, undigested)
	return collect(rows, err, func(row scanner) (u cloudtrail.Undigested, err error) {
		err = row.Scan(&u.Scope.Account, &u.Scope.Region, asMillis(&u.Event), asMillis(&u.Delivered))
		return u, err
	})
}

// trailAccounts jumps from account to account in the index. DISTINCT would read an entry for each file ever delivered.
const trailAccounts = `WITH RECURSIVE found (account) AS (
		SELECT MIN(account) FROM trail_file
		UNION ALL
		SELECT (SELECT MIN(f.account) FROM trail_file f WHERE f.account > found.account) FROM found WHERE found.account IS NOT NULL
	) SELECT account FROM found WHERE account IS NOT NULL`

// Accounts implements cloudtrail.Store.
func (t Trail) Accounts(ctx context.Context) ([]string, error) {
	return queryAll(ctx, t.read, scanValue[string], trailAccounts)
}

// filePage is the number of files that are read at once.
const filePage = 1000

// Files implements cloudtrail.Store. It reads pages, because there can be many files, and the time of each query is limited.
func (t Trail) Files(ctx context.Context, after int64, yield func(*cloudtrail.File) error) error {
	for {
		page, err := queryAll(ctx, t.read, scanFile, selectFile+`WHERE seq > ? ORDER BY seq LIMIT ?`, after, filePage)
		if err != nil {
			return err
		}
		for _, f := range page {
			if err := yield(f); err != nil {
				return err
			}
			after = f.Seq
		}
		if len(page) < filePage {
			return nil
		}
	}
}
