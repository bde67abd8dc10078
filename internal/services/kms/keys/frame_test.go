package keys

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"keyward/internal/api/xks"
	"keyward/internal/base/crypto/xaes"
	"keyward/internal/keywardtest/must"
)

const boxOverhead = xaes.NonceSize + xaes.Overhead

// framed returns a ciphertext for a plaintext of n bytes, to which Material.Seal has added overhead.
func framed(source Source, n, overhead int) ([]byte, error) {
	c := Blob{
		Frame:  FormatAWS.Frame(source, n),
		Header: Header{singleRegion},
		Sealed: bytes.Repeat([]byte{0xff}, n+overhead),
	}
	return c.encodeFramed()
}

func TestAWSSize(t *testing.T) {
	for n, want := range map[int]int{1: 153, 16: 168, 24: 176, 32: 184, 64: 220, 100: 256, 1024: 1186, 4096: 4258} {
		if got := awsSize(n); got != want {
			t.Errorf("awsSize(%d) = %d, want %d", n, got, want)
		}
	}
}

func TestPrefixesInBase64(t *testing.T) {
	for source, want := range map[Source]string{FromNumberOfBytes: "AQIBAH", FromPlaintext: "AQICAH", FromKeySpec: "AQIDAH"} {
		got := base64.StdEncoding.EncodeToString(must.Value(framed(source, 32, boxOverhead))(t))
		if !strings.HasPrefix(got, want) {
			t.Errorf("source %d: %s does not begin with %s", source, got, want)
		}
	}
}

func TestEveryKeyStoreFitsTheFrame(t *testing.T) {
	const longestIV = 16
	const longestExternal = boxOverhead + 1 + longestIV + 1 + xks.MaxMetadata + xks.TagSize

	for n := 1; n <= 4096; n++ {
		for _, overhead := range []int{boxOverhead, longestExternal} {
			b := must.Value(framed(FromPlaintext, n, overhead))(t)

			c, err := ParseBlob(b)
			if err != nil || len(b) != awsSize(n) || len(c.Sealed) != n+overhead {
				t.Fatalf("%d + %d bytes: %d of %d are encrypted: %v", n, overhead, len(c.Sealed), len(b), err)
			}
		}
	}

	if _, err := framed(FromPlaintext, 1, longestExternal+2); err == nil {
		t.Error("a ciphertext was longer than its frame")
	}
}

func TestMalformedFrames(t *testing.T) {
	valid := must.Value(framed(FromPlaintext, 32, boxOverhead))(t)
	with := func(at int, value byte) []byte {
		b := slices.Clone(valid)
		b[at] = value
		return b
	}

	for name, b := range map[string][]byte{
		"truncated":            valid[:len(valid)-1],
		"extended":             append(slices.Clone(valid), 0),
		"ends in the mark":     with(frameSize-1, 50)[:50],
		"padding is not zero":  with(framedOverhead, 1),
		"padding past the end": with(framedOverhead-1, 255),
	} {
		if _, err := ParseBlob(b); !errors.Is(err, ErrBlob) {
			t.Errorf("%s: got %v, want ErrBlob", name, err)
		}
	}
}

func TestUnmarkedCiphertextThatBeginsLikeAFrame(t *testing.T) {
	id := uuid.MustParse("02020078-00b8-4000-8000-000000000000") // even the length matches
	b := make([]byte, 0xb8)
	b[0] = unmarked
	copy(b[1:], id[:])

	c, err := ParseBlob(b)
	if err != nil || c.IsMarked() || c.Header.KeyID() != id.String() {
		t.Errorf("parsed as %+v, %v", c, err)
	}
}
