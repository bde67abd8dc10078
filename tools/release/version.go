package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// describeVersion reads the release's number and the commit, and derives the version. Only the unchanged commit with the tag "v" and
// the number is the release.
func (r *release) describeVersion() error {
	code, err := os.ReadFile(filepath.Join(r.source, "internal/base/version/version.go"))
	if err != nil {
		return err
	}
	number := regexp.MustCompile(`(?m)^const Release = "(.+)"$`).FindSubmatch(code)
	if number == nil {
		return errors.New("internal/base/version/version.go has no constant Release")
	}
	r.number = string(number[1])
	modified, err := r.describeCommit()
	if err != nil {
		return err
	}
	tagged, err := r.isTagged()
	if err != nil {
		return err
	}
	if tagged && !modified {
		r.version = r.number
		return r.checkChangelog()
	}
	commits, err := r.countCommits()
	r.version = fmt.Sprintf("%s-dev.%s.g%.8s", r.number, commits, r.commit)
	if modified {
		r.version, r.commit = r.version+".modified", r.commit+", modified"
	}
	return err
}

func (r *release) describeCommit() (modified bool, err error) {
	out, err := r.git("log", "-1", "--format=%H%n%ct%n%an <%ae>")
	if err != nil {
		return false, err
	}
	lines := strings.Split(out, "\n")
	seconds, err := strconv.ParseInt(lines[1], 10, 64)
	if err != nil {
		return false, err
	}
	r.commit, r.made, r.author = lines[0], time.Unix(seconds, 0).UTC(), lines[2]
	changes, err := r.git("status", "--porcelain")
	return changes != "", err
}

// isTagged reports whether the commit has the release's tag. It returns an error if an earlier commit has the tag, because this one
// would then sort below it.
func (r *release) isTagged() (bool, error) {
	tag := "v" + r.number
	if found, err := r.git("tag", "--points-at=HEAD", "--list", tag); found != "" || err != nil {
		return found != "", err
	}
	earlier, err := r.git("tag", "--merged=HEAD", "--list", tag)
	if earlier != "" {
		return false, fmt.Errorf("an earlier commit is the release %s: set the next version in internal/base/version/version.go", r.number)
	}
	return false, err
}

// checkChangelog returns an error unless the changelog has the release's date.
func (r *release) checkChangelog() error {
	changelog, err := os.ReadFile(filepath.Join(r.source, "CHANGELOG.md"))
	if err != nil {
		return err
	}
	if !regexp.MustCompile(`(?m)^## ` + regexp.QuoteMeta(r.number) + ` \(\d{4}-\d\d-\d\d\b`).Match(changelog) {
		return fmt.Errorf(`the commit has the tag v%s, but CHANGELOG.md has no heading "## %[1]s (YYYY-MM-DD)": commit the date, and move the tag`, r.number)
	}
	return nil
}

// countCommits returns the length of the history, which orders the builds between two releases. The commits' times would not: a rebase
// gives many commits the same second.
func (r *release) countCommits() (string, error) {
	shallow, err := r.git("rev-parse", "--is-shallow-repository")
	if err != nil {
		return "", err
	}
	if shallow == "true" {
		fmt.Fprintln(os.Stderr, "release: this clone is shallow, so its version sorts below other development builds; to change that: git fetch --unshallow")
		return "0", nil
	}
	return r.git("rev-list", "--count", "HEAD")
}

// debianVersion returns the version for dpkg, in which a tilde sorts before the end of the text (deb-version(7)).
func (r *release) debianVersion() string { return strings.Replace(r.version, "-", "~", 1) }

// git runs git in the repository and returns its output without the last newline.
func (r *release) git(args ...string) (string, error) {
	out, err := r.output(nil, "git", args...)
	return strings.TrimSpace(string(out)), err
}
