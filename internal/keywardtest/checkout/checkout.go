// Package checkout gives tests the project's own files. A working copy also has binaries, tools and
// installations, such as keyward-data, which must not affect a test's result.
package checkout

import (
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/git-pkgs/gitignore"
)

// Sources returns the source tree at root. Its directory listings omit the files that Git ignores.
// It needs neither Git nor a repository, so it also works in a source archive.
func Sources(root string) fs.FS {
	return sources{os.DirFS(root), gitignore.NewFromDirectory(root)}
}

type sources struct {
	fs.FS
	ignored *gitignore.Matcher
}

// ReadDir implements fs.ReadDirFS, which fs.WalkDir and fs.Glob use.
func (s sources) ReadDir(dir string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(s.FS, dir)

	return slices.DeleteFunc(entries, func(entry fs.DirEntry) bool {
		return entry.Name() == ".git" || s.ignored.MatchPath(path.Join(dir, entry.Name()), entry.IsDir())
	}), err
}
