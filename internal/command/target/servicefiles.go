package target

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"syscall"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
	"keyward/internal/base/durable"
	"keyward/internal/base/runas"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/storage/bucket"
)

var errClosedDirectory = errors.New("the service's user cannot read this directory")

// operatorFiles keeps the files on root's command line usable after the command has dropped root.
type operatorFiles struct {
	account  runas.Account
	stderr   io.Writer
	cleanups []func() error
}

// prepare makes all typed paths absolute, and replaces those that the account cannot use.
func (f *operatorFiles) prepare(line CommandLine) error {
	if os.Geteuid() == f.account.UID {
		return nil
	}

	for _, value := range typedPaths(line) {
		paths := []reflect.Value{value.Target}
		if value.Target.Kind() == reflect.Slice {
			paths = nil
			for _, path := range value.Target.Seq2() {
				paths = append(paths, path)
			}
		}

		for _, path := range paths {
			usable, err := f.usable(line, value.Name, path.String())
			if err != nil {
				return err
			}
			path.SetString(usable)
		}
	}
	return nil
}

func typedPaths(line CommandLine) (values []*kong.Value) {
	for _, flag := range line.Flags() {
		if cli.IsTyped(line.Context, flag) && slices.Contains([]string{"FILE", "DIR", "PATH"}, flag.PlaceHolder) {
			values = append(values, flag.Value)
		}
	}
	for _, argument := range line.Selected().Positional {
		if argument.Name == "file" {
			values = append(values, argument)
		}
	}
	return values
}

func (f *operatorFiles) usable(line CommandLine, flag, typed string) (string, error) {
	if typed == "" || bucket.IsURL(typed) {
		return typed, nil
	}
	path, err := filepath.Abs(typed)
	if err != nil || f.account.Controls(path) { // root must not follow the service's links
		return path, err
	}

	if c, ok := line.command().(BackupWriter); ok && flag == "to" {
		return f.backupTarget(c, path)
	}
	if flag == "new-seal-key" && !cli.Exists(path) {
		if err := f.account.CreateFile(path, 0o400, io.LimitReader(rand.Reader, 32)); err != nil {
			return "", err
		}
		_, _ = fmt.Fprintf(f.stderr, "Created %s. Keep a copy of it, separate from the data.\n", terminal.Visible(path))
	}
	if !cli.Exists(path) { // the value is not printed, because it may be a secret in place of its file
		return "", fmt.Errorf("reading the %s argument: %w", flag, os.ErrNotExist)
	}
	return f.readable(path)
}

func (f *operatorFiles) readable(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || f.account.CanRead(path) {
		return path, err
	}
	if info.IsDir() {
		return "", cli.Hinted(
			fmt.Errorf("%s: %w", path, errClosedDirectory),
			"move it to a place that user "+f.account.Name+" can read",
		)
	}

	if err := durable.Adopt(path); err != nil { // keys may come to depend on the original
		return "", err
	}
	shared, remove, err := f.account.Share(path)
	if err != nil {
		return "", err
	}
	f.cleanups = append(f.cleanups, remove)

	if info.Mode().IsRegular() {
		_, _ = fmt.Fprintf(f.stderr, "The service cannot read %s; this command uses a temporary copy.\n",
			terminal.Visible(path))
	}
	return shared, nil
}

// backupTarget lets the account write to a temporary directory if only root can write to path.
func (f *operatorFiles) backupTarget(c BackupWriter, path string) (string, error) {
	dir, name := filepath.Split(path)
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		dir = path
		name = ""
	}
	if f.account.CanWrite(dir) {
		return path, nil
	}

	replaces := c.Prunes() || name != "" && cli.Exists(path)
	if replaces || !runas.Root.CanWrite(dir) {
		return "", cli.Hinted(
			fmt.Errorf("user %s (UID %d) cannot write or replace backups in %s", f.account.Name, f.account.UID, dir),
			"specify a new file in an existing directory without --keep, or make that user the directory's owner",
		)
	}

	staging, err := os.MkdirTemp("/var/tmp", "keyward-backup-")
	if err != nil {
		return "", err
	}
	f.cleanups = append(f.cleanups, func() error {
		if err := os.Remove(staging); !errors.Is(err, syscall.ENOTEMPTY) {
			return err
		}
		return nil // the command's error names the file that remains
	})

	c.UseExport(&backup.Export{Place: path, Move: func(file string) (string, error) { return moveAsRoot(file, dir) }})
	return filepath.Join(staging, name), os.Chown(staging, f.account.UID, f.account.GID)
}

// moveAsRoot opens the file as the current user, and uses root only to write the copy.
func moveAsRoot(file, dir string) (string, error) {
	source, err := os.Open(file)
	if err != nil {
		return "", err
	}

	target := filepath.Join(dir, filepath.Base(file))
	err = runas.Root.Run(func() error { return runas.Root.CreateFile(target, 0o600, source) })
	if err := errors.Join(err, source.Close()); err != nil {
		return "", fmt.Errorf("the backup remains in %s: %w", file, err)
	}
	return target, os.Remove(file)
}

// close removes the temporary files, and adds any failure to the command's result.
func (f *operatorFiles) close(result error) error {
	for _, cleanup := range f.cleanups {
		if err := cleanup(); err != nil {
			result = errors.Join(result, err)
		}
	}
	return result
}
