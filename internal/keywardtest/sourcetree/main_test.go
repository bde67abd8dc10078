// Package sourcetree tests the source tree and the documentation as a whole: the direction of
// imports, links between pages, and conventions that no compiler enforces.
package sourcetree

import (
	"log"
	"os"
	"testing"
)

// TestMain makes all paths relative to the root of the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		log.Fatal(err)
	}

	os.Exit(m.Run())
}
