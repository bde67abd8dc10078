package newseal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
)

// CheckKeyFile returns a Mistake if keyward must not create this key file as the only seal of an
// installation. It accepts any existing file, because a secret manager can supply that again.
//
// data is the data directory, which need not exist yet, or "" for the database of nodes.
func CheckKeyFile(path, data string) error {
	if _, err := os.Stat(path); path == "" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if name := filepath.Base(path); usertext.HasPlaceholder(name) || name == "FILE" {
		return &Mistake{
			Cause: "the key file " + path + " does not exist, and its name is an unfilled placeholder",
			Hint:  "replace the placeholder with the name of the key file",
		}
	}
	if inMemory(path) && outlives(data, path) {
		return &Mistake{
			Cause: "the key file " + path + " does not exist, and a new one on that RAM disk " +
				"would be lost at the next reboot, together with all keys",
			Hint: terminal.Commandf("have your secret manager supply %s first, or specify a key file on a disk", path),
		}
	}
	return nil
}

// outlives reports whether the data would survive a reboot that destroys a key file.
func outlives(data, keyFile string) bool {
	if data != "" {
		return !inMemory(data)
	}

	// Each node needs its own copy, so a file in TMPDIR is on its way there.
	path, _ := filepath.Abs(keyFile) // on an error, Rel fails too
	rest, err := filepath.Rel(os.Getenv("TMPDIR"), path)
	return err != nil || !filepath.IsLocal(rest)
}

// inMemory reports whether a file is on a RAM disk, or would be once it is created.
func inMemory(path string) bool {
	memory, err := isRAMDisk(path)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && parent != path {
		return inMemory(parent)
	}
	return memory
}
