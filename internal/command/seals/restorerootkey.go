package seals

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// RestoreRootKey is `keyward admin restore-root-key`.
type RestoreRootKey struct {
	File           string `arg:"" optional:"" help:"A backup of the installation, of any age. Required if keyward is not running and root.key is missing, is corrupted or cannot be unlocked."`
	PassphraseFile string `help:"Unlock the backup or the outdated root.key with the passphrase in this file." placeholder:"FILE" xor:"old"`
	OldSealKey     string `help:"The former key file. It is used to unlock the backup or the outdated root.key file." placeholder:"FILE" xor:"old"`
	OldSeal        string `help:"The former value of --seal (a TPM, device or KMS key). It is used to unlock the backup or the outdated root.key file." placeholder:"URI" xor:"old"`
	cli.S3Flag
	target.RootKeyFlags
}

// Needs implements target.Command.
func (*RestoreRootKey) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true}
}

// Help implements kong.HelpProvider.
func (*RestoreRootKey) Help() string {
	return "Restores root.key from its encrypted copy in the database. To decrypt that copy, the command needs " +
		"an earlier root key (from a backup or an outdated root.key file) and a " +
		"current seal. Only root.key changes, so no keys are lost. With --database, it restores the " +
		"root key record of a multi-node installation instead."
}

// Run prints the seals of the file.
func (c *RestoreRootKey) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	defer selected.Progress("", 0)
	earlier, err := c.earlier(ctx, selected)
	if err != nil && c.File == "" && c.Database == "" {
		if err := rescueRootKey(ctx, env, selected.Data); !errors.Is(err, installation.ErrNoRescue) {
			return err
		}
	}
	switch {
	case errors.Is(err, rootkey.ErrWrongSeal):
		return cli.Hinted(err, "specify a seal that was valid when the file was written: --passphrase-file FILE, "+
			"--old-seal-key FILE or --old-seal URI")
	case errors.Is(err, rootkey.ErrMissing), errors.Is(err, rootkey.ErrDamaged),
		errors.Is(err, installation.ErrNeverServed):
		return cli.Hinted(err, c.commandLine(env)+target.WithAnyBackup)
	case errors.Is(err, fs.ErrNotExist) && c.File != "": // explain would blame the data directory, which lacks root.key
		return fmt.Errorf("reading an earlier root key: %w", err)
	case err != nil:
		return c.Explain(env, "reading an earlier root key", err)
	}
	restored, err := installation.RestoreRootKey(ctx, selected, earlier)
	switch {
	case errors.Is(err, installation.ErrForeignRootKey):
		return cli.Hinted(err, "specify a backup of this installation: "+c.commandLine(env)+" FILE")
	case errors.Is(err, rootkey.ErrLacksSecret):
		return cli.Hinted(
			fmt.Errorf("%w, and it cannot decrypt any root key copy in the database", err),
			"specify a backup of this installation from after the last rotation; without one, restore the newest "+
				"backup: keyward admin restore FILE --data DIR",
		)
	case err != nil:
		return c.Explain(env, "restoring the root key", err)
	}
	if c.Database != "" {
		return reportRootKey(env, "the root key record", restored)
	}
	return reportRootKey(env, installation.RootKeyFile, restored)
}

// commandLine returns this command for a hint. It omits the database URL, which may be secret.
func (c *RestoreRootKey) commandLine(env target.Env) string {
	if c.Database != "" {
		return "with the same flags, keyward admin restore-root-key"
	}
	return target.RepairRootKey(c.Dir(env), c.SealFlags)
}

// earlier returns the root key in the backup or, without one, in root.key.
func (c *RestoreRootKey) earlier(ctx context.Context, at installation.Config) (*rootkey.Seals, error) {
	if old := (installation.SealConfig{SealKey: c.OldSealKey, SealPassphraseFile: c.PassphraseFile, Seal: c.OldSeal}); old != (installation.SealConfig{}) {
		at.SealConfig = old
	}
	if c.File == "" {
		return installation.ReadSeals(ctx, at)
	}
	return c.Storage().RootKey(ctx, at, c.File)
}

func reportRootKey(env target.Env, name string, r installation.RestoredRootKey) error {
	reportSetAside(env, r.SetAside)
	var names []string
	for _, s := range r.Seals {
		names = append(names, terminal.Visible(s.String()))
	}
	result, advice := "wrote "+name+", which opens the database", "these are the seals that keyward last ran with: "+
		"repeat any seal changes that you made while it was stopped"
	switch {
	case !r.Written:
		result, advice = name+" opens the database, and was not changed", ""
	case r.NoSpare:
		advice = "the database has no copy of the seal list: add the other seals again with keyward admin seal add"
	}
	_, err := fmt.Fprintf(env.Stdout, "%s; its seals: %s\n", result, strings.Join(names, ", "))
	if advice != "" {
		_, _ = fmt.Fprintln(env.Stderr, advice)
	}
	return err
}

func reportSetAside(env target.Env, path string) {
	if path != "" {
		_, _ = fmt.Fprintf(env.Stderr, "the former root.key is now %s: delete it unless it belongs to another installation\n", terminal.Visible(path))
	}
}
