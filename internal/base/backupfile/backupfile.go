// Package backupfile defines the file of `keyward admin backup`: encrypted data of any length, which is written and read as a stream.
//
//	"KWBACKUP"    8 bytes
//	version       1 byte: 1
//	root key      the length (4 bytes, big-endian) and the content of a root key file
//	random bytes  32
//	pieces        1 MiB of data and a tag of 16 bytes each; only the last one may be shorter
//
// Each seal of the root key opens the file. The pieces are encrypted with AES-256-GCM. Their key is derived from the root key and a hash
// of everything before them. The nonce is the number of the piece, and a mark on the last one. So a file that was cut, reordered or
// changed does not open.
package backupfile

import (
	"bufio"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"keyward/internal/base/rootkey"
)

var (
	// ErrForeign is returned for a file that is no backup.
	ErrForeign = errors.New("it is not a backup of keyward")
	// ErrDamaged is returned for a file that was cut or changed.
	ErrDamaged = errors.New("the backup is incomplete or damaged")
)

const (
	magic     = "KWBACKUP"
	version   = 1
	randoms   = 32
	pieceSize = 1 << 20
	tagSize   = 16

	maxRootKey = 64 << 10 // length of a root key file
)

// Is returns ErrForeign unless the file begins like a backup.
func Is(file io.Reader) error {
	start := make([]byte, len(magic))
	if _, err := io.ReadFull(file, start); err != nil || string(start) != magic {
		return ErrForeign
	}
	return nil
}

// NewWriter begins a file with the root key and its seals. Data that is written to the result is encrypted. Its Close
// ends the file, and leaves to open.
func NewWriter(to io.Writer, seals *rootkey.Seals) (io.WriteCloser, error) {
	sealed, err := seals.Content()
	if err != nil {
		return nil, err
	}
	head := binary.BigEndian.AppendUint32(append([]byte(magic), version), uint32(len(sealed)))
	head = append(head, sealed...)
	random := make([]byte, randoms)
	if _, err := rand.Read(random); err != nil {
		return nil, err
	}
	head = append(head, random...)
	p, err := newPieces(seals, head)
	if err != nil {
		return nil, err
	}
	_, err = to.Write(head)
	return &writer{pieces: p, to: to, data: make([]byte, 0, pieceSize+tagSize)}, err
}

// pieces encrypts or decrypts the pieces of a file in their order.
type pieces struct {
	cipher.AEAD
	next uint64
}

func newPieces(seals *rootkey.Seals, head []byte) (pieces, error) {
	key := seals.Key().Derive(fmt.Sprintf("backup file %x", sha256.Sum256(head)))
	defer key.Wipe()
	block, err := aes.NewCipher(key.Expose())
	if err != nil {
		return pieces{}, err
	}
	aead, err := cipher.NewGCM(block)
	return pieces{AEAD: aead}, err
}

// nonce returns the nonce of the next piece.
func (p *pieces) nonce(last bool) []byte {
	nonce := make([]byte, p.NonceSize())
	binary.BigEndian.PutUint64(nonce, p.next)
	if last {
		nonce[len(nonce)-1] = 1
	}
	p.next++
	return nonce
}

type writer struct {
	pieces
	to   io.Writer
	data []byte // of the next piece
}

// Write implements io.Writer. A full piece is kept until more data follows, because it may be the last one.
func (w *writer) Write(data []byte) (n int, err error) {
	for n < len(data) {
		if len(w.data) == pieceSize {
			if err := w.seal(false); err != nil {
				return n, err
			}
		}
		some := min(pieceSize-len(w.data), len(data)-n)
		w.data = append(w.data, data[n:n+some]...)
		n += some
	}
	return n, nil
}

func (w *writer) seal(last bool) error {
	_, err := w.to.Write(w.Seal(w.data[:0], w.nonce(last), w.data, nil))
	w.data = w.data[:0]
	return err
}

// Close implements io.Closer.
func (w *writer) Close() error { return w.seal(true) }

// Open returns the seals of a file and its data. Reading the data ends with io.EOF only if the file is complete and unchanged. Open returns
// rootkey.ErrWrongSeal if the sealer opens no seal.
func Open(file io.Reader, by rootkey.Sealer) (*rootkey.Seals, io.Reader, error) {
	if err := Is(file); err != nil {
		return nil, nil, err
	}
	h := header{from: file, read: []byte(magic)}
	if v := h.next(1); h.err == nil && v[0] != version {
		return nil, nil, fmt.Errorf("the backup has version %d, and this version of keyward reads version %d", v[0], version)
	}
	var sealed []byte
	if length := h.next(4); h.err == nil {
		sealed = h.next(binary.BigEndian.Uint32(length))
	}
	h.next(randoms)
	if h.err != nil {
		return nil, nil, h.err
	}
	seals, err := rootkey.OpenSeals(sealed, by)
	if err != nil {
		return nil, nil, err
	}
	p, err := newPieces(seals, h.read)
	return seals, &reader{pieces: p, from: bufio.NewReader(file), sealed: make([]byte, pieceSize+tagSize)}, err
}

// header reads the file's header, which precedes the pieces. After an error it reads nothing more.
type header struct {
	from io.Reader
	read []byte
	err  error
}

func (h *header) next(length uint32) []byte {
	if h.err == nil && length > maxRootKey {
		h.err = ErrDamaged
	}
	if h.err != nil {
		return nil
	}
	part := make([]byte, length)
	if _, err := io.ReadFull(h.from, part); err != nil {
		h.err = damaged(err)
	}
	h.read = append(h.read, part...)
	return part
}

// damaged returns ErrDamaged if err says that the file is too short, and other errors unchanged.
func damaged(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrDamaged
	}
	return err
}

type reader struct {
	pieces
	from   *bufio.Reader
	sealed []byte // the buffer for a piece
	data   []byte // the rest of the current piece
	err    error  // after it
}

// Read implements io.Reader.
func (r *reader) Read(to []byte) (int, error) {
	for len(r.data) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.data, r.err = r.piece()
	}
	n := copy(to, r.data)
	r.data = r.data[n:]
	return n, nil
}

// piece returns the next piece, with io.EOF if it is the last one.
func (r *reader) piece() ([]byte, error) {
	n, err := io.ReadFull(r.from, r.sealed)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, damaged(err)
	}
	_, after := r.from.Peek(1)
	if after != nil && !errors.Is(after, io.EOF) {
		return nil, after
	}
	data, err := r.Open(r.sealed[:0], r.nonce(after != nil), r.sealed[:n], nil)
	if err != nil {
		return nil, ErrDamaged
	}
	return data, after
}
