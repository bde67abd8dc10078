//go:build long

// Package runbooks follows the pages in docs/runbooks.
package runbooks

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/command/drill"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

const folder = "../../docs/runbooks"

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// ownInstallation is in pages that start an installation of their own.
const ownInstallation = "keyward up --data rehearsal"

// TestRunbooks types the commands of all runbooks into terminals. Pages share installations, each of which is broken and repaired
// by one page after the other.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	var own []string
	var shared [2][]string
	for n, name := range pages(t) {
		text, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), ownInstallation) {
			own = append(own, name)
		} else {
			shared[n%2] = append(shared[n%2], name)
		}
	}
	t.Run("own installation", func(t *testing.T) {
		t.Parallel()
		follow(t, typist.NewReader(t, nil), own)
	})
	t.Run("bash", func(t *testing.T) {
		t.Parallel()
		follow(t, withInstallation(t), shared[0])
	})
	t.Run("zsh", func(t *testing.T) {
		t.Parallel()
		reader := withInstallation(t)
		reader.UseZsh()
		follow(t, reader, shared[1])
	})
}

// TestSituationsHavePages checks that keyward drill names existing pages.
func TestSituationsHavePages(t *testing.T) {
	t.Parallel()
	all := pages(t)
	for _, s := range slices.Concat(drill.Situations, drill.External) {
		if !slices.Contains(all, s.Page) {
			t.Errorf("the page %s of the situation %s does not exist", s.Page, s.Name)
		}
	}
}

// withInstallation starts an installation and returns a reader who loads its environment into each terminal.
func withInstallation(t *testing.T) *typist.Reader {
	t.Helper()
	reader := typist.NewReader(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}))
	reader.Prepare = "source keyward-data/env\nsource docs/runbooks/prelude.sh"
	return reader
}

// follow plays pages one after the other.
func follow(t *testing.T, reader *typist.Reader, names []string) {
	t.Helper()
	for _, name := range names {
		if !t.Run(name, func(t *testing.T) { reader.Follow(t, filepath.Join(folder, name), "") }) {
			break // the next page would start from a broken store
		}
	}
}

// pages returns the names of the runbooks in the order of the table in their README.
func pages(t *testing.T) (all []string) {
	t.Helper()
	index, err := os.ReadFile(filepath.Join(folder, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{"README.md": true}
	for _, link := range regexp.MustCompile(`\]\(([a-z-]+\.md)\) \|`).FindAllStringSubmatch(string(index), -1) {
		listed[link[1]] = true
		all = append(all, link[1])
	}
	files, err := filepath.Glob(filepath.Join(folder, "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !listed[filepath.Base(f)] {
			t.Errorf("the index does not list %s", f)
		}
	}
	return all
}
