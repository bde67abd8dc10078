// Package backupfile defines the file of `keyward admin backup`: encrypted data of any length, which is written and read as a stream.
//
//	"KWBACKUP"    8 bytes
//	version       1 byte: 2
//	root key      the length (4 bytes, big-endian) and the content of a root key file
//	random bytes  32
//	pieces        each has a mark (1 byte), a length (3 bytes, big-endian), up to 1 MiB of data and a tag of 16 bytes
//
// Each seal of the root key opens the file. The pieces are encrypted with AES-256-GCM. Their key is derived from the newest secret of
// this root key and a hash of everything before them.
// The nonce is the number of the piece and its mark. So a reader notices if a file was cut, reordered or changed.
//
// The data has sections. A mark ends each of them, and another one the file. A section can be read although a later one is damaged.
//
// Version 1 has one section. Its pieces have neither mark nor length: all except the last one are full.
package backupfile

import (
	"bufio"
	"cmp"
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
	ErrDamaged = errors.New("the backup is incomplete or corrupted")
	// ErrLaterRootKey is returned by OpenWithKey for a file that needs a secret from a later rotation.
	// It matches ErrDamaged, because another attempt with the same root key would fail too.
	ErrLaterRootKey error = laterRootKey{}
)

type laterRootKey struct{}

func (laterRootKey) Error() string {
	return "the backup has a later root key than this installation, or belongs to another one"
}

func (laterRootKey) Unwrap() error { return ErrDamaged }

const (
	magic      = "KWBACKUP"
	version    = 2
	randoms    = 32
	pieceSize  = 1 << 20
	tagSize    = 16
	prefixSize = 4 // mark and length

	maxRootKey = 64 << 10 // length of a root key file
)

// Marks of pieces.
const (
	goesOn byte = iota
	endsFile
	endsSection
)

// NewWriter begins a file with the root key and its seals.
func NewWriter(to io.Writer, seals *rootkey.Seals) (*Writer, error) {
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
	p, err := newPieces(seals.Key(), sealed, head)
	if err != nil {
		return nil, err
	}
	_, err = to.Write(head)
	return &Writer{pieces: p, to: to, data: make([]byte, 0, pieceSize+tagSize)}, err
}

// pieces encrypts or decrypts the pieces of a file in their order.
type pieces struct {
	cipher.AEAD
	next uint64
}

