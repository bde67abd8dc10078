package cloudtrail

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
)

// logsDue reports whether log files must be delivered.
func (s *Service) logsDue() bool {
	s.delivering.Lock()
	defer s.delivering.Unlock()
	return s.config.Dir != "" && s.config.Now().Sub(s.delivered) >= logEvery
}

// deliverDue delivers log files every five minutes and digests every hour.
func (s *Service) deliverDue(ctx context.Context) error {
	s.delivering.Lock()
	defer s.delivering.Unlock()
	if s.config.Dir == "" || s.config.ClockWrong() {
		return nil
	}
	now := s.config.Now()
	if s.config.Shared && now.Sub(s.compared) >= copyEvery {
		if err := s.copyFiles(ctx); err != nil {
			return err
		}
	}
	if now.Sub(s.delivered) < logEvery {
		return nil
	}
	if older, err := s.config.OlderNodes(ctx); err != nil {
		return err
	} else if older {
		return s.leaveToOlderNodes(ctx, now)
	}
	if err := s.deliverLogs(ctx); err != nil {
		return err
	}
	scopes, err := s.hourlyScopes(ctx)
	if err != nil {
		return err
	}
	err = s.deliverDigests(ctx, scopes, func(last *File, open Undigested) bool { return digestDue(last, open, now) })
	if err == nil {
		s.complete.Store(now.UnixMilli())
	}
	return err
}

// leaveToOlderNodes skips a delivery that is due; see Config.OlderNodes. DeliveryAge keeps growing
// if events wait and no other node delivers them.
func (s *Service) leaveToOlderNodes(ctx context.Context, now time.Time) error {
	waiting, err := s.config.Store.Undelivered(ctx)
	if err == nil && len(waiting) == 0 {
		s.complete.Store(now.UnixMilli())
	}
	return err
}

// hourlyScopes returns the scopes with new log files, and all scopes in the installation's own Region, where monitors expect a digest every
// hour. Other Regions get no empty digests: clients can name any Region, and most of them do so only once.
func (s *Service) hourlyScopes(ctx context.Context) ([]Undigested, error) {
	scopes, err := s.config.Store.Undigested(ctx)
	if err != nil {
		return nil, err
	}
	region, err := s.config.Store.Setting(ctx, s.config.RegionSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return scopes, nil
	}
	if err != nil {
		return nil, err
	}
	accounts, err := s.config.Store.Accounts(ctx)
	for _, account := range accounts {
		scope := arn.Scope{Account: account, Region: string(region)}
		if !slices.ContainsFunc(scopes, func(open Undigested) bool { return open.Scope == scope }) {
			scopes = append(scopes, Undigested{Scope: scope})
		}
	}
	return scopes, err
}

// digestDue reports whether an hour has passed since a scope's last digest, which may be nil.
func digestDue(last *File, open Undigested, now time.Time) bool {
	if open.Delivered.IsZero() { // an empty digest only continues a chain
		return last != nil && now.Sub(last.End) >= digestEvery
	}
	since := open.Event
	if last != nil {
		since = last.End
	}
	if since.After(now) { // the clock was wrong
		since = open.Delivered
	}
	return now.Sub(since) >= digestEvery
}

var errNoFolder = fault.New("ValidationException", "This node does not deliver audit log files: "+
	"send the request to a node that was started with --trail.")

var errWrongClock = fault.New("ValidationException", "This node does not deliver audit log files while its clock is "+
	"wrong: correct the clock, or send the request to another node.")

// Deliver writes the events of all calls answered before into log files, and digests for log files without one.
// It also calls FlushIndex, so that no work is left for these events.
func (s *Service) Deliver(ctx context.Context) error {
	if s.config.Dir == "" {
		return errNoFolder
	}
	if s.config.ClockWrong() {
		return errWrongClock
	}
	if older, err := s.config.OlderNodes(ctx); err != nil {
		return errors.Join(err, s.FlushIndex(ctx))
	} else if older {
		return fault.ErrUpgradeUnfinished
	}
	if err := s.CatchUp(ctx); err != nil {
		return errors.Join(err, s.FlushIndex(ctx))
	}
	return errors.Join(s.FlushIndex(ctx), s.deliverAll(ctx))
}

func (s *Service) deliverAll(ctx context.Context) error {
	s.delivering.Lock()
	defer s.delivering.Unlock()
	if s.config.Shared {
		if err := s.copyFiles(ctx); err != nil {
			return err
		}
	}
	if err := s.deliverLogs(ctx); err != nil {
		return err
	}
	scopes, err := s.config.Store.Undigested(ctx)
	if err != nil {
		return err
	}
	return s.deliverDigests(ctx, scopes, func(*File, Undigested) bool { return true })
}

// deliverLogs writes log files. It starts with files that were planned but not written, because writing failed or the
// process was killed.
func (s *Service) deliverLogs(ctx context.Context) error {
	if err := s.writePlanned(ctx); err != nil {
		return err
	}
	scopes, err := s.config.Store.Undelivered(ctx)
	if err != nil {
		return err
	}
	for _, scope := range scopes {
		if err := s.deliverScope(ctx, scope); err != nil {
			return err
		}
	}
	s.delivered = s.config.Now()
	return nil
}

