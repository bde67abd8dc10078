package cloudtrail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/arn"
)

// Limits for reading one file, in bytes. They are much larger than any delivered file.
const (
	maxFile    = 512 << 20 // of a digest, both compressed and uncompressed
	maxSidecar = 64 << 10
)

// Source is the input of Verify. If Store is nil, files are verified without the database. Then Verify cannot detect
// that the newest ones were removed.
type Source struct {
	Dir   string // the trail's directory
	Keys  []PublicKey
	Store interface {
		Settings
		Files(ctx context.Context, after int64, yield func(*File) error) error
		LogContents
	}
	From, To time.Time // zero means no limit; other digests and their files are not verified
	Now      time.Time
	// Shared is set if several nodes deliver files. Those that another node has just delivered may still be missing.
	Shared bool
}

// Finding is a problem in the trail.
type Finding struct {
	Path string // relative to the trail's directory
	What string
}

// Report is the result of Verify.
type Report struct {
	Digests, Logs, Records int
	Undigested             int // log files that are in no digest yet
	Removed                Removed
	RemovedBefore          time.Time // see Service.RemoveEarly
	ExpiredBefore          time.Time // earlier events may be only in the files; see boundary.go
	Repairs                []Repair  // in the verified log files
	Findings               []Finding
}

// Verify checks the trail's files: the chain and signatures of the digests, the hashes of all files, and that no files
// were removed or added. With a Store it also checks that the searchable events are those in the files. It returns an
// error only if something cannot be checked. Files that are delivered meanwhile cause no findings.
func Verify(ctx context.Context, s Source) (Report, error) {
	v := verifier{Source: s, paths: map[string]bool{}, digests: map[arn.Scope][]*chained{}, listed: map[string]bool{}, known: map[string]*File{}}
	v.spans = map[string]eventSpan{}
	v.matching = map[*File]bool{}
	// List files first: each file is recorded in the database before it is written, so all files found now will be
	// known.
	if err := v.walk(); err != nil {
		return v.report, err
	}
	if err := v.readKnown(ctx); err != nil {
		return v.report, err
	}
	for _, scope := range v.scopes() {
		v.verifyChain(v.digests[scope])
	}
	v.verifyUnlisted()
	err := v.verifyKnown(ctx)
	if err == nil && v.Store != nil {
		err = v.readEarly(ctx) // last, because events may have been removed meanwhile
	}
	v.forgiveEarly()
	v.forgiveExpired()
	v.report.RemovedBefore = v.early.Before
	v.forgiveRemoved()
	slices.SortStableFunc(v.report.Findings, func(a, b Finding) int { return cmp.Compare(a.Path, b.Path) })
	return v.report, err
}

type verifier struct {
	Source
	paths   map[string]bool // paths of all files
	digests map[arn.Scope][]*chained
	listed  map[string]bool // log files that are listed in a digest
	known   map[string]*File
	report  Report

	spans map[string]eventSpan // of the log files in verified digests; nil if it is not needed
	// matching has the log files whose text is known to have the database's hash, so that they are
	// decompressed only once. It is nil if it is not needed.
	matching map[*File]bool

	early     Early // see earlySetting
	mayRemove bool  // the present key has signed early; a retired one may be stolen

	expired expiries // see boundarySetting
}

// chained is a digest file. file is nil if it could not be read.
type chained struct {
	path string
	end  time.Time
	file *digestFile
	hash string
	meta metadata
}

func (v *verifier) addFinding(path, format string, args ...any) {
	v.report.Findings = append(v.report.Findings, Finding{path, fmt.Sprintf(format, args...)})
}

// walk lists all files and sorts the digests by time.
func (v *verifier) walk() error {
	err := filepath.WalkDir(v.Dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // no trail yet, or a temporary file that is gone again
		}
		if err != nil || d.IsDir() {
			return err
		}
		relative, err := filepath.Rel(v.Dir, path)
		v.paths[filepath.ToSlash(relative)] = true
		return err
	})
	for path := range v.paths {
		if kind, scope, at, ok := readPath(path); ok && kind == Digest {
			v.digests[scope] = append(v.digests[scope], &chained{path: path, end: at})
		}
	}
	for _, chain := range v.digests {
		slices.SortFunc(chain, func(a, b *chained) int { return a.end.Compare(b.end) })
	}
	return err
}