// newPieces derives the key of a file. sealed is the root key in its head.
func newPieces(root *rootkey.Ring, sealed, head []byte) (pieces, error) {
	key, err := root.DeriveFor(sealed, fmt.Sprintf("backup file %x", sha256.Sum256(head)))
	if errors.Is(err, rootkey.ErrLacksSecret) {
		return pieces{}, ErrLaterRootKey
	}
	if err != nil {
		return pieces{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	defer key.Wipe()
	block, err := aes.NewCipher(key.Expose())
	if err != nil {
		return pieces{}, err
	}
	aead, err := cipher.NewGCM(block)
	return pieces{AEAD: aead}, err
}

// nonce returns the nonce of the next piece.
func (p *pieces) nonce(mark byte) []byte {
	nonce := make([]byte, p.NonceSize())
	binary.BigEndian.PutUint64(nonce, p.next)
	nonce[len(nonce)-1] = mark
	p.next++
	return nonce
}

// Writer encrypts the data of a file.
type Writer struct {
	pieces
	to   io.Writer
	data []byte // of the next piece
}

// Write implements io.Writer. A full piece is kept until more data follows, because it may be the last one.
func (w *Writer) Write(data []byte) (n int, err error) {
	for n < len(data) {
		if len(w.data) == pieceSize {
			if err := w.seal(goesOn); err != nil {
				return n, err
			}
		}
		some := min(pieceSize-len(w.data), len(data)-n)
		w.data = append(w.data, data[n:n+some]...)
		n += some
	}
	return n, nil
}

func (w *Writer) seal(mark byte) error {
	sealed := w.Seal(w.data[:0], w.nonce(mark), w.data, nil)
	w.data = w.data[:0]
	if _, err := w.to.Write(binary.BigEndian.AppendUint32(nil, uint32(mark)<<24|uint32(len(sealed)))); err != nil {
		return err
	}
	_, err := w.to.Write(sealed)
	return err
}

// NextSection ends a section, and begins another one.
func (w *Writer) NextSection() error { return w.seal(endsSection) }

// Close ends the last section and the file. It does not close the underlying writer.
func (w *Writer) Close() error { return w.seal(endsFile) }

// Open returns the seals of a file and its data. It returns rootkey.ErrWrongSeal if the sealer opens no seal.
func Open(file io.Reader, by rootkey.Sealer) (*rootkey.Seals, *Reader, error) {
	h, err := readHeader(file)
	if err != nil {
		return nil, nil, err
	}
	seals, err := rootkey.OpenSeals(h.sealed, by)
	if err != nil {
		return nil, nil, err
	}
	data, err := h.data(seals.Key())
	return seals, data, err
}

// OpenWithKey is like Open, but needs no seal. If the file has another root key, it or reading the data returns ErrDamaged.
func OpenWithKey(file io.Reader, root *rootkey.Ring) (*Reader, error) {
	h, err := readHeader(file)
	if err != nil {
		return nil, err
	}
	return h.data(root)
}

// header reads the file's header, which precedes the pieces. After an error it reads nothing more.
type header struct {
	from   io.Reader
	read   []byte
	sealed []byte // the root key
	err    error
}

func readHeader(file io.Reader) (*header, error) {
	h := &header{from: file}
	if string(h.next(uint32(len(magic)))) != magic {
		if h.err != nil && !errors.Is(h.err, ErrDamaged) { // a read error says nothing about the content
			return nil, h.err
		}
		return nil, ErrForeign
	}
	if v := h.next(1); h.err == nil && (v[0] == 0 || v[0] > version) {
		return nil, fmt.Errorf("the backup has version %d, and this version of keyward reads versions up to %d", v[0], version)
	}
	if length := h.next(4); h.err == nil {
		h.sealed = h.next(binary.BigEndian.Uint32(length))
	}
	h.next(randoms)
	return h, h.err
}

// data returns the reader of the pieces that follow the header.
func (h *header) data(root *rootkey.Ring) (*Reader, error) {
	p, err := newPieces(root, h.sealed, h.read)
	return &Reader{pieces: p, rootKey: h.sealed, version: h.read[len(magic)], from: bufio.NewReader(h.from), sealed: make([]byte, pieceSize+tagSize)}, err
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

// Reader decrypts the data of a file.
type Reader struct {
	pieces
	rootKey []byte
	version byte
	from    *bufio.Reader
	sealed  []byte // the buffer for a piece
	data    []byte // the rest of the current piece
	mark    byte   // of the current piece
	err     error
}

// RootKey returns the sealed root key in the file's header. Reading any data authenticates it.
func (r *Reader) RootKey() []byte { return r.rootKey }

// Read reads the current section. It returns io.EOF only if the section is complete and unchanged.
func (r *Reader) Read(to []byte) (int, error) {
	for len(r.data) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		if r.mark != goesOn {
			return 0, io.EOF
		}
		r.err = r.readPiece()
	}
	n := copy(to, r.data)
	r.data = r.data[n:]
	return n, nil
}

// NextSection goes to the next section after Read has returned io.EOF. It reports whether there is one.
func (r *Reader) NextSection() bool {
	if r.mark != endsSection {
		return false
	}
	r.mark = goesOn
	return true
}

func (r *Reader) readPiece() error {
	read := r.readSealed
	if r.version == 1 {
		read = r.readSealedV1
	}
	sealed, mark, err := read()
	if err != nil {
		return damaged(err)
	}
	if mark == endsFile {
		if _, err := r.from.Peek(1); !errors.Is(err, io.EOF) {
			return cmp.Or(err, ErrDamaged)
		}
	}
	data, err := r.Open(sealed[:0], r.nonce(mark), sealed, nil)
	if err != nil {
		return ErrDamaged
	}
	r.data, r.mark = data, mark
	return nil
}

func (r *Reader) readSealed() (sealed []byte, mark byte, err error) {
	var prefix [prefixSize]byte
	if _, err := io.ReadFull(r.from, prefix[:]); err != nil {
		return nil, 0, err
	}
	length := int(binary.BigEndian.Uint32(prefix[:]) & (1<<24 - 1))
	if length > len(r.sealed) {
		return nil, 0, ErrDamaged
	}
	_, err = io.ReadFull(r.from, r.sealed[:length])
	return r.sealed[:length], prefix[0], err
}

func (r *Reader) readSealedV1() (sealed []byte, mark byte, err error) {
	n, err := io.ReadFull(r.from, r.sealed)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, 0, err
	}
	if _, err = r.from.Peek(1); errors.Is(err, io.EOF) {
		return r.sealed[:n], endsFile, nil
	}
	return r.sealed[:n], goesOn, err
}
