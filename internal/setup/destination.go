package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/storage/bucket"
	"keyward/internal/systemd"
)

// The destination has a file of its own. Without it, the units back up to the directory in
// backupOptionsFile.
const (
	destinationFile     = "/etc/keyward/backup-destination"
	destinationVariable = "KEYWARD_BACKUP_DESTINATION"
	mountVariable       = "KEYWARD_BACKUP_MOUNT"
	s3ConfigFile        = "/etc/keyward/backup-s3"
)

type destinationPlan struct {
	to       string // a new directory or S3 URL, or ""
	storage  *backup.Storage
	endpoint string // of a bucket that was tested
	unusable error  // why a restored host cannot make backups, or nil

	newConfig    bool   // Options.S3Config is for the destination
	sharedConfig string // the service's copy of Options.S3Config
	removeShared func() error
}

func (p *destinationPlan) close() error {
	if p.removeShared == nil {
		return nil
	}
	return p.removeShared()
}

// backupDirectory returns the planned destination of backups, which may be an S3 URL.
func (h *host) backupDirectory() string { return cmp.Or(h.destination.to, h.service.Backup.Flag("to")) }

// storage accesses backups with the planned credentials and the backup jobs' proxy. Use it as the
// service's user.
func (h *host) storage() *backup.Storage {
	if h.destination.storage == nil {
		h.destination.storage = &backup.Storage{
			S3Config:    h.service.Backup.Flag("s3-config"),
			Environment: h.backupEnvironment,
		}
	}
	return h.destination.storage
}

// planDestination lets a replacement host keep using the bucket that it is restored from.
func (h *host) planDestination(context.Context) (err error) {
	p := &h.destination

	to := h.BackupTo
	if to == "" && bucket.IsURL(h.Restore) && !h.existing && h.service.Backup.Environment[destinationVariable] == "" {
		to = h.sourceDirectory()
	}
	if to != "" {
		if p.to, err = backup.Abs(to); err != nil {
			return err
		}
	}

	if h.S3Config == "" {
		return nil
	}
	if !bucket.IsURL(h.backupDirectory()) && !bucket.IsURL(h.Restore) {
		return &Error{errors.New("--s3-config requires a bucket"), "add --backup-to s3://BUCKET/PREFIX"}
	}

	if p.sharedConfig, p.removeShared, err = h.service.Account.Share(h.S3Config); err != nil {
		return fmt.Errorf("reading --s3-config: %w", err)
	}

	if p.to != "" || !bucket.IsURL(h.Restore) { // otherwise the destination may have other credentials
		p.storage = &backup.Storage{S3Config: p.sharedConfig, Environment: h.backupEnvironment}
		p.newConfig = true
	}
	return nil
}

// sourceDirectory returns the destination to which the backup of Options.Restore was written.
func (h *host) sourceDirectory() string {
	if backup.IsDirectory(h.Restore) {
		return h.Restore
	}
	return backup.DestinationOf(h.Restore)
}

// checkDestination lets a restore proceed without a destination, unless the operator has specified
// one: the keys are needed first, and the backups may be on read-only storage.
func (h *host) checkDestination(ctx context.Context) error {
	p := &h.destination

	err := h.checkBackupDirectory(ctx)
	if err == nil || h.Restore == "" || h.BackupTo != "" || ctx.Err() != nil {
		return err
	}

	if p.to != "" { // the bucket of --restore
		h.warn("This host cannot back up to %s: %v", p.to, err)
		*p = destinationPlan{sharedConfig: p.sharedConfig, removeShared: p.removeShared}

		if err = h.checkBackupDirectory(ctx); err == nil {
			return nil
		}
	}

	p.unusable = err
	p.endpoint = ""
	h.warn("%s", h.describeMissingBackups())
	return nil
}

// describeMissingBackups says why the host makes no backups, and what to type.
func (h *host) describeMissingBackups() string {
	text := fmt.Sprintf("This host makes NO BACKUPS: %v\n", h.destination.unusable)
	if problem, ok := errors.AsType[*Error](h.destination.unusable); ok {
		text += "To use that directory: " + problem.Hint + ". Then run keyward setup.\n"
	}

	url := "s3://BUCKET/PREFIX"
	if bucket.IsURL(h.Restore) {
		url = h.sourceDirectory()
	}

	return text +
		"To start them, specify a bucket with credentials that can write, or a writable directory:\n" +
		"  " + terminal.Command("keyward", "setup", "--backup-to", url, "--s3-config", "FILE") + "\n" +
		"  keyward setup --backup-to DIR"
}

