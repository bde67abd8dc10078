package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"math"
	"strconv"
	"strings"
	"time"

	"keyward/internal/services/cloudtrail"
)

// A search reads the segments with a term in the order of trail_term's index, the latest first. Those that end long after the search's end
// may still begin before it, so two other indexes find them: one has the few that are longer than cloudtrail.MaxSpan, and the other has segments
// that are longer than shortSpan, of which an hour has few. So a search begins shortly after its end, however many segments are newer.

const shortSpan = time.Minute

const (
	foundColumns = segmentColumns + `, s.parts`
	// withTerm has one of the segments with a term that come after a position. SQLite keeps the order of the tables in a CROSS JOIN: it must
	// read trail_term first, whose index has the wanted order. A merge by release 0.4.0 leaves the terms that it does not know, with the
	// segment's earlier end. They must not find it a second time.
	withTerm = ` FROM trail_term t CROSS JOIN trail_segment s
		WHERE s.seq = t.segment AND s.last_ms <= t.last_ms AND t.term = ? AND t.last_ms >= ? AND (t.last_ms, t.segment) < (?, ?) AND s.first_ms <= ?`
	searchSegments = `SELECT ` + foundColumns + withTerm
	newestFirst    = ` ORDER BY t.last_ms DESC, t.segment DESC LIMIT `

	// longSegments and mediumSegments select segments that begin before a time and end much later. Their first conditions match the partial indexes.
	longSegments = `SELECT ` + foundColumns + ` FROM trail_segment s
		WHERE s.last_ms - s.first_ms > 3600000 AND s.first_ms <= ? AND s.last_ms > ?`
	mediumSegments = `SELECT ` + foundColumns + ` FROM trail_segment s
		WHERE s.last_ms - s.first_ms > 60000 AND s.first_ms <= ? AND s.last_ms > ? AND s.last_ms <= ?`
	// segmentsWithID selects those with an ID that does not have the time of the event.
	segmentsWithID = `SELECT ` + foundColumns + ` FROM trail_segment s WHERE length(s.ids) > 0 AND s.last_ms >= ? AND s.first_ms <= ?`
	latestFirst    = ` ORDER BY s.last_ms DESC, s.seq DESC`
)

// snapshot reads segments in one state of the database.
type snapshot struct {
	transaction *sql.Tx
	timer       *time.Timer
	limit       time.Duration
	ctx         context.Context // of the transaction
}

// snapshot calls read with the present state of the database. The transaction and each of its queries have the reader's time limit.
func (r reader) snapshot(ctx context.Context, read func(*snapshot) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &snapshot{ctx: ctx, limit: cmp.Or(r.limit, math.MaxInt64)}
	s.timer = time.AfterFunc(s.limit, func() { cancel(errSlow) })
	defer s.timer.Stop()
	if s.transaction, err = r.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}); err != nil {
		return explainSlow(ctx, err)
	}
	s.timer.Stop()
	err = read(s)
	_ = s.transaction.Rollback() // it changed nothing
	return explainSlow(ctx, err)
}

// limited starts the time limit of a query. The caller may take its time between queries.
func (s *snapshot) limited() (end func()) { return s.limitedTo(0) }

// limitedTo is limited for a query that may need more than the usual time.
func (s *snapshot) limitedTo(limit time.Duration) (end func()) {
	s.timer.Reset(max(s.limit, limit))
	return func() { s.timer.Stop() }
}

func (s *snapshot) segments(query string, args ...any) ([]*cloudtrail.Segment, error) {
	defer s.limited()()
	return queryAll(s.ctx, s.transaction, scanFound, query, args...)
}

func scanFound(row scanner) (*cloudtrail.Segment, error) {
	var parts []byte
	s, err := scanSegmentAnd(row, &parts)
	s.Parts = parts
	return s, err
}

// maxPage is how many segments Search reads at once, at most.
const maxPage = 16

