package cloudtrail

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
)

// conflictSuffix marks the database's version of a file that already exists with other content.
// Either one may have been tampered with, so both are kept, and Verify reports the conflict.
const conflictSuffix = ".conflict"

// writeUnlessConflict is writeCompressed, but never replaces a file that has a different text.
// In both cases f gets the hashes of the database's version, so that a planted file is not signed.
func (s *Service) writeUnlessConflict(f *File, write func(io.Writer) error) (conflict bool, _ error) {
	name := s.file(f.Path)
	info, err := os.Lstat(name)
	if errors.Is(err, os.ErrNotExist) {
		return false, writeCompressed(name, f, write)
	}
	if err != nil {
		return false, err
	}

	text := sha256.New()
	if err := write(text); err != nil {
		return false, err
	}

	var existing string
	if info.Mode().IsRegular() { // reading a pipe would block
		existing, err = hashTextOfFile(name)
	}
	if err == nil && existing == hex.EncodeToString(text.Sum(nil)) {
		return false, writeCompressed(name, f, write) // an interrupted delivery
	}

	s.config.Log.Error("an audit log file already exists with different content, and was not "+
		"replaced: run keyward admin trail verify", "file", f.Path, "readError", err)
	return true, writeCompressed(name+conflictSuffix, f, write)
}

func hashTextOfFile(name string) (string, error) {
	file, err := os.Open(name)
	if err != nil {
		return "", err
	}

	hash, err := hashText(file, maxLog, nil)
	return hash, errors.Join(err, file.Close())
}

// keepSignedDigest reports whether the existing digest at f's path has a signature file. If so,
// the chain continues from that digest. A forged one still fails Verify on its own signature.
func (s *Service) keepSignedDigest(f *File) (signed bool, err error) {
	existing := chained{path: f.Path}
	v := verifier{Source: Source{Dir: s.config.Dir}}
	v.read(&existing)

	if existing.file != nil {
		f.Hash = existing.hash
		f.FileHash = existing.meta.FileHash
		f.Signature = existing.meta.Signature
	}
	return s.has(f)
}
