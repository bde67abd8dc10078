//go:build long

package e2e

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

// TestGettingStarted types the commands of docs/getting-started.md into a terminal, and then those of AWS's guide.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	r := typist.NewReader(t, i)
	r.Excerpts = true
	r.Follow(t, "../docs/getting-started.md", "getting-started")
	followCloudHSMGuide(t, i)
}

// TestTour types the commands of the tour in README.md into a terminal.
func TestTour(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	r := typist.NewReader(t, keywardtest.Start(t, keywardtest.Options{}))
	r.Excerpts = true
	r.UseZsh()
	r.Follow(t, "../README.md", "tour")
}
