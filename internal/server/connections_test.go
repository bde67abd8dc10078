package server

import (
	"math"
	"testing"
)

func TestUsualConnections(t *testing.T) {
	for _, c := range []struct {
		files  int
		memory int64
		want   int
	}{
		{200, math.MaxInt64, 100},
		{1024, math.MaxInt64, 768},
		{10_256, math.MaxInt64, 10_000},
		{65_536, math.MaxInt64, defaultConnections}, // keyward.service
		{65_536, 512 << 20, 2427},
	} {
		if got := usualConnections(c.files, c.memory); got != c.want {
			t.Errorf("%d connections with %d files and %d bytes of memory, want %d", got, c.files, c.memory, c.want)
		}
	}
}
