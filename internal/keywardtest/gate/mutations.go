package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// mutationsDir contains a file of mutations for each subject. CONTRIBUTING.md describes the format.
const mutationsDir = ".ci/mutations"

// mutation is a small change that breaks a rule, and the test that must detect it.
type mutation struct {
	subject, name string
	line          int // in the subject's file

	rule           string
	file           string
	removed, added []string // lines
	target, test   string   // the directory of a package, and a test or subtest in it
}

func (m mutation) String() string { return m.subject + "/" + m.name }

// readMutations reads the mutations of all subjects.
func readMutations(repository fs.FS) ([]mutation, error) {
	entries, err := fs.ReadDir(repository, mutationsDir)
	if err != nil {
		return nil, err
	}

	var all []mutation
	for _, entry := range entries {
		subject, ok := strings.CutSuffix(entry.Name(), ".txt")
		if !ok {
			continue
		}

		file := path.Join(mutationsDir, entry.Name())
		text, err := fs.ReadFile(repository, file)
		if err != nil {
			return nil, err
		}

		mutations, err := parseMutations(subject, string(text))
		if err != nil {
			return nil, fmt.Errorf("%s:%w", file, err)
		}
		all = append(all, mutations...)
	}
	return all, nil
}

// parseMutations parses a subject's file. Its errors begin with a line number.
func parseMutations(subject, text string) ([]mutation, error) {
	var all []mutation
	for n, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || line[0] == '#':
		case len(words) == 2 && words[0] == "mutation":
			if slices.ContainsFunc(all, func(m mutation) bool { return m.name == words[1] }) {
				return nil, fmt.Errorf("%d: duplicate mutation %s", n+1, words[1])
			}
			all = append(all, mutation{subject: subject, name: words[1], line: n + 1})
		case len(all) == 0 || !all[len(all)-1].add(line):
			return nil, fmt.Errorf("%d: unexpected line %q", n+1, line)
		}
	}

	for _, m := range all {
		if m.rule == "" || m.file == "" || m.test == "" || len(m.removed) == 0 {
			return nil, fmt.Errorf("%d: %s needs a rule, a file, a test and a - line", m.line, m)
		}
	}
	return all, nil
}

// add adds a line of an entry to the mutation. It returns false if the line is invalid.
func (m *mutation) add(line string) bool {
	keyword, value, _ := strings.Cut(line, " ")
	words := strings.Fields(value)

	switch {
	case keyword == "rule" && m.rule == "":
		m.rule = strings.TrimSpace(value)
	case keyword == "file" && m.file == "" && len(words) == 1:
		m.file = words[0]
	case keyword == "test" && m.test == "" && len(words) == 2:
		m.target = words[0]
		m.test = words[1]
	case keyword == "-" && len(m.added) == 0:
		m.removed = append(m.removed, value)
	case keyword == "+":
		m.added = append(m.added, value)
	default:
		return false
	}
	return true
}

// selectMutations returns the mutations that match a SUBJECT or SUBJECT/NAME in names.
// Without names, it returns all.
func selectMutations(all []mutation, names []string) ([]mutation, error) {
	for _, name := range names {
		if !slices.ContainsFunc(all, func(m mutation) bool { return within(m.String(), name) }) {
			return nil, fmt.Errorf("%s has no subject or mutation %q", mutationsDir, name)
		}
	}

	var selected []mutation
	for _, m := range all {
		matches := func(name string) bool { return within(m.String(), name) }
		if len(names) == 0 || slices.ContainsFunc(names, matches) {
			selected = append(selected, m)
		}
	}
	return selected, nil
}

// apply returns the mutated content of the mutation's file.
func (m mutation) apply(repository fs.FS) (string, error) {
	source, err := fs.ReadFile(repository, m.file)
	if err != nil {
		return "", err
	}

	old := strings.Join(m.removed, "\n")
	if count := strings.Count(string(source), old); count != 1 {
		return "", fmt.Errorf("%s contains the old text %d times instead of once", m.file, count)
	}
	return strings.Replace(string(source), old, strings.Join(m.added, "\n"), 1), nil
}

// checkMutation reports whether a mutation no longer applies, and whether its test is missing.
func (t *table) checkMutation(m mutation) error {
	_, err := m.apply(t.repository)

	name, _, _ := strings.Cut(m.test, "/")
	var found []string
	for _, dir := range slices.Sorted(maps.Keys(t.packages)) {
		if slices.ContainsFunc(t.packages[dir], func(f testFunc) bool { return f.name == name }) {
			found = append(found, dir)
		}
	}

	switch {
	case slices.Contains(found, m.target):
		return err
	case len(found) > 0:
		return errors.Join(err, fmt.Errorf("%s is in %s, not in %s", name, found[0], m.target))
	}
	return errors.Join(err, fmt.Errorf("%s has no %s", m.target, name))
}
