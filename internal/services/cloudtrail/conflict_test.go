package cloudtrail_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

func TestDeliveryKeepsExistingFiles(t *testing.T) {
	w := newWorld(t)
	w.deliveries(2)

	read := func(path string) []byte {
		return must.Get(os.ReadFile(filepath.Join(w.trailDir(), path)))
	}
	delivered := make(map[string][]byte)
	for _, path := range w.files() {
		delivered[path] = read(path)
	}
	before := w.verify(false)

	w.count(`DELETE FROM trail_segment RETURNING 1`)
	w.count(`UPDATE trail_file SET written = 0 RETURNING 1`)
	w.keep("Later", nil)
	w.deliver()

	for path, content := range delivered {
		if !bytes.Equal(read(path), content) {
			t.Errorf("%s was replaced", path)
		}
	}

	// The signed files remain valid, and the chain continues with the later event.
	after := w.verify(false)
	if after.Records != before.Records+1 || after.Digests != before.Digests+1 {
		t.Errorf("verified %+v, and previously %+v", after, before)
	}
	for _, finding := range after.Findings {
		if !strings.HasSuffix(finding.Path, ".conflict") {
			t.Errorf("unexpected finding: %+v", finding)
		}
	}
	if len(after.Findings) == 0 || len(w.verify(true).Findings) == 0 {
		t.Error("the conflict is not reported")
	}
}
