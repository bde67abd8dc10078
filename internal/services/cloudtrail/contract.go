package cloudtrail

import (
	"context"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
)

// Store stores the trail. It keeps times to the millisecond.
type Store interface {
	// Waiting calls yield with batches of events that are not packed yet, in their stored form, oldest first. It stops if
	// yield returns false or when it has read enough. It includes all calls answered before. It returns how far it came
	// and whether there may be more events. The caller may keep the lines.
	Waiting(ctx context.Context, yield func(lines []byte) bool) (upTo Mark, more bool, err error)
	// Pack adds segments with their terms and counts and deletes the events that Waiting has read, in one transaction. It returns
	// fault.ErrConflict, and changes nothing, if another node has packed some of them.
	Pack(ctx context.Context, segments []*Segment, upTo Mark) error
	// Backlog returns the approximate size, in bytes, of the events that are not packed yet.
	Backlog() int64
	// LostUntil returns the time of the last restore or reported loss of events, or zero.
	LostUntil(ctx context.Context) (time.Time, error)
	// Search calls yield with the matching segments until it returns false. They are sorted by Last, then by Seq,
	// latest first. It finds each event once, also while segments are merged.
	Search(ctx context.Context, q Search, yield func(*Segment) (bool, error)) error
	// Expired returns at most limit segments whose Last is before t and whose log file was written. With undelivered, it also
	// returns others, unless a file was planned since t.
	Expired(ctx context.Context, t time.Time, undelivered bool, limit int) ([]*Segment, error)
	// Archived returns at most limit segments, the oldest first, whose log file is written, is in a
	// written digest, and has only events before t. With undelivered, it adds those in no file.
	Archived(ctx context.Context, t time.Time, undelivered bool, limit int) ([]*Segment, error)
	// Removable returns at most limit segments whose Last is before e.Before, and that are in no file or in one that e removes.
	Removable(ctx context.Context, e Early, limit int) ([]*Segment, error)
	// Prune deletes segments and their terms, which must be set. It also deletes the uses of keys before the day of the newest one and the
	// minutes up to each one, and raises View.Pruned.
	Prune(ctx context.Context, segments []*Segment) error
	// PruneForSweep is like Prune, but leaves the terms and uses to Sweep.
	PruneForSweep(ctx context.Context, segments []*Segment) error
	// Unswept returns the latest day before a given one for which PruneForSweep has left work.
	Unswept(ctx context.Context, before int64) (day int64, found bool, err error)
	// Sweep deletes all terms and uses up to the end of a day, in many transactions. If it is
	// interrupted, Unswept still returns the day.
	Sweep(ctx context.Context, day int64) error

	Extent(ctx context.Context) (Extent, error)
	// Volume estimates the size of the segments whose Last is between two times.
	Volume(ctx context.Context, from, to time.Time) (Volume, error)

	// Settled returns the last number that a segment got, and waits until no transaction can add a segment with this or a smaller number.
	Settled(ctx context.Context) (int64, error)
	// View calls read with the present state of the segments.
	View(ctx context.Context, read func(View) error) error

	// Deferred counts the events of segments with a Summary. Search, KeyUses and DayTotal include them.
	Deferred(ctx context.Context) (int64, error)
	// IndexDeferred moves all summaries into the index, in many transactions. It may be interrupted
	// between any two, and readers get the same results throughout.
	IndexDeferred(ctx context.Context) error

	// Unindexed returns at most limit segments whose uses of keys are neither counted nor deferred,
	// the newest first. Earlier releases have packed them.
	Unindexed(ctx context.Context, limit int) ([]*Segment, error)
	// Uncounted is like Unindexed, but also returns the segments that release 0.4.0 has packed or merged. They may lack terms and minutes.
	Uncounted(ctx context.Context, limit int) ([]*Segment, error)
	// Index adds the terms, uses and minutes that such segments lack.
	Index(ctx context.Context, segments []*Segment) error
	// KeyUses returns the uses of a key from one day to another, both inclusive, the newest first.
	KeyUses(ctx context.Context, scope arn.Scope, keyID string, first, last int64) ([]KeyUse, error)
	// DayTotal sums up the uses of a scope's keys on a day.
	DayTotal(ctx context.Context, scope arn.Scope, day int64) (DayTotal, error)
	// Minutes returns the minutes with calls from one to another, both inclusive, the oldest first.
	Minutes(ctx context.Context, scope arn.Scope, first, last int64) ([]Minute, error)

	// Small returns successive segments of one scope and file whose Parts are empty, sorted by Seq. It prefers the newest files. Segments that
	// are in no file count only if their Last is before t, because a file may soon get them.
	Small(ctx context.Context, t time.Time) ([]*Segment, error)
	// Merge replaces segments, whose terms must be set, by one with the Seq of the first, in one transaction. It returns fault.ErrConflict,
	// and changes nothing, if one of them has changed.
	Merge(ctx context.Context, parts []*Segment, merged *Segment) error

	// PlanLog assigns the oldest segments of f.Scope that are in no file to f, until these have limit events or the next one would
	// exceed MaxLogText. It sets f.Seq and reports whether there were any segments.
	PlanLog(ctx context.Context, f *File, limit int) (bool, error)
	// PlanDigest assigns all written log files of f.Scope that are in no digest to f, and sets f.Seq. It returns fault.ErrConflict
	// if another digest of f.Scope ends after f.Start, because another node was first.
	PlanDigest(ctx context.Context, f *File) error
	// Planned lists the files that may be incomplete or missing on disk, oldest first.
	Planned(ctx context.Context) ([]*File, error)
	// Written records that the file is durable, and stores the fields that are known since then.
	// If another node has recorded the same text, its FileHash stays, and f gets it.
	Written(ctx context.Context, f *File) error
	LogContents
	// Listed returns a digest's log files in order.
	Listed(ctx context.Context, digest *File) ([]*File, error)
	// LastDigest returns the scope's newest digest that was planned before the file with number before, or
	// fault.ErrNotFound. Zero means the newest digest of all.
	LastDigest(ctx context.Context, scope arn.Scope, before int64) (*File, error)
	// LastDelivery returns the End of the scope's newest written file of a kind, or zero.
	LastDelivery(ctx context.Context, scope arn.Scope, kind Kind) (time.Time, error)
	// Undelivered lists the scopes with segments that are in no file.
	Undelivered(ctx context.Context) ([]arn.Scope, error)
	// Undigested lists the scopes with written log files that are in no digest.
	Undigested(ctx context.Context) ([]Undigested, error)
	// Accounts lists the accounts that have files, sorted.
	Accounts(ctx context.Context) ([]string, error)
	// File returns the file with a number, or fault.ErrNotFound.
	File(ctx context.Context, seq int64) (*File, error)
	// Files calls yield with all files whose number is greater than after, oldest first.
	Files(ctx context.Context, after int64, yield func(*File) error) error
	WritableSettings
	// ChangeSettings runs change in a transaction with the event, which may be nil. It may run it
	// several times.
	ChangeSettings(ctx context.Context, event *audit.Event, change func(WritableSettings) error) error
	// InitSetting stores a small value unless there is one, and returns the stored one.
	InitSetting(ctx context.Context, name string, value []byte) (stored []byte, err error)
}

