package installation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/diagnosis"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/pkcs11/device"
)

// Time limits of TryStart.
const (
	sealCheckTimeout  = 20 * time.Second // longer than a call of a device or a TPM may take, whose error says more
	sealCheckPatience = 5 * time.Second  // with another KMS that does not answer
)

// FirstSealCheck returns the result of the start that opened i.
func (i *Installation) FirstSealCheck(ctx context.Context) diagnosis.SealCheck {
	if seals, err := i.CurrentSeals(ctx); err == nil && i.config.pipe() == "" && i.ownOpener(ctx, seals) == nil {
		return diagnosis.SealCheck{Seal: seals.Fingerprint(i.Root.Opener())}
	}
	return i.TryStart(ctx)
}

// TryStart unlocks the stored root key as the next start with the same flags would: it reads the seal's files again, and calls the TPM, the
// device or the other KMS. It changes nothing, and returns in time even if a file system or a device hangs.
func (i *Installation) TryStart(ctx context.Context) diagnosis.SealCheck {
	ctx, cancel := context.WithTimeout(ctx, sealCheckTimeout)
	defer cancel()
	done := make(chan diagnosis.SealCheck, 1)
	select {
	case i.trying <- struct{}{}: // so a read that never returns keeps only one goroutine
		go func() {
			defer func() { <-i.trying }()
			done <- i.tryStart(ctx)
		}()
	case <-ctx.Done():
	}
	select {
	case t := <-done:
		return t
	case <-ctx.Done():
		return diagnosis.SealCheck{SealError: fmt.Sprintf("no response within %v", sealCheckTimeout)}
	}
}

func (i *Installation) tryStart(ctx context.Context) diagnosis.SealCheck {
	stored, err := i.CurrentSeals(ctx)
	if _, ok := errors.AsType[unreadableError](err); ok {
		return diagnosis.SealCheck{Untried: "reading the database: " + err.Error()}
	}
	if err != nil {
		return diagnosis.SealCheck{RootKeyError: err.Error()}
	}
	if pipe := i.config.pipe(); pipe != "" {
		return diagnosis.SealCheck{Untried: pipe + " is not a regular file, and can be read only once"}
	}
	opened, err := i.openAgain(ctx, stored)
	if err != nil {
		return diagnosis.SealCheck{SealError: err.Error(), Renewable: errors.Is(err, rootkey.ErrWrongSeal)}
	}
	return diagnosis.SealCheck{Seal: opened.Fingerprint(opened.Key().Opener())}
}

// openAgain opens the stored root key with a new sealer.
func (i *Installation) openAgain(ctx context.Context, stored *rootkey.Seals) (*rootkey.Seals, error) {
	content, err := stored.Content()
	if err != nil {
		return nil, err
	}
	sealer, err := i.quietConfig().place(i.options).sealer(ctx)
	if err != nil {
		return nil, err
	}
	opened, err := rootkey.OpenSeals(content, sealer)
	if err != nil {
		return nil, err
	}
	return opened, i.ownOpener(ctx, opened)
}

// quietConfig returns the configuration for uses of a seal while the server runs.
func (i *Installation) quietConfig() Config {
	c := i.config
	c.Progress, c.patience = nil, sealCheckPatience
	return c
}

// pipe returns the first of the seal's files that a second read would block on or find empty, such as standard input. It returns "" if there
// is none.
func (c SealConfig) pipe() string {
	files := []string{c.SealKey, c.SealPassphraseFile}
	if strings.HasPrefix(c.Seal, deviceseal.Prefix) {
		uri, _ := device.ParseURI(c.Seal) // the start has parsed it
		files = append(files, uri.PINFile)
	}
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() && !info.IsDir() {
			return file
		}
	}
	return ""
}

// NewSealFlag returns the flag of `keyward admin seal add` that adds the configured seal anew. It returns nil for a passphrase in the
// environment, which cannot change while the process runs.
func (i *Installation) NewSealFlag() []string {
	switch c := i.config; {
	case c.Seal != "":
		return []string{"--new-seal", c.Seal}
	case c.SealPassphraseFile != "":
		return []string{"--new-seal-passphrase-file", absolute(c.SealPassphraseFile)}
	case c.SealKey != "" || !c.NamesSeal():
		return []string{"--new-seal-key", absolute(cmp.Or(c.SealKey, i.Dir.Path(SealKeyFile)))}
	}
	return nil
}

// SealsBeside returns the files of seals in the data directory: the default one, whether or not it exists, and those that the flags name.
func (i *Installation) SealsBeside() (files []string) {
	if i.Node != nil {
		return nil
	}
	for _, file := range []string{i.config.SealKey, i.config.SealPassphraseFile} {
		if within, _ := i.Dir.Contains(file); within && file != "" { // a missing file is nowhere
			files = append(files, absolute(file))
		}
	}
	return append(files, absolute(i.Dir.Path(SealKeyFile)))
}

// absolute returns a path for a command that runs in another directory.
func absolute(path string) string {
	full, _ := filepath.Abs(path) // fails only if the working directory is gone
	return cmp.Or(full, path)
}

// SealsState returns a text that changes with the stored root key.
func (i *Installation) SealsState(ctx context.Context) string {
	content, _ := i.storedSeals(ctx) // one that cannot be read is a state, too
	return string(content)
}

// Facts adds the seals and the findings of the last backup to the results of the installation's processes.
func (i *Installation) Facts(ctx context.Context, all []diagnosis.Process) (f diagnosis.InstallationFacts, err error) {
	f = diagnosis.InstallationFacts{Processes: all, Now: time.Now(), NotAdopted: !i.DB.DemandsProofs()}
	if i.Node == nil {
		f.Data = absolute(string(i.Dir))
	} else if f.Rollout, err = i.rollout(ctx); err != nil {
		return f, err
	}
	if f.Backup, err = i.LastFile(ctx); fault.UnlessNoProof(err) != nil {
		return f, err
	}
	elsewhere, _ := i.DB.Setting(ctx, lastBackupSetting) // LastFile has read it
	f.BackedUpElsewhere = string(elsewhere) == backedUpElsewhere
	if err := i.readJSON(ctx, damageSetting, &f.Damage); fault.UnlessNoProof(err) != nil {
		return f, err
	}
	if f.Losses, _, err = readRebuildable[[]diagnosis.AccountLoss](ctx, i, lostKeysSetting); err != nil {
		return f, err
	}
	if f.Exposure, err = i.Exposure(ctx); err != nil {
		return f, err
	}
	if f.ClockOffset, err = i.ClockOffset(ctx); fault.UnlessNoProof(err) != nil {
		return f, err
	}
	added, err := i.SealDates(ctx)
	delete(added, 1)                                         // a restore begins again at 1, which is noticed only at the next start
	if seals, unread := i.CurrentSeals(ctx); unread == nil { // otherwise the checks have the cause
		for _, s := range seals.List() {
			f.Seals = append(f.Seals, diagnosis.Seal{Name: s.String(), Fingerprint: seals.Fingerprint(s.ID), Added: added[s.ID]})
		}
	}
	return f, fault.UnlessNoProof(err) // the processes name such records
}
