package fleet

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"keyward/internal/base/hardening"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Digest implements cloudhsm.Fleet.
func (f *Fleet) Digest(ctx context.Context, hsmID string) (string, error) {
	var m hsmproto.Manifest
	err := f.call(ctx, hsmID, hsmproto.OpDigest, hsmproto.Empty{}, &m)
	return m.Digest, err
}

// Remains reports whether an HSM's files may have deleted keys. With purge, the HSM first tries to remove them.
func (f *Fleet) Remains(ctx context.Context, hsmID string, purge bool) (r hsmproto.Remains, err error) {
	err = f.call(ctx, hsmID, hsmproto.OpRemains, hsmproto.RemainsRequest{Purge: purge}, &r)
	return r, err
}

// Inspect implements cloudhsm.Fleet.
func (f *Fleet) Inspect(ctx context.Context, b *cloudhsm.Backup) error {
	found, err := f.inspectBackup(ctx, b, nil)
	if err != nil {
		return err
	}
	return cloudhsm.StoreManifest(ctx, f.config.Backups, f.config.Authority, b, cloudhsm.NewManifest(&found.Manifest, "", b.Content))
}

// inspectBackup opens a backup in an HSM process. export may be nil.
func (f *Fleet) inspectBackup(ctx context.Context, b *cloudhsm.Backup, export *hsmproto.Export) (*hsmproto.Inspected, error) {
	return f.inspect(ctx, func(c *hsmproto.BootConfig, scratch string) error {
		c.Backup, c.Mode, c.Inspect.Export = scratch, string(b.Mode), export
		return writeTo(c.Backup, func(w io.Writer) error { return cloudhsm.ReadContents(ctx, f.config.Backups, b, w) })
	})
}

// scratch returns the directory for the copy that is being inspected.
func (f *Fleet) scratch() string { return filepath.Join(f.config.Dir, "scratch") }

// copyName matches the results of rand.Text.
var copyName = regexp.MustCompile(`^[A-Z2-7]{26,}$`)

// clearScratch removes the copies, and then their directory unless it also has the user's files.
func (f *Fleet) clearScratch() error {
	entries, err := os.ReadDir(f.scratch())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	for _, e := range entries {
		if copyName.MatchString(e.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(f.scratch(), e.Name())))
		}
	}
	_ = syscall.Rmdir(f.scratch())
	return err
}

// inspect runs an HSM process that only reads a backup or a directory. prepare names that in the configuration, and may create scratch.
func (f *Fleet) inspect(ctx context.Context, prepare func(c *hsmproto.BootConfig, scratch string) error) (_ *hsmproto.Inspected, err error) {
	f.inspecting.Lock()
	defer f.inspecting.Unlock()
	dir := f.scratch()
	if err := errors.Join(f.clearScratch(), os.MkdirAll(dir, 0o700)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.clearScratch()) }()
	c := hsmproto.BootConfig{Inspect: new(hsmproto.Inspection)}
	defer func() { clear(c.ProviderShare); clear(c.PlatformSecret) }()
	if c.ProviderShare, err = f.config.PlatformSecret(providerShare); err != nil {
		return nil, fmt.Errorf("deriving the installation's share of the key for backups: %w", err)
	}
	if c.ManufacturerShares, err = storedShares(ctx, f.config.Settings); err != nil {
		return nil, fmt.Errorf("reading the HSMs' share of the key for backups: %w", err)
	}
	// The name is random, because the inspection of a killed supervisor may still be running.
	if err := prepare(&c, filepath.Join(dir, rand.Text())); err != nil {
		return nil, err
	}
	return f.runInspection(ctx, &c)
}

// unreadable is an error that the HSM process has reported, as for a directory that is damaged, or on a full disk.
type unreadable struct{ error }

var errNoResult = errors.New("the HSM process ended without a result")

func (f *Fleet) runInspection(ctx context.Context, c *hsmproto.BootConfig) (*hsmproto.Inspected, error) {
	line, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	defer clear(line) // it holds secrets
	cmd := exec.CommandContext(ctx, f.config.Executable[0], append(slices.Clone(f.config.Executable[1:]), "inspection")...)
	cmd.Env, cmd.Stdin = hardening.Environment(), io.MultiReader(bytes.NewReader(line), bytes.NewReader([]byte("\n")))
	output, exit := cmd.Output()
	for hellos := json.NewDecoder(bytes.NewReader(output)); ; {
		var hello hsmproto.BootHello
		switch err := hellos.Decode(&hello); {
		case err != nil:
			return nil, fmt.Errorf("%w: %w", errNoResult, exitReason(exit))
		case hello.BadBackup:
			return nil, &cloudhsm.BadBackup{Reason: hello.Error}
		case hello.Error != "":
			return nil, unreadable{errors.New(hello.Error)}
		case hello.Inspected != nil:
			return hello.Inspected, nil
		}
	}
}