func (v *verifier) scopes() []arn.Scope {
	return slices.SortedFunc(maps.Keys(v.digests), func(a, b arn.Scope) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Region, b.Region))
	})
}

func (v *verifier) readKnown(ctx context.Context) error {
	if v.Store == nil {
		return nil
	}
	return v.Store.Files(ctx, 0, func(f *File) error {
		v.known[f.Path] = f
		return nil
	})
}

// pending reports whether a file is being written.
func (v *verifier) pending(path string) bool {
	f := v.known[withoutSidecar(path)]
	return f != nil && !f.Written
}

// within reports whether a time span overlaps the range to verify.
func (v *verifier) within(start, end time.Time) bool {
	tooEarly := !v.From.IsZero() && end.Before(v.From)
	tooLate := !v.To.IsZero() && start.After(v.To)
	return !tooEarly && !tooLate
}

// beforeRange reports whether a file was delivered before the range to verify. The first digest in the range names such files, which an
// operator may have removed.
func (v *verifier) beforeRange(path string) bool {
	kind, _, at, ok := readPath(path)
	if f := v.known[path]; f != nil {
		at = f.End
	} else if kind == Log { // its name has only the minute
		at = at.Add(time.Minute - time.Nanosecond)
	}
	return ok && at.Before(v.From)
}

// verifyChain verifies the digests of one scope, oldest first.
func (v *verifier) verifyChain(chain []*chained) {
	var previous *chained
	for _, c := range chain {
		if v.pending(c.path) {
			continue
		}
		if c.end.Before(v.From) {
			// Read it because the first digest in the range refers to it.
			v.withoutFindings(func() { v.read(c) })
			previous = c
			continue
		}
		if !v.To.IsZero() && c.end.After(v.To) && previous != nil && !previous.end.Before(v.To) {
			return
		}
		v.report.Digests++
		if v.read(c); c.file != nil {
			v.verifySignature(c)
			v.verifyLink(c, previous)
			v.verifyLogs(c)
		}
		previous = c
	}
}

// withoutFindings calls look and discards its findings.
func (v *verifier) withoutFindings(look func()) {
	before := v.report.Findings
	look()
	v.report.Findings = before
}

// read reads a digest and its sidecar.
func (v *verifier) read(c *chained) {
	var text []byte
	raw, err := v.bytes(c.path, maxFile)
	if err == nil {
		text, err = gunzip(new(bytes.Buffer), raw, maxFile)
	}
	if errors.Is(err, fs.ErrNotExist) {
		v.addFinding(c.path, "missing: it was delivered")
		return
	}
	if err != nil {
		v.addFinding(c.path, "changed: %v", err)
		return
	}
	side, err := v.bytes(sidecar(c.path), maxSidecar)
	if err != nil {
		v.addFinding(sidecar(c.path), "missing or unreadable, so the digest's signature cannot be checked: %v", err)
		return
	}
	c.meta, err = readMetadata(side)
	if err != nil {
		v.addFinding(sidecar(c.path), "changed: %v", err)
		return
	}
	d, err := readDigest(text)
	if err != nil {
		v.addFinding(c.path, "changed: %v", err)
		return
	}
	c.file, c.hash = d, hexSHA256(text)
}

// file returns the name of a file in the directory, even for a path that begins with "..".
func (v *verifier) file(path string) string { return filepath.Join(v.Dir, filepath.Clean("/"+path)) }

// bytes reads a file with at most limit bytes.
func (v *verifier) bytes(path string, limit int64) (all []byte, err error) {
	err = v.stream(path, limit, func(file io.Reader) (err error) {
		all, err = io.ReadAll(file)
		return err
	})
	return all, err
}

