package stablegzip_test

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"keyward/internal/base/stablegzip"
	"keyward/internal/keywardtest/must"
)

// sample returns a text that mixes events, noise, skewed bytes and repetitions. Its length is often
// near a threshold of the encoder. It uses only Uint64, whose sequence is specified.
func sample(seed uint64) []byte {
	source := rand.NewPCG(seed, 0)
	below := func(n int) int { return int(source.Uint64() % uint64(n)) }

	size := []int{0, 0, 0, 65_535, 2 * 65_535}[below(5)] + below([]int{1, 20, 200, 3000, 70_000}[below(5)])
	kinds, piece := 1+below(31), 1+below(2000)

	var text []byte
	for len(text) < size {
		kind, alphabet := below(5), 1+below(256)
		if kinds>>kind&1 == 0 {
			continue
		}

		distance := 1 + []int{0, below(40_000), 32_766 + below(3)}[below(3)]
		for end := len(text) + 1 + below(piece); len(text) < end; {
			switch {
			case kind == 0:
				text = fmt.Appendf(text, `{"eventName":"Decrypt","eventID":"%x","key":%d},`, source.Uint64(), below(50))
			case kind == 1:
				text = append(text, byte(below(alphabet)))
			case kind == 2: // needs codes of the maximum length
				n := 0
				for below(2) == 0 {
					n++
				}
				text = append(text, byte(n*8+below(8)))
			case kind == 3 && distance <= len(text):
				text = append(text, text[len(text)-distance])
			default:
				text = append(text, byte(below(256)))
			}
		}
	}
	return text[:size]
}

func compress(t testing.TB, text []byte, writeSize int) []byte {
	var file bytes.Buffer
	w := stablegzip.NewWriter(&file)
	for some := range slices.Chunk(text, writeSize) {
		must.Value(w.Write(some))(t)
	}
	must.Do(t, w.Close())
	return file.Bytes()
}

const (
	samples = 1000

	// releasedHash covers all samples, compressed by gzip.BestSpeed of Go 1.26.8. Never change it.
	releasedHash = "3e340e8499ed4198f1946a54bc59e37abda15b1f79b38a10a1fe3ef3e48f775f"
)

func TestOutputNeverChanges(t *testing.T) {
	all := sha256.New()
	for seed := range samples {
		text := sample(uint64(seed))
		file := compress(t, text, 1+seed*seed)
		all.Write(file)

		reader := must.Value(gzip.NewReader(bytes.NewReader(file)))(t)
		if !bytes.Equal(must.Value(io.ReadAll(reader))(t), text) {
			t.Fatalf("sample %d does not return", seed)
		}
	}

	if got := fmt.Sprintf("%x", all.Sum(nil)); got != releasedHash {
		t.Errorf("got %s: nodes and restores could not write the log files of earlier releases", got)
	}
}

// failsOnce recovers, like a disk on which somebody frees space.
type failsOnce struct{ failed bool }

func (f *failsOnce) Write(p []byte) (int, error) {
	if f.failed {
		return len(p), nil
	}
	f.failed = true
	return 0, io.ErrShortWrite
}

func TestCloseReportsEarlierError(t *testing.T) {
	for _, size := range []int{1, 200_000} {
		w := stablegzip.NewWriter(&failsOnce{})
		_, _ = w.Write(make([]byte, size))

		if err := w.Close(); !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("%d bytes: got %v", size, err)
		}
	}
}
