package login

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/gitignore"
)

// Cache is the directory with a user's sessions. Each profile has a file that only the user can read, and a lock.
type Cache string

const (
	configLock = ".config" // the lock of the AWS configuration file; no profile's name begins with a dot
	// lockTimeout and renewTimeout together are less than the minute that AWS's SDK for Go allows a credential_process.
	lockTimeout  = 25 * time.Second
	renewTimeout = 20 * time.Second
)

// ErrSignedOut is returned if a profile has no session.
var ErrSignedOut = errors.New("you are not signed in")

// lock takes a lock that all of the user's processes share. Its file is never removed, because another process may have opened it.
func (c Cache) lock(name string, timeout time.Duration) (unlock func(), err error) {
	if err := durable.Mkdir(string(c)); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(string(c), name+".lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = file.Close() } // nothing was written
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		switch err := filelock.TryLock(file); {
		case err == nil:
			return unlock, nil
		case !errors.Is(err, filelock.ErrLocked) || !time.Now().Before(deadline):
			unlock()
			return nil, fmt.Errorf("waiting for another process that has locked %s: %w", file.Name(), err)
		}
	}
}

func (c Cache) path(profile string) string { return filepath.Join(string(c), profile+".json") }

// read needs no lock, because write replaces the file at once.
func (c Cache) read(profile string) (*Session, error) {
	text, err := os.ReadFile(c.path(profile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrSignedOut
	}
	if err != nil {
		return nil, err
	}
	s := &Session{}
	if json.Unmarshal(text, s) != nil { // the error could quote a secret
		return nil, fmt.Errorf("%w: %s is corrupted", ErrSignedOut, c.path(profile))
	}
	return s, nil
}

// write needs the profile's lock.
func (c Cache) write(profile string, s *Session) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	_ = gitignore.Directory(string(c), "*.json", "*.lock") // a renewed token must be saved in any case
	return errors.Join(durable.RemoveLeftovers(c.path(profile)), durable.WriteFile(c.path(profile), text))
}

// Save replaces a profile's session.
func (c Cache) Save(profile string, s *Session) error {
	unlock, err := c.lock(profile, lockTimeout)
	if err != nil {
		return err
	}
	defer unlock()
	return c.write(profile, s)
}

// Remove deletes a profile's session and returns it. The session is nil if there was none, or a damaged one.
func (c Cache) Remove(profile string) (*Session, error) {
	unlock, err := c.lock(profile, lockTimeout) // a renewal would write the file again
	if err != nil {
		return nil, err
	}
	defer unlock()
	s, _ := c.read(profile)
	if err := os.Remove(c.path(profile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return s, errors.Join(durable.RemoveLeftovers(c.path(profile)), durable.SyncDir(string(c)))
}
