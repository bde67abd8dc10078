package installation

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/pkcs11/device"
	"keyward/internal/storage/postgres"
)

// LogInUse logs the data directory, the database and the seal that a server has opened.
func (i *Installation) LogInUse(ctx context.Context) {
	var attrs []any
	url := cmp.Or(i.config.Database, i.options.OwnDatabase)
	if i.Node == nil {
		attrs = append(attrs, "data", string(i.Dir))
		stored, _ := i.Dir.DatabaseURL() // Open has read it, if it is in use
		url = cmp.Or(url, stored)
	}

	database := i.Dir.Path(SQLiteFile)
	if url != "" {
		database = postgres.Redact(url)
	}
	attrs = append(attrs, "database", database)

	if seals, err := i.CurrentSeals(ctx); err == nil { // otherwise the self-check logs the cause
		for _, seal := range seals.List() {
			if seal.ID == i.Root.Opener() {
				attrs = append(attrs, "seal", seal.String(), "sealSource", i.sealSource(seal))
			}
		}
	}
	i.config.Log.Info("opened the installation", attrs...)
}

// sealSource returns the configured file, variable or URI for a kind of seal.
func (i *Installation) sealSource(seal rootkey.Seal) string {
	switch {
	case seal.IsKeyFile():
		return absolute(cmp.Or(i.config.SealKey, i.Dir.Path(SealKeyFile)))
	case seal.IsPassphrase():
		return cmp.Or(i.config.SealPassphraseFile, rootkey.PassphraseVariable)
	default:
		return i.config.Seal
	}
}

// SealFlags returns the flags with which a command unlocks the root key as this process does. It
// omits the default key file and a passphrase in the environment.
func (i *Installation) SealFlags() (flags []string) {
	if file := i.config.SealKey; file != "" {
		flags = append(flags, "--seal-key", absolute(file))
	}
	if file := i.config.SealPassphraseFile; file != "" {
		flags = append(flags, "--seal-passphrase-file", absolute(file))
	}
	if uri := i.config.Seal; uri != "" {
		flags = append(flags, "--seal", uri)
	}
	return flags
}

// CheckSealURI validates a value of SealConfig.Seal without contacting the seal.
func CheckSealURI(uri string) error {
	switch {
	case strings.HasPrefix(uri, deviceseal.Prefix):
		_, err := device.ParseURI(uri)
		return err
	case tpmseal.IsName(uri), strings.HasPrefix(uri, kmsseal.Prefix):
		return nil
	default:
		return errSealURI
	}
}

// CheckSeal validates the configured seal without contacting a device, a KMS or the database. A
// key file or passphrase must unlock the root key of an existing data directory.
func (c Config) CheckSeal(ctx context.Context, o Options) error {
	isNew := c.Database == "" && Dir(c.Data).FileSize(RootKeyFile) == 0
	if c.Seal != "" {
		return cmp.Or(CheckSealURI(c.Seal), c.checkFirstSeal(o, rootkey.Unavailable(nil), isNew))
	}
	sealer, err := c.Sealer(ctx)
	if err == nil {
		err = c.checkFirstSeal(o, sealer, isNew)
	}
	if err != nil {
		return err
	}

	if c.Database == "" {
		if _, err := rootkey.Open(Dir(c.Data).Path(RootKeyFile), sealer); !errors.Is(err, rootkey.ErrMissing) {
			return err
		}
	}

	_, err = rootkey.Generate(sealer) // only in memory
	if c.Database == "" && errors.Is(err, fs.ErrNotExist) {
		return nil // the first startup creates the key file
	}
	return errors.Unwrap(err) // without "creating the root key"
}
