package main

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// printChanged reads names of files, one in each line, and prints the suites that guard one of them.
func printChanged(out io.Writer, in io.Reader, t *table) error {
	text, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	files := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	for _, suite := range t.suites {
		guarded, err := t.guardsAny(suite, files)
		if err != nil {
			return err
		}
		if guarded {
			fmt.Fprintln(out, suite)
		}
	}
	return nil
}

// guardsAny reports whether a suite guards one of the files. Beside its lines of guards, it guards the directories of its tests, and the
// files of the manual that their sources name.
func (t *table) guardsAny(suite string, files []string) (bool, error) {
	jobs, err := t.jobs([]string{suite})
	if err != nil {
		return false, err
	}
	guards := slices.Concat(t.guards[""], t.guards[suite])
	var sources []byte
	for _, j := range jobs {
		text, err := t.testSources(j.target)
		if err != nil {
			return false, err
		}
		guards, sources = append(guards, j.target), append(sources, text...)
	}
	return slices.ContainsFunc(files, func(file string) bool {
		inManual := within(file, "docs") || path.Ext(file) == ".md"
		if inManual && bytes.Contains(sources, []byte(path.Base(file)+`"`)) {
			return true
		}
		return slices.ContainsFunc(guards, func(guard string) bool { return within(file, guard) })
	}), nil
}

// testSources returns the text of all test files in a directory.
func (t *table) testSources(dir string) (all []byte, err error) {
	files, err := fs.Glob(t.repository, dir+"/*_test.go")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := fs.ReadFile(t.repository, file)
		if err != nil {
			return nil, err
		}
		all = append(all, text...)
	}
	return all, nil
}
