package target

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
)

// SealFlags name what unlocks the root key. They have the fields of installation.SealConfig.
type SealFlags struct {
	SealKey            string `group:"seals" help:"The key file that unlocks the root key. Keep it on a different disk than the data." absent:"seal.key in a single host's data directory; none on nodes" placeholder:"FILE" setting:"seal secret-file unportable"`
	SealPassphraseFile string `group:"seals" help:"Unlock the root key with the passphrase in this file. Alternatively, set KEYWARD_SEAL_PASSPHRASE." placeholder:"FILE" setting:"seal secret-file unportable"`
	Seal               string `group:"seals" help:"The hardware or KMS key that unlocks the root key. For the host's TPM, specify tpm or tpm:PATH. For a PKCS #11 device, specify a pkcs11: URI. For a KMS key in AWS or another keyward installation, specify aws-kms:ARN." placeholder:"URI" setting:"seal unportable"`
}

// SealConfig returns the seal that the flags name.
func (f SealFlags) SealConfig() installation.SealConfig { return installation.SealConfig(f) }

// CommandFor returns a command of keyward with this seal, for a data directory or, if data is "", a database.
func (f SealFlags) CommandFor(data string, words ...string) string {
	words = append([]string{"keyward"}, words...)
	for _, flag := range [][]string{{"--data", data}, {"--seal-key", f.SealKey}, {"--seal-passphrase-file", f.SealPassphraseFile}, {"--seal", f.Seal}} {
		if flag[1] != "" {
			words = append(words, flag...)
		}
	}
	if data == "" {
		return terminal.Command(words...) + " --database URL" // which may contain a password
	}
	return terminal.Command(words...)
}

// SealHint follows errors about the root key.
const SealHint = "to unlock the root key, specify the seal that keyward starts with: " +
	"use --seal-key FILE, --seal-passphrase-file FILE or --seal URI"

func (f *SealFlags) seal() *SealFlags { return f }

// RootKeyFlags are the flags of commands that need the root key, and no running installation.
type RootKeyFlags struct {
	InstallationFlags
	SealFlags
	Database string `help:"The PostgreSQL database of a multi-node installation. Use instead of --data." placeholder:"URL"`
	cli.DatabaseEnvFlag
}

// Validate is called by the parser. KEYWARD_DATA may be set beside --database.
func (f *RootKeyFlags) Validate() error {
	if f.Data != "" && f.DatabaseFromEnv {
		return errors.New("--database-from-env replaces --data and --database: specify only one of them")
	}
	if f.Data != "" && f.Database != "" {
		return errors.New(`--data is for "up" installations, and --database is for "serve" installations: specify only one of them`)
	}
	return nil
}

// Selected returns the installation and the seal that the flags select.
func (f *RootKeyFlags) Selected(env Env) (installation.Config, error) {
	data, err := filepath.Abs(f.Dir(env))
	return installation.Config{
		Data: data, Database: f.Database, SealConfig: f.SealConfig(), User: env.Target.Config().User,
		Log: slog.New(slog.NewTextHandler(env.Stderr, nil)), Progress: cli.CommandProgress(env.Stderr).Begin,
	}, err
}

// ChangeSeals applies a change to the stored seals. what names it in errors.
func (f *RootKeyFlags) ChangeSeals(ctx context.Context, env Env, what string, change func(*rootkey.Seals) error) error {
	selected, err := f.Selected(env)
	if err == nil {
		err = installation.ChangeSeals(ctx, selected, change)
	}
	return f.Explain(env, what, err)
}

// Explain adds what failed to an error, and what to do about it.
func (f *RootKeyFlags) Explain(env Env, what string, err error) error {
	if err == nil {
		return nil
	}
	hint := ""
	switch {
	case errors.Is(err, installation.ErrNotOwner), f.Database == "" && errors.Is(err, os.ErrPermission) && cli.OtherOwner(f.Dir(env)) != "":
		hint = f.AsOwner(env)
	case errors.Is(err, installation.ErrNeverServed):
		hint = "keyward serve --database URL"
	case errors.Is(err, installation.ErrUsedByUp):
		hint = "specify the directory of `keyward up` with --data DIR, instead of --database URL"
	case errors.Is(err, installation.ErrSealed), errors.Is(err, rootkey.ErrWrongSeal), errors.Is(err, installation.ErrNoSeal):
		hint = SealHint + "; if all seals are lost: keyward admin seal add --new-seal-key FILE --backup FILE --passphrase-file FILE"
	case errors.Is(err, rootkey.ErrOnlySeal):
		hint = "keyward admin seal add --new-seal-key FILE"
	case errors.Is(err, rootkey.ErrOpener):
		hint = "specify a seal other than the one you are removing, with --seal-key FILE, " +
			"--seal-passphrase-file FILE or --seal URI"
	case f.Database == "" && errors.Is(err, os.ErrNotExist) && !cli.Exists(filepath.Join(f.Dir(env), "root.key")), errors.Is(err, rootkey.ErrMissing):
		hint = "specify the directory of `keyward up` with --data DIR, " +
			"or the database of `keyward serve` with --database URL"
	}
	return cli.AddHint(fmt.Errorf("%s: %w", what, err), hint)
}

// WithAnyBackup follows RepairRootKey if root.key cannot be opened.
const WithAnyBackup = " FILE # any backup of this installation, however old"

// RepairRootKey returns the command that repairs the root.key of a data directory.
func RepairRootKey(data string, seal SealFlags) string {
	return seal.CommandFor(data, "admin", "restore-root-key")
}

// ReopenFolder returns the command that reopens the installation in a data folder.
func ReopenFolder(data string) string {
	return terminal.Command("keyward", "admin", "reopen", "--data", data)
}
