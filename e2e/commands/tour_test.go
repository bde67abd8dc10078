//go:build long

package commands

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

// TestGettingStarted types the commands of docs/hsms/create-key-store.md into a terminal, and then those of AWS's guide.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	r := typist.NewReader(t, i)
	r.Excerpts = true
	r.Follow(t, "../../docs/hsms/create-key-store.md", "getting-started")
	followCloudHSMGuide(t, i)
}

// TestTour types the commands of README.md and docs/getting-started/tutorial.md. Each page gets a new terminal, because readers may start with either.
func TestTour(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{})
	for _, page := range []string{"../../README.md", "../../docs/getting-started/tutorial.md"} {
		r := typist.NewReader(t, i)
		r.Excerpts = true
		r.UseZsh()
		r.Follow(t, page, "tour")
	}
}
