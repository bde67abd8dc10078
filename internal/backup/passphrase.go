package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/installation"
)

// ReadPassphrase reads the file of --passphrase-file. Callers that open several backups read it
// first, because it may be a pipe.
func ReadPassphrase(file string) (secret.Bytes, error) {
	if exists, err := installation.Exists(file); !exists || err != nil { // its name may be the passphrase
		const missing = "the file specified with --passphrase-file does not exist; specify a file path, not the passphrase itself"
		return secret.Bytes{}, errors.Join(err, errors.New(missing))
	}

	passphrase, err := rootkey.ReadPrivate(file)
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("reading the passphrase: %w", err)
	}
	if _, err := rootkey.Passphrase(passphrase); err != nil {
		return secret.Bytes{}, fmt.Errorf("%s: %w", file, err)
	}
	return passphrase, nil
}

// IsMistyped reports whether a typed passphrase is the reason why a backup could not be opened.
func IsMistyped(typed secret.Bytes, failure error) bool {
	if typed.Empty() || failure == nil {
		return false
	}

	_, invalid := rootkey.Passphrase(typed)
	return isLocked(failure) || errors.Is(failure, invalid)
}

// opener returns what opens the backup: its passphrase if one is specified, and otherwise the seal.
func (r Restoration) opener(ctx context.Context, seal rootkey.Sealer) (rootkey.Sealer, error) {
	if !r.Passphrase.Empty() {
		return rootkey.Passphrase(r.Passphrase)
	}
	if r.PassphraseFile == "" {
		return installation.Config{Progress: r.Progress}.OrPrompt(ctx, seal), nil
	}

	passphrase, err := ReadPassphrase(r.PassphraseFile)
	if err != nil {
		return nil, err
	}
	return rootkey.Passphrase(passphrase)
}

// fileOpener is opener for a caller that needs the seal for nothing else.
func (r Restoration) fileOpener(ctx context.Context) (rootkey.Sealer, error) {
	seal, err := r.sealer(ctx, installation.Dir(r.Data))
	if err != nil {
		return nil, err
	}
	return r.opener(ctx, seal)
}

// quietOpener returns the part of an opener that asks no question and logs in to no device.
func (r Restoration) quietOpener(opener rootkey.Sealer) rootkey.Sealer {
	if r.Seal != "" && r.Passphrase.Empty() && r.PassphraseFile == "" {
		opener = rootkey.Unavailable(rootkey.ErrWrongSeal)
	}

	return rootkey.OrPassphrase(opener, func() (typed secret.Bytes, _ error) {
		if r.Typed != nil {
			typed = *r.Typed
		}
		return typed, nil
	})
}

// warnOfChangedPassphrase tries the passphrase on the previous backup in the same place. If its
// file was overwritten by accident, the operator's copy on paper would not open new backups.
func (w *writer) warnOfChangedPassphrase(ctx context.Context, seals *rootkey.Seals) {
	sealer, err := rootkey.Passphrase(w.Passphrase)
	if err != nil {
		return // the backup has no passphrase
	}

	anyFile := func(ownFile) bool { return true }
	path := w.own.newest(ctx, w.To, anyFile)
	if path == "" && !IsDirectory(w.To) {
		path = w.own.newest(ctx, parent(w.To), anyFile)
	}

	previous, err := w.Storage.open(ctx, path)
	if err != nil {
		return
	}
	defer func() { _ = previous.Close() }() // it was only read

	if _, err := openArchive(previous, path, sealer); !errors.Is(err, rootkey.ErrWrongSeal) {
		return
	}
	w.Warnings = append(w.Warnings, fmt.Errorf("this passphrase does not open the previous backup %s: "+
		"store it off this host, and keep the earlier one for earlier backups", path))

	isOther := func(s rootkey.Seal) bool { return s.IsRecoveryPassphrase() && s.ID != w.record.OwnSeal }
	if w.record.OwnSeal != 0 && slices.ContainsFunc(seals.List(), isOther) {
		w.Warnings = append(w.Warnings, errors.New("the recovery passphrase is a seal, "+
			"so it still opens every new backup; to change it, see docs/operations/seals.md#change-the-recovery-passphrase"))
	}
}
