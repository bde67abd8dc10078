package backup

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/klauspost/compress/zstd"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
)

// Names of PAX records in the first header of the archive.
const (
	releaseRecord = "KEYWARD.release" // the release that wrote the file
	fileRecord    = "KEYWARD.file"    // record, as JSON
)

// record describes a file. It is the zero value for files of releases before 0.4.0.
type record struct {
	// ID is the file's entry in the installation's list of its files. It is empty if the installation ran a release without that list.
	ID      string `json:"id,omitempty"`
	Name    string `json:"name"` // without the directory
	Gaps    []Gap  `json:"gaps,omitempty"`
	Damaged bool   `json:"damaged,omitempty"` // the backup has found damaged records
	Proved  bool   `json:"proved,omitempty"`  // the backup has verified the proofs of all records
	Events  string `json:"events,omitempty"`  // describes damage among the events
	// Missing describes the events that the file lacks. Tables are those outside the trail of which it may lack rows.
	Missing []string `json:"missing,omitempty"`
	Tables  []string `json:"tables,omitempty"`
	// OwnSeal is the seal for Request.PassphraseFile, or 0. The installation does not have this seal.
	OwnSeal int `json:"ownSeal,omitempty"`
	// SealInData reports whether the default key file was a seal. It is nil up to 0.11.0.
	SealInData *bool `json:"sealInData,omitempty"`
	// Settings is nil if the server ran a release up to 0.6.0.
	Settings *Settings  `json:"settings,omitempty"`
	Omitted  []Omission `json:"omitted,omitempty"`
	// EventsSince is Request.EventsSince of a full backup.
	EventsSince time.Time `json:"eventsSince,omitzero"`
	Limited     bool      `json:"limited,omitempty"` // the installation's size limit has set it
	// Lineage is nil up to 0.7.0. It can then be read from the database.
	Lineage *lineage `json:"lineage,omitempty"`
	// ClusterBackups are the IDs of the cluster backups that a full backup can lend.
	ClusterBackups []string `json:"clusterBackups,omitempty"`
	// Borrowed are those that a continuous backup omits, because a full one had them.
	Borrowed []string `json:"borrowed,omitempty"`

	made time.Time // from the header
}

func (r record) complete() bool { return len(r.Gaps) == 0 && !r.Damaged && len(r.Omitted) == 0 }

// isSound reports whether the backup has verified all records, and found none corrupted.
func (r record) isSound() bool { return r.Proved && !r.Damaged }

// maxOmissions keeps a record below the 1 MiB that archive/tar allows for a header.
const maxOmissions = 100

// Omission is a file that a backup could not read. It contains no KMS or HSM key.
type Omission struct {
	Path  string `json:"path"`
	Cause string `json:"cause"`
}

func (o Omission) String() string { return "the backup could not read " + o.Path + ": " + o.Cause }

// Gap is a cluster whose HSMs could not make a backup for a file. A file with a gap is incomplete.
type Gap struct {
	ClusterID string `json:"clusterId"`
	// Since is the time of the cluster's backup in the file, or nil if there is none. The file lacks newer users and keys.
	Since *time.Time `json:"since,omitempty"`
}

func recordOf(head *tar.Header) (r record, err error) {
	r.made = head.ModTime
	if text, ok := head.PAXRecords[fileRecord]; ok {
		err = json.Unmarshal([]byte(text), &r)
	}
	return r, err
}

// readRecord returns the record of a file that was written with this root key. It reads only the beginning of the file.
func (s *Storage) readRecord(ctx context.Context, path string, root *rootkey.Ring) (_ record, err error) {
	file, err := s.open(ctx, path)
	if err != nil {
		return record{}, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	data, err := backupfile.OpenWithKey(file, root)
	if err != nil {
		return record{}, err
	}
	plain, err := zstd.NewReader(data, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return record{}, err
	}
	defer plain.Close()
	head, err := tar.NewReader(plain).Next()
	if err != nil {
		return record{}, err
	}
	return recordOf(head)
}
