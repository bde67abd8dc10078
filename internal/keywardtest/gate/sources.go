package main

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// testFunc is a test or a fuzz target.
type testFunc struct {
	name string
	long bool // `go test ./...` does not run it
}

// otherModules are the modules beside keyward's own.
var otherModules = []string{"conformance", "tools"}

// module returns the directory of a package's module, and the package's path from there.
func module(dir string) (root, relative string) {
	for _, root := range otherModules {
		if within(dir, root) {
			return root, "." + strings.TrimPrefix(dir, root)
		}
	}
	return ".", "./" + dir
}

// The sources are formatted, so expressions suffice.
var (
	declaration = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\((?:\w+ )?\*testing\.[TF]\)`)
	longTag     = regexp.MustCompile(`(?m)^//go:build .*\blong\b`)
	newestTag   = regexp.MustCompile(`(?m)^//go:build newest$`) // needs the day's SDK: make newest-sdk
)

// The examples are separate projects, which TestExamples in e2e/seeds runs.
var withoutTests = []string{"examples", "testdata", "third_party"}

// findTests returns the tests of a repository by directory.
func findTests(repository fs.FS) (map[string][]testFunc, error) {
	packages := map[string][]testFunc{}
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(withoutTests, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(file, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, file)
		if err != nil || newestTag.Match(source) {
			return err
		}
		dir := path.Dir(file)
		root, _ := module(dir)
		long := root != "." || longTag.Match(source)
		for _, match := range declaration.FindAllSubmatch(source, -1) {
			packages[dir] = append(packages[dir], testFunc{string(match[1]), long})
		}
		return nil
	})
	return packages, err
}
