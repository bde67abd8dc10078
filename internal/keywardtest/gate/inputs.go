package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"
)

// inputs is everything that determines the results of tests, except installed programs.
// The keys are the paths of files, and the two kinds of names below.
type inputs map[string]input

const (
	environmentInput = ":environment"
	committedPrefix  = ":HEAD:" // followed by a path
)

type input struct {
	digest   string
	modified time.Time // reveals an edit that was undone; not part of fingerprints

	declarations []topLevel // of a test file
}

var (
	// readsOtherTests lists the packages whose tests read the test files of other packages.
	readsOtherTests = []string{".", "internal/keywardtest/gate"}
	// clonesRepository lists the packages that test the last commit as well as the working tree.
	clonesRepository = []string{"e2e/install"}
)

// affects reports whether an input can change the results of the tests in the directory target.
func (t *table) affects(name, target string) bool {
	if file, ok := strings.CutPrefix(name, committedPrefix); ok {
		return slices.Contains(clonesRepository, target) && t.owner(file) == ""
	}

	owner := t.owner(name)
	return owner == "" || owner == target || slices.Contains(readsOtherTests, target)
}

// owner returns the package to whose tests a file belongs, or "" if any test may depend on it.
func (t *table) owner(file string) string {
	dir, _, isData := strings.Cut(file, "/testdata/")
	if !isData && strings.HasSuffix(file, "_test.go") {
		dir = path.Dir(file)
	}

	if len(t.packages[dir]) == 0 {
		return ""
	}
	return dir
}

// fingerprint returns a hash of the inputs that affect a job.
func (t *table) fingerprint(in inputs, j job) string {
	hash := sha256.New()
	var own []topLevel

	for _, name := range slices.Sorted(maps.Keys(in)) {
		switch declarations := in[name].declarations; {
		case !t.affects(name, j.target):
		case declarations != nil && path.Dir(name) == j.target && !slices.Contains(readsOtherTests, j.target):
			own = append(own, declarations...)
		default:
			_, _ = fmt.Fprintf(hash, "%q %q\n", name, in[name].digest) // hashes do not fail
		}
	}

	_, _ = fmt.Fprintln(hash, reachable(own, j))
	return fmt.Sprintf("%x", hash.Sum(nil))
}

// differences returns the names of the inputs that were added, removed or modified.
func (in inputs) differences(later inputs) (names []string) {
	for name, before := range in {
		after := later[name]
		if after.digest != before.digest || !after.modified.Equal(before.modified) {
			names = append(names, name)
		}
	}
	for name := range later {
		if _, ok := in[name]; !ok {
			names = append(names, name)
		}
	}
	return names
}

// readInputs reads the inputs of the repository in the current directory.
func readInputs() (inputs, error) {
	environment, err := describeEnvironment()
	if err != nil {
		return nil, err
	}
	in := inputs{environmentInput: {digest: environment}}

	// Unlike --exclude-standard, this ignores no file because of the user's own git settings.
	files, err := output("git", "ls-files", "-z", "--cached", "--others",
		"--exclude-per-directory=.gitignore")
	if err != nil {
		return nil, err
	}
	for file := range strings.FieldsFuncSeq(files, isNull) {
		switch content, err := readInput(file); {
		case err == nil:
			in[file] = content
		case !errors.Is(err, fs.ErrNotExist): // git also lists deleted files
			return nil, err
		}
	}

	committed, err := output("git", "ls-tree", "-z", "-r", "HEAD")
	if err != nil {
		return nil, err
	}
	for entry := range strings.FieldsFuncSeq(committed, isNull) {
		object, file, _ := strings.Cut(entry, "\t")
		in[committedPrefix+file] = input{digest: object}
	}
	return in, nil
}

func isNull(r rune) bool { return r == 0 }

func readInput(file string) (input, error) {
	info, err := os.Lstat(file)
	if err != nil {
		return input{}, err
	}

	var content []byte
	switch {
	case info.Mode().IsRegular():
		content, err = os.ReadFile(file)
	case info.Mode().Type() == fs.ModeSymlink:
		var target string
		target, err = os.Readlink(file)
		content = []byte(target)
	}

	in := input{digest: fmt.Sprintf("%v %x", info.Mode(), sha256.Sum256(content)), modified: info.ModTime()}
	if strings.HasSuffix(file, "_test.go") {
		in.declarations = parseTestFile(content)
	}
	return in, err
}

// describeEnvironment returns Go's version and settings, the variables that tests read, and the
// tags, from which releases derive their version.
func describeEnvironment() (string, error) {
	settings, err := output("go", "env", "GOVERSION", "GOOS", "GOARCH", "GOAMD64", "GOARM64",
		"GOFLAGS", "GOEXPERIMENT", "GOFIPS140", "GODEBUG", "GOWORK", "CC")
	if err != nil {
		return "", err
	}
	tags, err := output("git", "tag", "--merged=HEAD")
	if err != nil {
		return "", err
	}

	variables := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return !strings.HasPrefix(variable, "KEYWARD_")
	})
	slices.Sort(variables)
	return fmt.Sprintf("%q %q %q", settings, tags, variables), nil
}

// output runs a program, and returns its standard output.
func output(program string, args ...string) (string, error) {
	command := exec.Command(program, args...)
	command.Stderr = os.Stderr

	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return string(out), nil
}