// stream calls read with a file of at most limit bytes. Someone may have replaced the file by
// anything, even by a link to a file outside of the directory.
func (v *verifier) stream(path string, limit int64, read func(io.Reader) error) (err error) {
	folder, err := os.OpenRoot(v.Dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	path = filepath.FromSlash(path)
	info, err := folder.Stat(path)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("not a regular file") // reading a pipe would block
	case info.Size() > limit:
		return fmt.Errorf("%d bytes long, but the maximum for this type of file is %d", info.Size(), limit)
	}
	file, err := folder.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(read(file), file.Close())
}

func (v *verifier) verifySignature(c *chained) {
	d := c.file
	if d.Object != c.path {
		v.addFinding(c.path, "moved: it was delivered as %s/%s", d.Bucket, d.Object)
	}
	i := slices.IndexFunc(v.Keys, func(k PublicKey) bool { return k.Fingerprint == d.PublicKeyFingerprint })
	if i < 0 {
		v.addFinding(c.path, "signed with the unknown key %s", d.PublicKeyFingerprint)
		return
	}
	k, f := &v.Keys[i], v.known[c.path]
	lateByTime := k.Retired && c.end.After(k.To)
	lateByOrder := f != nil && k.retiredBefore(f.Seq)
	if lateByTime || lateByOrder {
		v.addFinding(c.path, "forged: signed with the key %s, which was replaced before it, by %s", k.Fingerprint, instant(k.To))
	}
	if err := v.Keys[i].verify(d.toSign(c.hash), c.meta.Signature); err != nil || c.meta.Algorithm != signatureName {
		v.addFinding(c.path, "changed: the signature does not match")
	}
}

// hasHashOf reports whether c has the hash and the signature of the digest before it.
func (c *chained) hasHashOf(previous *chained) bool {
	return aws.ToString(c.file.PreviousHashValue) == previous.hash &&
		aws.ToString(c.file.PreviousSignature) == previous.meta.Signature
}

// verifyLink checks that c refers to previous, the digest before it.
func (v *verifier) verifyLink(c, previous *chained) {
	named := aws.ToString(c.file.PreviousObject)
	found := previous != nil && previous.path == named
	switch {
	case named == "" && previous != nil:
		v.addFinding(c.path, "begins a new chain, though %s is before it", previous.path)
	case named != "" && !found:
		if !v.beforeRange(named) {
			v.addFinding(named, "missing: %s lists it as the previous digest", c.path)
		}
	case previous != nil && previous.file != nil && !c.hasHashOf(previous):
		v.addFinding(previous.path, "changed: %s records a different hash or signature for it", c.path)
	}
}

func (v *verifier) verifyLogs(c *chained) {
	for _, l := range c.file.LogFiles {
		if v.listed[l.Object] {
			v.addFinding(l.Object, "listed by two digests, one of them %s", c.path)
		}
		v.listed[l.Object] = true
		v.noteSpan(l, c.path)
		v.verifyLog(l.Object, l.HashValue, c.path)
	}
}

