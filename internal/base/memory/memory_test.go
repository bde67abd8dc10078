package memory

import "testing"

// The shares of all processes fit into a container with the usual two HSMs. More HSMs do not starve the API.
func TestHeap(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct{ limit, children, want int64 }{
		{1000 * mib, 0, 836 * mib},
		{1000 * mib, 2, 772 * mib},
		{1000 * mib, 6, 516 * mib},
		{500 * mib, 6, 250 * mib},
	} {
		if got := heap(c.limit, c.children); got != c.want {
			t.Errorf("%d MiB with %d HSMs: %d MiB, want %d", c.limit/mib, c.children, got/mib, c.want/mib)
		}
	}
}