func skipBackups(context.Context) (string, error) {
	return "", skipped("there is no writable destination")
}

// renamedError has another message than its cause.
type renamedError struct {
	error
	text string
}

func (e renamedError) Error() string { return e.text }

func (e renamedError) Unwrap() error { return e.error }

// withGivenConfig is givenConfigIn for an error.
func (h *host) withGivenConfig(err error) error {
	return renamedError{err, h.givenConfigIn(err.Error())}
}

// givenConfigIn replaces the temporary copy of Options.S3Config, which the operator does not know.
func (h *host) givenConfigIn(message string) string {
	if h.destination.sharedConfig == "" {
		return message
	}
	return strings.ReplaceAll(message, h.destination.sharedConfig, h.S3Config)
}

// checkBucket writes, reads and deletes an object as the service's user.
func (h *host) checkBucket(ctx context.Context) error {
	if !backup.IsDirectory(h.backupDirectory()) {
		return errors.New("the backup destination must be s3://BUCKET/PREFIX, without a file name")
	}
	h.Progress("testing the bucket", 0)
	defer h.Progress("", 0)

	err := h.service.Run(func() error {
		b, err := h.storage().Bucket(h.backupDirectory())
		if err != nil {
			return err
		}
		h.destination.endpoint = b.Endpoint()

		warnings, err := backup.ProbeBucket(ctx, b, h.service.Installation())
		for _, warning := range warnings {
			h.warn("%v", warning)
		}
		return err
	})
	if err == nil {
		return nil
	}

	err = h.withGivenConfig(err)
	if cmp.Or(os.Getenv("HTTPS_PROXY"), os.Getenv("https_proxy"), os.Getenv("HTTP_PROXY"), os.Getenv("http_proxy")) != "" {
		return fmt.Errorf("%w\nThe backup jobs do not use this shell's proxy. "+
			"If they need it, add its variables to the --s3-config file", err)
	}
	return err
}

// writeDestination returns the files that it has changed.
func (h *host) writeDestination() (written []string, err error) {
	if h.destination.to == "" && !h.destination.newConfig {
		return nil, nil
	}
	flags := []string{"--to", h.backupDirectory()}
	mount := h.backupDirectory()

	if bucket.IsURL(h.backupDirectory()) {
		mount = "/"
		config := h.service.Backup.Flag("s3-config")
		if h.destination.newConfig {
			config = s3ConfigFile
			if written, err = h.storeS3Config(); err != nil {
				return nil, err
			}
		}
		flags = append(flags, "--s3-config", config)
	}

	if slices.Equal(flags, systemd.SplitWords(h.service.Backup.Environment[destinationVariable])) {
		return written, nil
	}
	if err := h.setOptions(destinationFile, mountVariable, []string{mount}); err != nil {
		return nil, err
	}
	return append(written, destinationFile), h.setOptions(destinationFile, destinationVariable, flags)
}

func (h *host) storeS3Config() (written []string, err error) {
	content, err := os.ReadFile(h.storage().S3Config)
	if err != nil {
		return nil, err
	}
	defer clear(content)

	stored, _ := os.ReadFile(s3ConfigFile) // an unreadable file is replaced
	defer clear(stored)
	if bytes.Equal(stored, content) {
		return nil, nil
	}
	return []string{s3ConfigFile}, h.writeConfig(s3ConfigFile, 0o640, content)
}

// printBucketNote lists what a restore needs besides the recovery passphrase.
func (h *host) printBucketNote() {
	if h.destination.endpoint == "" {
		return
	}

	h.printf("\nStore these with the recovery passphrase:\n")
	h.row("endpoint", h.destination.endpoint)
	h.row("bucket", h.backupDirectory())
	h.row("credentials", "the bucket's Region, and how to get an access key while keyward is down")
}
