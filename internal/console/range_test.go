package console

import (
	"bytes"
	"io"
	"net/http"
	"testing"
)

func TestRangesAreIgnored(t *testing.T) {
	s := newServer(t, newChanges(), 0)
	contents := map[string][]byte{
		"/console/":                          page().plain,
		"/console/" + version() + "/main.js": files()["main.js"].plain,
	}

	for path, want := range contents {
		for _, ranges := range []string{"bytes=0-9", "bytes=0-0,2-2,4-4", "bytes=9999999-", "x"} {
			response := get(t, s.URL+path, "Range", ranges)

			got, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != http.StatusOK || !bytes.Equal(got, want) {
				t.Errorf("%s with %s: %s, %d of %d bytes, %v",
					path, ranges, response.Status, len(got), len(want), err)
			}
		}
	}
}
