package sourcetree

import (
	"bufio"
	"cmp"
	"encoding/json"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/version"
)

func TestChangelogNamesTheRelease(t *testing.T) {
	for _, line := range lines(t, "CHANGELOG.md") {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			if first, _, _ := strings.Cut(heading, " "); first != version.Release {
				t.Errorf("the first heading of CHANGELOG.md names %s; keyward version prints %s", first, version.Release)
			}
			return
		}
	}
	t.Error("CHANGELOG.md names no version")
}

func TestPagesNameTheRelease(t *testing.T) {
	named := regexp.MustCompile(`(?:keyward[-:_]|Version |[vV]ersion: )(\d+\.\d+\.\d+)`)
	for _, path := range []string{"README.md", "docs/getting-started/install.md", "docs/testing/local-kms.md", "docs/testing/seed-files.md",
		"docs/high-availability/kubernetes.md", "charts/keyward/Chart.yaml",
		"docs/operations/production.md", "docs/high-availability/scale-out.md"} {
		names := named.FindAllStringSubmatch(strings.Join(lines(t, path), "\n"), -1)
		if len(names) == 0 {
			t.Errorf("%s names no version", path)
		}
		for _, name := range names {
			if name[1] != version.Release {
				t.Errorf("%s has %s; the release is %s", path, name[0], version.Release)
			}
		}
	}
}

// A directory may also contain an earlier release, and the shell sorts 0.9.0 after 0.10.0.
func TestPagesSelectOneRelease(t *testing.T) {
	anyRelease := regexp.MustCompile(`keyward[-_]?\*\S*\.(deb|tar|tgz)`)

	walk(t, ".md", func(path string) {
		for _, line := range lines(t, path) {
			if pattern := anyRelease.FindString(line); pattern != "" && path != "CHANGELOG.md" {
				t.Errorf("%s: %s matches every release; put the version before the *", path, pattern)
			}
		}
	})
}

// TestDependenciesHaveReasons compares the direct dependencies in go.mod, and those of the console, with docs/development/dependencies.md.
func TestDependenciesHaveReasons(t *testing.T) {
	reasons := strings.Join(lines(t, "docs/development/dependencies.md"), "\n")
	direct := regexp.MustCompile(`^\t(\S+) v\S+$`) // indirect ones have a comment
	found := make(map[string]bool)
	for _, line := range lines(t, "go.mod") {
		if m := direct.FindStringSubmatch(line); m != nil {
			found[m[1]] = true
			if !strings.Contains(reasons, "`"+m[1]+"`") {
				t.Errorf("docs/development/dependencies.md gives no reason for %s", m[1])
			}
		}
	}
	if len(found) == 0 {
		t.Fatal("found no direct dependency in go.mod")
	}
	var console struct{ Dependencies, DevDependencies map[string]string }
	if err := json.Unmarshal([]byte(strings.Join(lines(t, "e2e/console/package.json"), "\n")), &console); err != nil {
		t.Fatal(err)
	}
	for _, packages := range []map[string]string{console.Dependencies, console.DevDependencies} {
		for name := range packages {
			found[name] = true
		}
	}
	row := regexp.MustCompile("(?m)^\\| (`[^|]+`) \\|")
	for _, m := range row.FindAllStringSubmatch(reasons, -1) {
		for _, module := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(m[1], -1) {
			if !found[module[1]] {
				t.Errorf("docs/development/dependencies.md lists %s, which neither go.mod nor the console requires directly", module[1])
			}
		}
	}
}

// TestSQLiteHasItsLibc checks that go.mod names the version of modernc.org/libc that modernc.org/sqlite was generated for. With any
// other, SQLite may compute with structures of another size. Another module's requirement can raise it unnoticed.
func TestSQLiteHasItsLibc(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.GoMod}}", "modernc.org/sqlite").Output()
	if err != nil {
		t.Fatal(err)
	}
	libc := regexp.MustCompile(`modernc\.org/libc (v\S+)`)
	version := func(path string) string {
		found := libc.FindStringSubmatch(strings.Join(lines(t, path), "\n"))
		if found == nil {
			t.Fatalf("%s does not require modernc.org/libc", path)
		}
		return found[1]
	}
	if want, got := version(strings.TrimSpace(string(out))), version("go.mod"); got != want {
		t.Errorf("go.mod has modernc.org/libc %s; modernc.org/sqlite needs %s: go get modernc.org/libc@%[2]s", got, want)
	}
}

// TestLinksHaveTargets checks that each relative link in a Markdown file leads to a file, and its anchor to a heading.
func TestLinksHaveTargets(t *testing.T) {
	headings := make(map[string][]string)
	walk(t, ".md", func(path string) { headings[path] = anchors(t, path) })
	walk(t, ".md", func(path string) {
		for _, l := range links(t, path) {
			if _, err := os.Stat(l.path); err != nil {
				t.Errorf("%s links to %s, which does not exist", path, l.path)
			} else if l.anchor != "" && !slices.Contains(headings[l.path], l.anchor) {
				t.Errorf("%s links to #%s in %s, which has no such heading", path, l.anchor, l.path)
			}
		}
	})
}

