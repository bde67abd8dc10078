// Package sourcetree tests the source tree and the documentation as a whole: the direction of
// imports, links between pages, and conventions that no compiler enforces.
package sourcetree

import (
	"io/fs"
	"log"
	"os"
	"testing"

	"keyward/internal/keywardtest/checkout"
)

// sources are the files that the tests examine.
var sources fs.FS

// TestMain makes all paths relative to the root of the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		log.Fatal(err)
	}
	sources = checkout.Sources(".")

	os.Exit(m.Run())
}
