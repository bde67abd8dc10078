package cloudtrail

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"keyward/internal/base/durable"
)

// removedName is the file that proves which files of a directory keyward has removed. Each directory has its own.
const removedName = "removed.json"

// Removed says which files were removed because of Config.Days.
type Removed struct {
	Digests int       `json:"digests"`
	Logs    int       `json:"logs"`
	Oldest  time.Time `json:"oldest"` // of the events in these files
	Newest  time.Time `json:"newest"`

	// Restored is set if some of the files were not removed, but could not be written again after a restore; see Service.Rewrite.
	Restored bool `json:"restored,omitempty"`

	Last     string   `json:"last"`     // the newest digest that was old enough
	Until    int64    `json:"until"`    // its number in the database (File.Seq)
	Kept     []int64  `json:"kept"`     // numbers of older digests that were not removed, because a file was missing or changed
	Removing []string `json:"removing"` // files that may still be there
}

// covers reports whether a file was removed, or is about to be.
func (r *Removed) covers(f *File) bool {
	digest := f.Digest
	if f.Kind == Digest {
		digest = f.Seq
	}
	return digest != 0 && digest <= r.Until && !r.keeps(digest)
}

func (r *Removed) keeps(digest int64) bool {
	_, found := slices.BinarySearch(r.Kept, digest)
	return found
}

func (r *Removed) keep(digest int64) {
	i, _ := slices.BinarySearch(r.Kept, digest)
	r.Kept = slices.Insert(r.Kept, i, digest)
}

// remove adds a unit, log files first.
func (r *Removed) remove(digest *File, logs []*File) {
	if i, found := slices.BinarySearch(r.Kept, digest.Seq); found {
		r.Kept = slices.Delete(r.Kept, i, i+1)
	}
	for _, l := range logs {
		r.Removing = append(r.Removing, l.Path)
		if r.Oldest.IsZero() || l.Oldest.Before(r.Oldest) {
			r.Oldest = l.Oldest
		}
		if l.Newest.After(r.Newest) {
			r.Newest = l.Newest
		}
	}
	r.Removing = append(r.Removing, digest.Path, sidecar(digest.Path))
	r.Digests++
	r.Logs += len(logs)
}

// signedRemoval is the content of the file.
type signedRemoval struct {
	Removed     json.RawMessage `json:"removed"`
	Fingerprint string          `json:"publicKeyFingerprint"`
	Signature   string          `json:"signature"`
}

// toSign differs from everything that digests sign, which begins with a time.
func (r *signedRemoval) toSign() string { return removedName + "\n" + string(r.Removed) }

// writeRemoved needs the lock s.delivering.
func (s *Service) writeRemoved(ctx context.Context, r *Removed) error {
	text, err := s.signRemoval(ctx, r)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(s.config.Dir, removedName), text)
}

// signRemoval returns a signedRemoval as JSON.
func (s *Service) signRemoval(ctx context.Context, r any) ([]byte, error) {
	signer, err := s.openSigner(ctx, math.MaxInt64) // the present key
	if err != nil {
		return nil, err
	}
	signed := signedRemoval{Fingerprint: signer.fingerprint}
	signed.Removed, err = json.Marshal(r)
	if err != nil {
		return nil, err
	}
	signed.Signature, err = signer.sign(signed.toSign())
	if err != nil {
		return nil, err
	}
	return json.Marshal(signed)
}

var errOtherDatabase = errors.New("belongs to another database, or to a later state of this one")

// readRemoved returns the zero value if nothing was removed yet.
func (v *verifier) readRemoved() (r Removed, err error) {
	text, err := v.bytes(removedName, maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	var signed signedRemoval
	if err == nil {
		err = json.Unmarshal(text, &signed)
	}
	if err == nil {
		err = json.Unmarshal(signed.Removed, &r)
	}
	if err == nil {
		err = v.proves(&signed, text, r.Until)
	}
	if err != nil {
		return Removed{}, fmt.Errorf("changed: %w", err)
	}
	return r, nil
}

func (v *verifier) proves(signed *signedRemoval, text []byte, until int64) error {
	again, err := json.Marshal(signed)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(v.Keys, func(k PublicKey) bool { return k.Fingerprint == signed.Fingerprint })
	if i < 0 || !bytes.Equal(again, text) {
		return errors.New("not written by this installation")
	}
	if v.Keys[i].retiredBefore(until) {
		return errors.New("signed with a key that was replaced before these files were delivered")
	}
	return v.Keys[i].verify(signed.toSign(), signed.Signature)
}

// forgiveRemoved drops the findings about files that were removed because of Config.Days. It reads the record last, because files may have been
// removed since the verification began.
func (v *verifier) forgiveRemoved() {
	if v.Store == nil {
		return // the numbers are the database's
	}
	r, err := v.readRemoved()
	last := v.known[r.Last]
	if known := last != nil && last.Seq == r.Until; err == nil && r.Until != 0 && !known {
		err = errOtherDatabase
	}
	if err != nil {
		v.addFinding(removedName, "%v", err)
		return
	}
	v.report.Removed = r
	v.report.Findings = slices.DeleteFunc(v.report.Findings, func(f Finding) bool {
		file := v.known[withoutSidecar(f.Path)]
		if file == nil || !r.covers(file) {
			return false
		}
		_, err := os.Lstat(v.file(f.Path)) // an attacker may have added a file with the name of a removed one
		return errors.Is(err, fs.ErrNotExist) || slices.Contains(r.Removing, f.Path)
	})
}
