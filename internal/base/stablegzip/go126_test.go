//go:build !go1.27

package stablegzip_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
)

func released(t testing.TB, text []byte) []byte {
	var file bytes.Buffer
	w := must.Value(gzip.NewWriterLevel(&file, gzip.BestSpeed))(t)
	must.Value(io.Copy(w, bytes.NewReader(text)))(t)
	must.Do(t, w.Close())
	return file.Bytes()
}

func FuzzSameAsReleased(f *testing.F) {
	for seed := range uint64(samples / 10) {
		f.Add(seed, []byte(nil))
	}

	f.Fuzz(func(t *testing.T, seed uint64, more []byte) {
		for _, text := range [][]byte{more, append(sample(seed), more...)} {
			if !bytes.Equal(compress(t, text, 4096), released(t, text)) {
				t.Errorf("%d bytes are compressed differently", len(text))
			}
		}
	})
}

func BenchmarkWriter(b *testing.B) {
	var events []byte
	for range 10_000 {
		events = fmt.Appendf(events, `{"eventVersion":"1.11","userIdentity":{"type":"AssumedRole",`+
			`"arn":"arn:aws:sts::111122223333:assumed-role/service-%d/app"},"eventSource":"kms.amazonaws.com",`+
			`"eventName":"Decrypt","awsRegion":"us-east-1","requestID":"%x%x","eventID":"%x%x","readOnly":true},`,
			rand.N(50), rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64())
	}

	var own, library time.Duration
	for b.Loop() {
		began := time.Now()
		compress(b, events, 4096)
		own += time.Since(began)

		began = time.Now()
		released(b, events)
		library += time.Since(began)
	}
	b.ReportMetric(own.Seconds()/library.Seconds(), "time/released")
}
