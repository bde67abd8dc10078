package cloudtrail

import (
	"context"
	"errors"
	"os"
	"time"
)

// Several nodes can deliver files to directories of their own. Any of them plans a file and writes it to its directory. The others then write
// the same file again, from the database.

const (
	// copyEvery is the time between two comparisons of the directory with the database.
	copyEvery = time.Minute
	// compareWindow is the age of files that need no further comparison. Files can be committed after others with larger numbers, and
	// written long after they were planned.
	compareWindow = time.Hour
)

// errOtherContent is returned for a copy that would not have the original's text.
var errOtherContent = errors.New("the database no longer has the events as they were delivered")

// copyFiles writes the files of other nodes that the directory lacks. It skips files whose events may be
// pruned. It also notes when any node last delivered log files.
func (s *Service) copyFiles(ctx context.Context) error {
	if err := s.beginDirectory(ctx); err != nil {
		return err
	}

	now := s.config.Now()
	v, _ := s.verifier(ctx) // after an error, the next comparison removes the files
	if v.mayRemove {
		if err := s.removeFiles(ctx, v.early); err != nil {
			s.config.Log.Error("files stay that keyward admin trail remove has named; the next start tries again", "error", err)
		}
	}
	removed, _ := s.removed(ctx) // RunRemoval logs the error
	complete, old := s.copied, true
	before := s.delivered
	var missing []*File
	var elsewhere int
	err := s.config.Store.Files(ctx, s.copied, func(f *File) error {
		if f.Kind == Log && f.End.After(s.delivered) && !f.End.After(now) {
			s.delivered = f.End
		}
		if old = old && f.Written && f.End.Before(now.Add(-compareWindow)); old {
			complete = f.Seq
		}
		if !f.Written || f.End.Before(now.Add(-Retention)) || removed.covers(f) || v.early.covers(f) {
			return nil
		}
		there, err := s.has(f)
		if there || err != nil {
			return err
		}
		expired, err := s.isCovered(ctx, v.expired, f)
		if expired {
			elsewhere++
		} else {
			missing = append(missing, f)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, f := range missing {
		if err := s.copyFile(ctx, f); err != nil {
			return err
		}
	}
	if elsewhere > 0 {
		s.config.Log.Warn("this node lacks audit log files whose events have left the database: "+
			"copy them from another node or from your archive",
			"files", elsewhere, "before", v.expired.boundary())
	}
	s.copied, s.compared = complete, now
	if s.delivered.After(before) { // by another node
		s.complete.Store(s.delivered.UnixMilli())
	}
	return nil
}

// has reports whether the directory has a file. The signature of a digest is written last.
func (s *Service) has(f *File) (bool, error) {
	path := f.Path
	if f.Kind == Digest {
		path = sidecar(path)
	}
	_, err := os.Stat(s.file(path))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (s *Service) copyFile(ctx context.Context, f *File) error {
	if err := s.removeLeftovers(f); err != nil {
		return err
	}
	err := s.writeFile(ctx, f)
	if errors.Is(err, errOtherContent) {
		s.config.Log.Error("a file of the audit trail is only in another node's folder: copy it from there", "file", f.Path, "error", err)
		return nil
	}
	return err
}