// LogContents has the records of log files.
type LogContents interface {
	// Contents calls yield with a log file's segments in order, also while they are merged. It keeps only a few in memory.
	Contents(ctx context.Context, f *File, yield func(*Segment) error) error
}

// View is one state of the segments of all scopes. Methods that return a Seq return 0 if there is no such segment.
type View interface {
	// First returns the smallest Seq of the segments whose Last is not before since.
	First(since time.Time) (int64, error)
	// Last returns the greatest Seq.
	Last() (int64, error)
	// FirstSmall returns the smallest Seq of the segments whose Parts are empty.
	FirstSmall() (int64, error)
	// Outlines returns at most limit segments from a Seq on, in order. Only Seq, Count and Parts are set.
	Outlines(from int64, limit int) ([]*Segment, error)
	// Merged returns the outlines of all segments with several parts in a range of Seq, and perhaps others in this range.
	Merged(from, before int64) ([]*Segment, error)
	// Segment returns a segment that exists.
	Segment(seq int64) (*Segment, error)
	// Pruned returns the greatest Segment.LastPart of the pruned segments, or 0.
	Pruned() (int64, error)
}

// Settings returns small values, or fault.ErrNotFound.
type Settings interface {
	Setting(ctx context.Context, name string) ([]byte, error)
}

// WritableSettings also stores small values.
type WritableSettings interface {
	Settings
	PutSetting(ctx context.Context, name string, value []byte) error
}

// Mark says which stored events were read. Events of changes are numbered separately from all other events.
type Mark struct {
	// Changes are the numbers of the events of changes. A database may commit a change after others with larger numbers, so the
	// largest number that was read does not identify the events that were read.
	Changes []Numbers
	// Call is the last number of the events of all other calls.
	Call int64
	// Start and End are positions in the whole log. Events up to Start are packed already. No answered call has its
	// event after End.
	Start, End int64
	// MeanSize is the size of a batch, in bytes, if Store.Backlog is estimated from the number of batches.
	MeanSize int64
}

// Numbers are consecutive numbers.
type Numbers struct{ First, Last int64 }

// AddChange adds the number of an event of a change.
func (m *Mark) AddChange(n int64) {
	if last := len(m.Changes) - 1; last >= 0 && m.Changes[last].Last == n-1 {
		m.Changes[last].Last = n
		return
	}
	m.Changes = append(m.Changes, Numbers{n, n})
}

// Search selects the segments that have one of Terms and events between Start and End, both inclusive.
type Search struct {
	Terms      []int64
	ID         []byte // prefix of an event ID that must be in Segment.IDs; nil for any
	Start, End time.Time

	// InSummary also selects the deferred segments of Scope whose summary contains one of its items.
	InSummary [][]byte
	Scope     arn.Scope
}

// Undigested describes the log files of a scope that are in no digest. The times are zero if there are none.
type Undigested struct {
	Scope     arn.Scope
	Event     time.Time // of the oldest event
	Delivered time.Time // when the oldest file was delivered
}

// Kind is the kind of a delivered file.
type Kind string

// The kinds.
const (
	Log    Kind = "log"
	Digest Kind = "digest"
)

// File is a delivered or planned file.
type File struct {
	Seq    int64 // assigned by storage; larger is later
	Scope  arn.Scope
	Kind   Kind
	Path   string    // relative to the trail's directory, with slashes: CloudTrail's object key
	Start  time.Time // start of a digest's time range
	End    time.Time // end of a digest's time range, or a log file's time of delivery
	Digest int64     // the digest that lists a log file; 0 until one does

	Written   bool      // the following fields are set once this is true
	Hash      string    // hex SHA-256 of the text
	FileHash  string    // hex SHA-256 of the first compressed copy; digests contain it, but nothing compares it
	Oldest    time.Time // of the events; zero if a digest lists no file
	Newest    time.Time
	Signature string // of a digest, in hex
}
