package backup

import (
	"context"
	"errors"
	"fmt"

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