// deliverScope delivers the events of a scope. It stops at events that are newer than its start, because under load they never run out.
func (s *Service) deliverScope(ctx context.Context, scope arn.Scope) error {
	for began := s.config.Now(); ; {
		now := s.config.Now()
		f := &File{Scope: scope, Kind: Log, Path: logPath(scope, now), Start: now, End: now}
		some, err := s.config.Store.PlanLog(ctx, f, fileEvents)
		if err != nil || !some {
			return err
		}
		if err := s.write(ctx, f); err != nil {
			return err
		}
		if f.Oldest.After(began) && f.Oldest.Before(now) {
			return nil
		}
	}
}

// deliverDigests writes a digest for each of the scopes for which due returns true. The first argument of due is the scope's last digest,
// or nil.
func (s *Service) deliverDigests(ctx context.Context, scopes []Undigested, due func(last *File, open Undigested) bool) error {
	for _, open := range scopes {
		last, err := s.config.Store.LastDigest(ctx, open.Scope, 0)
		if errors.Is(err, fault.ErrNotFound) {
			last, err = nil, nil
		}
		if err != nil {
			return err
		}
		if !due(last, open) {
			continue
		}
		f := s.nextDigest(last, open)
		err = s.config.Store.PlanDigest(ctx, f)
		if errors.Is(err, fault.ErrConflict) {
			continue // another node delivers it
		}
		if err != nil {
			return err
		}
		if err := s.write(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// nextDigest returns a digest that starts at the end of the last one, even if that was long ago. Its end is always
// later than its start.
func (s *Service) nextDigest(last *File, open Undigested) *File {
	f := &File{Scope: open.Scope, Kind: Digest, Start: open.Event.Truncate(time.Second), End: s.config.Now().UTC().Truncate(time.Second)}
	if last != nil {
		f.Start = last.End
	}
	if !f.End.After(f.Start) {
		f.End = f.Start.Add(time.Second)
	}
	f.Path = digestPath(f.Scope, f.End)
	return f
}

func (s *Service) writePlanned(ctx context.Context) error {
	planned, err := s.config.Store.Planned(ctx)
	if err != nil {
		return err
	}
	for _, f := range planned {
		if err := s.removeLeftovers(f); err != nil {
			return err
		}
		if err := s.write(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// removeLeftovers deletes temporary files of an interrupted write.
func (s *Service) removeLeftovers(f *File) error {
	err := durable.RemoveLeftovers(s.file(f.Path))
	if errors.Is(err, os.ErrNotExist) { // the directory is made later
		return nil
	}
	return err
}

// file returns the file name for the path of a log file, a digest or its sidecar.
func (s *Service) file(path string) string { return fileIn(s.config.Dir, path) }

// write writes a planned file.
func (s *Service) write(ctx context.Context, f *File) error {
	if err := s.writeFile(ctx, f); err != nil {
		return err
	}
	return s.config.Store.Written(ctx, f)
}

// writeFile writes a file to the directory. Repeating it results in the same text.
func (s *Service) writeFile(ctx context.Context, f *File) error {
	var err error
	if err = durable.Mkdir(filepath.Dir(s.file(f.Path))); err == nil {
		if f.Kind == Log {
			err = s.writeLog(ctx, f)
		} else {
			err = s.writeDigest(ctx, f)
		}
	}
	if err != nil {
		return fmt.Errorf("cloudtrail: delivering %s: %w", f.Path, err)
	}
	return nil
}

func (s *Service) writeLog(ctx context.Context, f *File) error {
	_, err := s.writeUnlessConflict(f, func(w io.Writer) error {
		some, err := writeLogText(ctx, s.config.Store, f, w)
		if err == nil && !some && !f.Written { // a repair has removed the segments
			extendSpan(f, f.End, f.End)
		}
		return err
	})
	return err
}

func (s *Service) writeDigest(ctx context.Context, f *File) error {
	signer, err := s.openSigner(ctx, f.Seq)
	if err != nil {
		return err
	}
	previous, err := s.config.Store.LastDigest(ctx, f.Scope, f.Seq)
	if errors.Is(err, fault.ErrNotFound) {
		previous, err = nil, nil
	}
	if err == nil && previous != nil && !previous.Written { // another node is writing it, or has died
		err = s.write(ctx, previous)
	}
	if err != nil {
		return err
	}
	logs, err := s.config.Store.Listed(ctx, f)
	if err != nil {
		return err
	}
	d := newDigest(f, s.config.Bucket, signer.fingerprint, previous, logs)
	text, err := json.Marshal(&d)
	if err != nil {
		return err
	}
	conflict, err := s.writeUnlessConflict(f, func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
	if err != nil {
		return err
	}
	if conflict {
		if signed, err := s.keepSignedDigest(f); signed || err != nil {
			return err
		}
	}
	f.Signature, err = signer.sign(d.toSign(f.Hash))
	if err != nil {
		return err
	}
	return durable.WriteFile(s.file(sidecar(f.Path)), metadata{f.Signature, signatureName, f.FileHash}.text())
}
