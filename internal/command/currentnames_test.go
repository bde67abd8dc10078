package command

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest/checkout"
)

// mayUseFormerNames lists the files that define the aliases, or that run earlier releases.
var mayUseFormerNames = []string{
	"internal/command/aliases.go",
	"internal/keywardtest",
}

// The help does not list former names, so readers could not look them up.
func TestOnlyCurrentNamesAreShown(t *testing.T) {
	former := formerNames()
	repository := checkout.Sources("../..")

	check := func(file string, entry fs.DirEntry, err error) error {
		exempt := slices.ContainsFunc(mayUseFormerNames, func(p string) bool { return strings.HasPrefix(file, p) })
		isTest := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/")
		if err != nil || entry.IsDir() || exempt || isTest || path.Ext(file) == ".png" {
			return err
		}

		text, err := fs.ReadFile(repository, file)
		for _, name := range former {
			if found := name.Find(text); found != nil {
				t.Errorf("%s uses the former name %q", file, found)
			}
		}
		return err
	}

	for _, root := range []string{"README.md", "docs", "internal", "tools/release/files"} {
		if err := fs.WalkDir(repository, root, check); err != nil {
			t.Error(err)
		}
	}
}

// formerNames matches renamed commands and flags in prose, in scripts and in lists of arguments.
func formerNames() (patterns []*regexp.Regexp) {
	const space = `[\s"',+\\]+`

	for _, r := range renames {
		words := strings.Fields(r.command)
		pattern := strings.Join(words, space)
		if r.flag != "" {
			pattern = words[len(words)-1] + `\b(?:.|\\\n)*--` + r.flag
		}
		patterns = append(patterns, regexp.MustCompile(pattern+`[^\w-]`))
	}
	return patterns
}
