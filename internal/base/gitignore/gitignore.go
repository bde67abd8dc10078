// Package gitignore keeps "git add" from staging keyward's secrets. It only appends to a .gitignore,
// and never hides the user's own files.
package gitignore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/base/durable"
)

// Name is the name of the file that this package writes.
const Name = ".gitignore"

const (
	heading    = "# keyward keeps secrets here."
	everything = "*"
	// leftovers matches the temporary files of an interrupted durable.WriteFile.
	leftovers = ".*.[0-9][0-9][0-9][0-9][0-9][0-9]*"
)

// Directory makes a directory ignore itself. own are glob patterns of the names that keyward creates
// there. If the directory also belongs to the user, only those names are ignored.
func Directory(dir string, own ...string) error {
	own = append(slices.Clone(own), leftovers)

	dedicated, err := isDedicated(dir, own)
	if err != nil {
		return err
	}
	if dedicated {
		return appendRules(dir, []string{everything})
	}
	return Names(dir, own...)
}

// isDedicated reports whether a directory has only keyward's files, and no rules yet. The working
// directory is the user's even if it is empty.
func isDedicated(dir string, own []string) (bool, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return false, err
	}
	if working, err := os.Stat("."); err == nil && os.SameFile(info, working) {
		return false, nil
	}

	entries, err := os.ReadDir(dir)
	isForeign := func(entry fs.DirEntry) bool {
		if entry.Name() == Name { // empty after a crash, or on a full disk
			info, err := entry.Info()
			return err != nil || info.Size() > 0
		}
		return entry.Name() != "lost+found" && !matchesAny(own, entry.Name())
	}
	return !slices.ContainsFunc(entries, isForeign), err
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, name) // an invalid pattern matches nothing
		return matches
	})
}

// Names ignores the entries of a directory that match glob patterns.
func Names(dir string, patterns ...string) error {
	var rules []string
	for _, pattern := range patterns {
		rules = append(rules, "/"+pattern)
	}
	return appendRules(dir, rules)
}

// File ignores one file in a directory of the user's choice. It does nothing outside a Git work tree.
func File(path string) error {
	dir, err := filepath.Abs(filepath.Dir(path))
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil || !inWorkTree(dir) {
		return err
	}
	return Names(dir, Literal(filepath.Base(path)))
}

func inWorkTree(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
		return true
	}
	parent := filepath.Dir(dir)
	return parent != dir && inWorkTree(parent)
}

// Literal returns the pattern for one name.
func Literal(name string) string { return escaper.Replace(name) }

var escaper = strings.NewReplacer(
	`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `,
	"\n", "?", "\r", "?", // a rule cannot contain a line end
)

// Remove deletes the file that Directory has written in a dedicated directory. It keeps any other.
func Remove(dir string) error {
	path := filepath.Join(dir, Name)
	if text, err := os.ReadFile(path); err != nil || string(text) != heading+"\n"+everything+"\n" {
		return nil
	}
	return os.Remove(path)
}

// appendRules adds the rules that the directory's file lacks.
func appendRules(dir string, rules []string) error {
	path := filepath.Join(dir, Name)
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("hiding secrets from Git: %w", err)
	}

	added := addition(string(old), rules)
	if added == "" {
		return nil
	}
	if err := appendFile(path, added); err != nil {
		return fmt.Errorf("hiding secrets from Git: %w", err)
	}
	return nil
}

// addition returns the text to append to a file, or "" if the file has all rules.
func addition(old string, rules []string) string {
	lines := strings.Split(strings.ReplaceAll(old, "\r\n", "\n"), "\n")
	missing := slices.DeleteFunc(slices.Clone(rules), func(rule string) bool {
		return slices.Contains(lines, rule) || slices.Contains(lines, "!"+rule)
	})
	if len(missing) == 0 || slices.Contains(lines, everything) {
		return ""
	}

	if !slices.Contains(lines, heading) {
		missing = slices.Insert(missing, 0, heading)
	}
	if lastLine := lines[len(lines)-1]; lastLine != "" {
		missing = slices.Insert(missing, 0, "")
	}
	return strings.Join(missing, "\n") + "\n"
}

// appendFile does not follow a symbolic link, and neither does Git.
func appendFile(path, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}

	_, err = file.WriteString(text)
	return errors.Join(err, file.Sync(), file.Close(), durable.SyncDir(filepath.Dir(path)))
}