func TestIndexListsAllPages(t *testing.T) {
	const index = "docs/README.md"
	listed := links(t, index)

	walk(t, ".md", func(path string) {
		if strings.HasPrefix(path, "docs/") && path != index && !slices.Contains(listed, link{path: path}) {
			t.Errorf("%s does not list %s", index, path)
		}
	})
}

// TestLoopsEnd looks for commands in the pages that would wait for ever if something is broken.
func TestLoopsEnd(t *testing.T) {
	endless := regexp.MustCompile(`^\s*(until|while) .*; do sleep [\d.]+; done`)
	walk(t, ".md", func(path string) {
		for _, line := range lines(t, path) {
			if endless.MatchString(line) {
				t.Errorf("%s has a loop without a limit: %s", path, line)
			}
		}
	})
}

// A block that is pasted twice must not replace the only copy of a passphrase or seal key.
func TestBlocksKeepPassphraseFiles(t *testing.T) {
	writesSecret := regexp.MustCompile(
		`(openssl rand|/dev/urandom|ssss-combine).*>.*(passphrase|paper|\.key)|/dev/stdin \S*passphrase`)

	walk(t, ".md", func(path string) {
		for n, line := range lines(t, path) {
			if writesSecret.MatchString(line) && !strings.Contains(line, "set -C") {
				t.Errorf("%s:%d can overwrite a secret; use set -C", path, n+1)
			}
		}
	})
}

// link is the target of a relative link. Its path is relative to the repository.
type link struct{ path, anchor string }

var (
	fenced     = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	linkTarget = regexp.MustCompile(`\]\(([^):#\s]*)(?:#([^)\s]*))?\)`) // URLs have a colon
	heading    = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInSlug  = regexp.MustCompile(`[^\pL\pN _-]`)
)

// prose returns a Markdown file without its blocks of code.
func prose(t *testing.T, path string) string {
	t.Helper()
	return fenced.ReplaceAllString(strings.Join(lines(t, path), "\n"), "")
}

// links returns the relative links and pictures of a Markdown file.
func links(t *testing.T, path string) (all []link) {
	t.Helper()
	for _, m := range linkTarget.FindAllStringSubmatch(prose(t, path), -1) {
		all = append(all, link{filepath.Join(filepath.Dir(path), cmp.Or(m[1], filepath.Base(path))), m[2]})
	}
	return all
}

// anchors returns the anchors that GitHub derives from the headings of a Markdown file.
func anchors(t *testing.T, path string) (all []string) {
	t.Helper()
	for _, m := range heading.FindAllStringSubmatch(prose(t, path), -1) {
		all = append(all, strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return all
}

// quoted matches examples of output.
var quoted = regexp.MustCompile("`[^`]*`")

// citation matches a reference to a numbered rule of a document.
var citation = regexp.MustCompile(`\b([sS]pec [a-z-]+ [0-9]|[sS]ection [0-9]|[sS]tatements? [0-9]+)`)

// page matches the name of a Markdown file.
var page = regexp.MustCompile(`[\w./-]+\.md\b`)

// TestCitationsHaveTargets reports comments that cite what a reader cannot open. A source is an AWS page by its title, a
// section of an RFC or another public standard, or a file of this repository.
func TestCitationsHaveTargets(t *testing.T) {
	pages := make(map[string]bool)
	walk(t, ".md", func(path string) { pages[path], pages[filepath.Base(path)] = true, true })
	walk(t, ".go", func(path string) {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, comment := range file.Comments {
			checkCitations(t, files.Position(comment.Pos()), comment.Text(), pages)
		}
	})
}

// public matches the standards whose sections are cited by number.
var public = regexp.MustCompile(`RFC [0-9]+|FIPS [0-9]+|SP 800-|PKCS ?#[0-9]+|SEC [0-9]|C2SP|OpenID Connect`)

func checkCitations(t *testing.T, at token.Position, comment string, pages map[string]bool) {
	t.Helper()
	// The expressions are slow, and most comments have neither a digit nor a file's name.
	if strings.ContainsAny(comment, "0123456789") {
		if found := citation.FindString(quoted.ReplaceAllString(comment, "")); found != "" && !public.MatchString(comment) {
			t.Errorf("%s: %q has no target", at, found)
		}
	}
	if !strings.Contains(comment, ".md") {
		return
	}
	for _, name := range page.FindAllString(comment, -1) {
		if !pages[name] && !pages[filepath.Join(filepath.Dir(at.Filename), name)] {
			t.Errorf("%s: there is no %s in this repository", at, name)
		}
	}
}

func walk(t *testing.T, extension string, visit func(path string)) {
	t.Helper()
	err := fs.WalkDir(sources, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case filepath.Ext(path) == extension:
			visit(path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func lines(t *testing.T, path string) (all []string) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }() // only read
	scanner := bufio.NewScanner(file)
	for scanner.Scan() {
		all = append(all, scanner.Text())
	}
	if err := scanner.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}