// Search implements cloudtrail.Store.
func (t Trail) Search(ctx context.Context, q cloudtrail.Search, yield func(*cloudtrail.Segment) (bool, error)) error {
	return t.read.snapshot(ctx, func(s *snapshot) error {
		deferred, err := t.searchSummaries(s, q)
		if err != nil {
			return err
		}

		matches := deferredMatches{view: trailView{s}, waiting: deferred, yield: yield}
		if err := t.searchIndex(s, q, matches.add); err != nil {
			return err
		}
		_, err = matches.add(nil)
		return err
	})
}

// searchIndex reads pages, because PostgreSQL sends all rows even if only the first are needed. Segments can
// be large, and most searches need one, so the first page has one and each further page twice as many.
func (t Trail) searchIndex(s *snapshot, q cloudtrail.Search, yield func(*cloudtrail.Segment) (bool, error)) error {
	first, err := t.searchFirst(s, q)
	if err != nil {
		return err
	}
	if more, err := yieldAll(first, yield); err != nil || !more || len(q.ID) > 0 {
		return err
	}
	lastMs, seq := millis(q.End.Add(shortSpan)), int64(math.MaxInt64)
	for size := 1; ; size = min(2*size, maxPage) {
		page, err := t.searchPage(s, q, lastMs, seq, size)
		if err != nil {
			return err
		}
		if more, err := yieldAll(page, yield); err != nil || !more || len(page) < size {
			return err
		}
		lastMs, seq = millis(page[size-1].Last), page[size-1].Seq
	}
}

func yieldAll(found []*cloudtrail.Segment, yield func(*cloudtrail.Segment) (bool, error)) (more bool, err error) {
	for _, s := range found {
		if more, err := yield(s); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// searchFirst returns all segments with an ID or, for other searches, the long and medium ones, which come before the pages.
func (t Trail) searchFirst(s *snapshot, q cloudtrail.Search) ([]*cloudtrail.Segment, error) {
	if len(q.ID) > 0 {
		return s.withTerms(q.Terms, segmentsWithID+` AND `+t.dialect.Find+`(s.ids, ?) > 0`, millis(q.Start), millis(q.End), q.ID)
	}
	later := millis(q.End.Add(cloudtrail.MaxSpan))
	long, err := s.withTerms(q.Terms, longSegments, millis(q.End), later)
	if err != nil {
		return nil, err
	}
	medium, err := s.withTerms(q.Terms, mediumSegments, millis(q.End), millis(q.End.Add(shortSpan)), later)
	return append(long, medium...), err
}

// withTerms returns the segments of a query that have one of the terms, the latest first.
func (s *snapshot) withTerms(terms []int64, query string, args ...any) ([]*cloudtrail.Segment, error) {
	for _, term := range terms {
		args = append(args, term)
	}
	return s.segments(query+` AND EXISTS (SELECT 1 FROM trail_term t WHERE t.last_ms = s.last_ms AND t.segment = s.seq
		AND t.term IN (?`+strings.Repeat(`, ?`, len(terms)-1)+`))`+latestFirst, args...)
}

// searchPage returns the first segments after a position.
func (t Trail) searchPage(s *snapshot, q cloudtrail.Search, lastMs, seq int64, size int) ([]*cloudtrail.Segment, error) {
	limit := strconv.Itoa(size)
	if len(q.Terms) == 1 {
		return s.segments(searchSegments+newestFirst+limit, q.Terms[0], millis(q.Start), lastMs, seq, millis(q.End))
	}
	// It reads the first segments with each term, because a term can have thousands.
	var parts []string
	var args []any
	for _, term := range q.Terms {
		parts = append(parts, `SELECT seq FROM (SELECT s.seq`+withTerm+newestFirst+limit+`) AS one`)
		args = append(args, term, millis(q.Start), lastMs, seq, millis(q.End))
	}
	return s.segments(`SELECT `+foundColumns+` FROM trail_segment s WHERE s.seq IN (`+strings.Join(parts, ` UNION `)+`)`+latestFirst+` LIMIT `+limit, args...)
}
