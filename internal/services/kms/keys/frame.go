package keys

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Applications depend on the length and on the first bytes of AWS KMS's ciphertexts. FormatAWS gives
// them both, by adding a frame and padding to the parts in ciphertext.go:
//
//	frame = 01 02 ‖ source (1) ‖ 00 78 ‖ length of the whole ciphertext (2)
//	frame ‖ header ‖ mark ‖ length of the padding (1) ‖ zeros ‖ result of Material.Seal
//
// Material.Seal authenticates the frame. That fixes the length of the padding, and keeps anyone from
// converting a ciphertext to another format. The padding is not at the end, where storage that trims
// trailing zeros would corrupt every ciphertext.

const (
	prefixSize = 5
	frameSize  = prefixSize + 2
	// framedOverhead is the size of everything but the padding and the result of Material.Seal.
	framedOverhead = frameSize + headerSize + markSize + 1
	maxPadding     = 255
)

// Source is the kind of request that has made a ciphertext. AWS does not document these values. They
// come from published ciphertexts, such as those in the examples of the AWS CLI.
type Source byte

// The comments have the beginning of the ciphertext in Base64.
const (
	FromNumberOfBytes Source = 1 // AQIBAH: a data key of a given length
	FromPlaintext     Source = 2 // AQICAH: Encrypt and ReEncrypt
	FromKeySpec       Source = 3 // AQIDAH: a data key or data key pair of a given spec
)

func (s Source) prefix() [prefixSize]byte { return [prefixSize]byte{0x01, 0x02, byte(s), 0x00, 0x78} }

// Frame is the beginning of a ciphertext in FormatAWS. It is zero for other ciphertexts.
type Frame [frameSize]byte

// Frame returns the frame of a new ciphertext.
func (f Format) Frame(source Source, plaintextSize int) (frame Frame) {
	if f != FormatAWS {
		return frame
	}

	prefix := source.prefix()
	copy(frame[:], prefix[:])
	binary.BigEndian.PutUint16(frame[prefixSize:], uint16(awsSize(plaintextSize)))
	return frame
}

func (f Frame) isZero() bool { return f == Frame{} }

func (f Frame) blobSize() int { return int(binary.BigEndian.Uint16(f[prefixSize:])) }

// awsSize returns the size of AWS KMS's ciphertext for a plaintext of n bytes. The formula fits
// published ciphertexts, in which the encrypted data is nested in four DER elements.
func awsSize(n int) int {
	return 58 + derSize(11+derSize(derSize(3+derSize(43+derSize(n+27)))))
}

// derSize returns the size of a DER element with n bytes of content, up to 65,535.
func derSize(n int) int {
	switch {
	case n < 128:
		return n + 2
	case n < 256:
		return n + 3
	default:
		return n + 4
	}
}

// hasFrame reports whether b begins like a ciphertext in FormatAWS.
//
// An unmarked ciphertext begins with 01, too, and the rest of a prefix could be the beginning of its
// key ID. But that ID is a random UUID, whose version digit 4 is in the byte that follows a frame. No
// header begins with such a byte.
func hasFrame(b []byte) bool {
	if len(b) <= frameSize {
		return false
	}

	source, version := Source(b[2]), b[frameSize]
	return source >= FromNumberOfBytes && source <= FromKeySpec &&
		[prefixSize]byte(b) == source.prefix() &&
		(version == singleRegion || version == multiRegion)
}

// parseFramed parses a ciphertext for which hasFrame is true.
func parseFramed(b []byte) (c Blob, err error) {
	c.Frame = Frame(b)
	if len(b) != c.Frame.blobSize() || len(b) < framedOverhead {
		return Blob{}, ErrBlob
	}
	c.Header = Header(b[frameSize:])
	c.mark = mark(b[frameSize+headerSize:])

	padding, rest := int(b[framedOverhead-1]), b[framedOverhead:]
	if len(rest) <= padding || !bytes.Equal(rest[:padding], zeros[:padding]) {
		return Blob{}, ErrBlob
	}
	c.Sealed = rest[padding:]
	return c, nil
}

var zeros [maxPadding]byte

// encodeFramed reverses parseFramed. The longest IV and metadata of an external key store leave one
// byte of padding.
func (c *Blob) encodeFramed() ([]byte, error) {
	size := c.Frame.blobSize()
	padding := size - framedOverhead - len(c.Sealed)
	if padding < 0 || padding > maxPadding {
		return nil, fmt.Errorf("kms: %d encrypted bytes do not fit a ciphertext of %d", len(c.Sealed), size)
	}

	b := make([]byte, size)
	copy(b, c.Frame[:])
	copy(b[frameSize:], c.Header[:])
	copy(b[frameSize+headerSize:], c.mark[:])
	b[framedOverhead-1] = byte(padding)
	copy(b[framedOverhead+padding:], c.Sealed)
	return b, nil
}
