package cloudtrail

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"

	"keyward/internal/base/durable"
)

// Log files and digests are identified by the hash of their text, as in CloudTrail. Their bytes
// depend on the version of the compressor, so two copies of a file can differ.

// writeCompressed writes a file with the text of write, and sets its hashes. A file that is written
// again must have the same text. It keeps its FileHash, which is part of a digest's signed text.
func writeCompressed(name string, f *File, write func(io.Writer) error) error {
	return durable.WriteWith(name, func(file io.Writer) error {
		text, raw := sha256.New(), sha256.New()
		buffered := bufio.NewWriterSize(io.MultiWriter(file, raw), 64<<10)
		w, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // the level is valid
		if err := write(io.MultiWriter(w, text)); err != nil {
			return err
		}
		if err := cmp.Or(w.Close(), buffered.Flush()); err != nil {
			return err
		}

		hash := hex.EncodeToString(text.Sum(nil))
		if !f.Written {
			f.Hash, f.FileHash = hash, hex.EncodeToString(raw.Sum(nil))
		} else if hash != f.Hash {
			return errOtherContent
		}
		return nil
	})
}

// hashText returns File.Hash for a file with at most limit bytes of text. It calls read with the
// text, unless read is nil. The file must be a single gzip member, because readers disagree about
// what follows the first one.
func hashText(file io.Reader, limit int64, read func(text io.Reader) error) (string, error) {
	buffered := bufio.NewReader(file) // gzip does not read ahead in an io.ByteReader
	unpacked, err := gzip.NewReader(buffered)
	if err != nil {
		return "", err
	}
	unpacked.Multistream(false)

	hash := sha256.New()
	text := &io.LimitedReader{R: io.TeeReader(unpacked, hash), N: limit + 1}
	if read != nil {
		if err := read(text); err != nil {
			return "", err
		}
	}
	if _, err := io.Copy(io.Discard, text); err != nil {
		return "", err
	}

	if text.N == 0 {
		return "", fmt.Errorf("its text is longer than %d bytes", limit)
	}
	if _, err := buffered.ReadByte(); !errors.Is(err, io.EOF) {
		return "", cmp.Or(err, errors.New("it has data after the end of the gzip stream"))
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}