// verifyLog compares a log file with the hash in by, which is a digest or the database.
func (v *verifier) verifyLog(path, hash, by string) {
	var records int
	var repairs []Repair
	text, err := v.readLog(path, func(record []byte) error {
		records, repairs = records+1, appendRepair(repairs, record)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		if !v.beforeRange(path) {
			v.addFinding(path, "missing: %s lists it", by)
		}
		return
	}
	v.report.Logs++
	switch {
	case err != nil:
		v.addFinding(path, "changed: %v", err)
	case text != hash:
		v.addFinding(path, "changed: the SHA-256 of its text is %s, %s says %s", text, by, hash)
	default:
		if f := v.known[path]; f != nil && v.matching != nil {
			v.matching[f] = f.Hash == text
		}
		v.report.Records += records
		v.report.Repairs = append(v.report.Repairs, repairs...)
	}
}

// verifyUnlisted checks the files that are in no verified digest.
func (v *verifier) verifyUnlisted() {
	for path := range v.paths {
		kind, scope, at, ok := readPath(withoutSidecar(path))
		switch {
		case strings.HasPrefix(strings.TrimPrefix(path, "."), removedName): // see forgiveRemoved, which a temporary file does not matter to
		case v.listed[path] || v.pending(path) || v.temporary(path):
		case strings.HasSuffix(path, conflictSuffix):
			v.addFinding(path, "conflict: the database's version of a file that already existed")
		case !ok:
			v.addFinding(path, "not part of the trail")
		case strings.HasSuffix(path, ".sig"):
			if kind != Digest || !v.paths[withoutSidecar(path)] {
				v.addFinding(path, "belongs to no digest")
			}
		case kind == Log && v.within(at, at):
			v.verifyUndigested(path, scope, at)
		}
	}
}

// temporary reports whether a file is a temporary one that will be renamed when it is complete.
func (v *verifier) temporary(path string) bool {
	slash := strings.LastIndexByte(path, '/')
	name, hidden := strings.CutPrefix(path[slash+1:], ".")
	i := strings.Index(name, ".json.gz")
	return hidden && i >= 0 && v.pending(path[:slash+1]+name[:i]+".json.gz")
}

// verifyUndigested checks a log file that is in no digest of the range. Either the next digest will list it, or
// keyward did not write it.
func (v *verifier) verifyUndigested(path string, scope arn.Scope, at time.Time) {
	f := v.known[path]
	switch chain := v.digests[scope]; {
	case f != nil && f.Digest != 0 && !v.To.IsZero():
		v.verifyLog(path, f.Hash, "the database") // listed in a digest after the range
	case f != nil:
		v.report.Undigested++
		v.verifyLog(path, f.Hash, "the database")
	case v.Store != nil:
		v.addFinding(path, "added: the database has no record of this file")
	case len(chain) > 0 && at.Before(chain[len(chain)-1].end.Truncate(time.Minute)) && v.To.IsZero():
		v.addFinding(path, "added: no digest lists it")
	default:
		v.report.Undigested++
	}
}

// verifyKnown compares the database's list of files with the files on disk.
func (v *verifier) verifyKnown(ctx context.Context) error {
	seen := map[string]bool{}
	for _, f := range v.report.Findings {
		seen[withoutSidecar(f.Path)] = true
	}
	for path := range v.paths {
		if kind, _, at, ok := readPath(path); ok && kind == Digest && v.Store != nil && v.known[path] == nil && v.within(at, at) && !seen[path] {
			v.addFinding(path, "added: the database has no record of this file")
		}
	}
	mayBeRepaired := len(v.report.Repairs) > 0 || !v.To.IsZero() // a repair removes corrupted rows
	for path, span := range v.spans {
		hidden := v.known[path] == nil && v.known[span.digest] != nil && !mayBeRepaired
		if hidden && !seen[path] && !span.oldest.Before(v.Now.Add(-Retention)) {
			v.addFinding(path, "deleted: the database has no record of this file or its events")
		}
	}
	for path, f := range v.known {
		if !f.Written || seen[path] || !v.within(f.Start, f.End) {
			continue
		}
		if err := v.verifyOne(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) verifyOne(ctx context.Context, f *File) error {
	if v.matching[f] {
		return v.verifyContents(ctx, f)
	}

	hash, err := v.readText(f.Path, nil)
	if errors.Is(err, fs.ErrNotExist) {
		if !v.Shared || f.End.Before(v.Now.Add(-2*copyEvery)) {
			v.addFinding(f.Path, "missing: the database says that it was delivered")
		}
		return nil
	}
	if err != nil || hash != f.Hash {
		v.addFinding(f.Path, "changed: the SHA-256 of its text is not %s, as the database says", f.Hash)
		return nil
	}
	if f.Kind != Log {
		return nil
	}
	return v.verifyContents(ctx, f)
}

const otherEvents = "the database no longer holds the events of this file as they were delivered"

// verifyContents checks that the searchable events are those in the file.
func (v *verifier) verifyContents(ctx context.Context, f *File) error {
	if v.spanOf(f).oldest.Before(v.Now.Add(-Retention)) {
		return nil // its segments are being pruned
	}
	same, _, err := compareLog(ctx, v.Store, *f)
	if err != nil && !errors.Is(err, errSegment) {
		return err
	}
	if err != nil || !same {
		v.addFinding(f.Path, otherEvents)
	}
	return nil
}
