package seals

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/prompt"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/pkcs11/device"
)

// SealCommand is `keyward admin seal …`.
type SealCommand struct {
	Add    sealAdd    `cmd:"" help:"Add a key file, passphrase, TPM, device or KMS key that unlocks the root key."`
	List   sealList   `cmd:"" help:"List the seals: the key files, passphrases, TPMs, devices and KMS keys that can each unlock the root key."`
	Remove sealRemove `cmd:"" help:"Remove a seal (a way to unlock the root key). You must authenticate with one of the remaining seals."`
	Renew  sealRenew  `cmd:"" help:"Replace the seal key of a TPM, device or KMS seal, for example after a compromise. Key files and passphrases cannot be renewed."`
}

type sealAdd struct {
	NewSealKey            string `help:"Add this key file as a seal (a way to unlock the root key). The file is created if it does not exist." placeholder:"FILE" xor:"new" required:""`
	NewSealPassphraseFile string `help:"Add the passphrase in this file as a seal (a way to unlock the root key)." placeholder:"FILE" xor:"new" required:""`
	NewSeal               string `help:"Add hardware or a KMS key as a way to unlock the root key. For the host's TPM, specify tpm or tpm:PATH. For a PKCS #11 device, specify a pkcs11: URI. For a KMS key in AWS or another keyward installation, specify aws-kms:ARN." placeholder:"URI" xor:"new" required:""`
	Backup                string `help:"Recover the root key from this backup file. Use this flag if you have lost every seal (every way to unlock the root key)." placeholder:"FILE" s3:"" and:"backup"`
	PassphraseFile        string `help:"Read the passphrase for --backup from this file." placeholder:"FILE" and:"backup"`
	cli.S3Flag
	target.RootKeyFlags
}

type sealList struct {
	cli.JSONFlag
	target.RootKeyFlags
}

type sealRemove struct {
	Seal int  `arg:"" help:"The seal's number in \"admin seal list\"."`
	Yes  bool `help:"Remove the seal without a confirmation, even if keyward is running with it."`
	target.RootKeyFlags
}

// Needs implements target.Command.
func (c *sealAdd) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: true, LacksSeal: c.Backup != ""}
}

// Help implements kong.HelpProvider.
func (*sealAdd) Help() string {
	return "Requires an existing seal or a backup file. If the seal has failed but keyward is still running, run " +
		"this command on the same host as the same user: the running process then adds the new seal."
}

// Validate is called by the parser.
func (c *sealAdd) Validate() error {
	if c.Backup != "" && c.SealFlags != (target.SealFlags{}) {
		return errors.New("--backup replaces --seal-key, --seal-passphrase-file and --seal: specify only one of them")
	}
	return c.RootKeyFlags.Validate()
}

// Run adds the seal and prints its number.
func (c *sealAdd) Run(ctx context.Context, env target.Env) error {
	sealer, err := c.sealer(ctx, env)
	if err == nil {
		err = rootkey.CheckFilled(sealer)
	}
	if err != nil {
		return fmt.Errorf("adding a seal: %w", err)
	}
	isMade := c.NewSealKey != "" && !cli.Exists(c.NewSealKey)
	if isMade && !env.Target.KeepsFiles() {
		return cli.Hinted(
			fmt.Errorf("%s does not exist, and a new key file would be lost with this pod", c.NewSealKey),
			"add 32 random bytes to the Secret as NAME, wait a minute, and specify /etc/keyward/NAME",
		)
	}
	var seal rootkey.Seal
	var opened, isNew bool
	add := func(s *rootkey.Seals) (err error) {
		opened = true
		seal, isNew, err = s.Add(sealer)
		return err
	}
	if c.Backup != "" {
		err = c.changeWithBackup(ctx, env, add)
	} else {
		err = c.ChangeSeals(ctx, env, "adding a seal", add)
		if err != nil && !opened && device.CauseOf(err) != device.LoginRefused { // the server would spend another try on the same PIN
			seal, isNew, err = c.rescue(ctx, env, err)
		}
	}
	if isMade && errors.Is(err, os.ErrPermission) && cli.OtherOwner(filepath.Dir(c.NewSealKey)) != "" {
		return cli.Hinted(err, terminal.Commandf("create the file first: "+
			"head -c 32 /dev/urandom | sudo install -m 0640 -g %d /dev/stdin %s", os.Getgid(), c.NewSealKey))
	}
	if err != nil {
		return err
	}
	if isMade {
		_, _ = fmt.Fprintf(env.Stderr, "created %s: keep a copy of it, separate from the data\n", c.NewSealKey)
	}
	if weak := rootkey.CheckStrength(sealer); weak != nil {
		env.ReportWarnings([]error{weak})
	}
	result := "added seal %v\n"
	if !isNew {
		result = "seal %v already unlocks the root key\n"
	}
	_, err = fmt.Fprintf(env.Stdout, result, seal)
	return err
}

// added names the new seal.
func (c *sealAdd) added() installation.SealConfig {
	return installation.SealConfig{SealKey: c.NewSealKey, SealPassphraseFile: c.NewSealPassphraseFile, Seal: c.NewSeal}
}

// sealer returns the new sealer, whose files are then on the disk.
func (c *sealAdd) sealer(ctx context.Context, env target.Env) (rootkey.Sealer, error) {
	if err := c.added().Adopt(); err != nil {
		return nil, err
	}
	switch {
	case c.NewSealKey != "":
		return rootkey.KeyFile(c.NewSealKey), nil
	case c.NewSealPassphraseFile != "":
		return rootkey.ChooseSealer("", c.NewSealPassphraseFile)
	}
	selected, err := c.Selected(env)
	if err != nil {
		return nil, err
	}
	return selected.NamedSealer(ctx, c.NewSeal)
}

// Needs implements target.Command.
func (*sealList) Needs() target.Needs { return target.Needs{OpensData: true} }

// Run prints the seals, a line each.
func (c *sealList) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	seals, err := installation.ReadSeals(ctx, selected)
	if err != nil {
		return c.Explain(env, "listing the seals", err)
	}
	env.Record(cli.Object{"seals": seals.List()})
	for _, seal := range seals.List() {
		used := ""
		if seal.Opener {
			used = " (used by this command)"
		}
		if _, err := fmt.Fprintf(env.Stdout, "%d  %s%s\n", seal.ID, terminal.Visible(seal.Kind), used); err != nil {
			return err
		}
	}
	warnOfSeals(env, seals.List())
	return nil
}

// warnOfSeals prints a warning if people can keep no copy of any seal.
func warnOfSeals(env target.Env, seals []rootkey.Seal) {
	if risk := installation.SealRisk(seals); risk != "" {
		_, _ = fmt.Fprintf(env.Stderr, "warning: %s: add a passphrase with keyward admin seal add --new-seal-passphrase-file FILE\n", risk)
	}
}

// Needs implements target.Command.
func (*sealRemove) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: true}
}

// Run removes the seal, and says which copies of the root key still open with it.
func (c *sealRemove) Run(ctx context.Context, env target.Env) error {
	var seal rootkey.Seal
	var left *rootkey.Seals
	err := c.ChangeSeals(ctx, env, "removing a seal", func(s *rootkey.Seals) (err error) {
		seal, err = s.Remove(c.Seal) // rootkey/removeseal.go says which seals must stay
		if err != nil {
			return err
		}
		left = s
		return c.confirmIfInUse(ctx, env, s)
	})
	if err != nil {
		return err
	}
	copies := "root.key and backups"
	if c.Database != "" {
		copies = "the database"
	}
	advice := adviceForCopies(seal)
	if gap := c.backupGap(ctx, env, left); gap != "" {
		_, _ = fmt.Fprintf(env.Stderr, "warning: %s: make a new backup now with keyward admin backup, and keep the removed seal until then\n", gap)
		advice = "after the new backup, " + advice
	}
	_, _ = fmt.Fprintf(env.Stderr, "earlier copies of %s can still be unlocked with this seal: %s\n"+
		"destroying the seal does not erase those copies: this installation and its later backups can decrypt them "+
		"too\nif the seal was stolen, also run: keyward admin rotate-root-key\n", copies, advice)
	warnOfSeals(env, left.List())
	_, err = fmt.Fprintf(env.Stdout, "removed seal %v\n", seal)
	return err
}

// confirmIfInUse requires a confirmation for the seal of a running server.
func (c *sealRemove) confirmIfInUse(ctx context.Context, env target.Env, seals *rootkey.Seals) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}

	inUse, err := selected.SealInUse(ctx, seals, c.Seal)
	switch {
	case err != nil:
		env.ReportWarnings([]error{fmt.Errorf("cannot tell whether keyward is using seal %d: %w", c.Seal, err)})
	case inUse:
		_, _ = fmt.Fprintf(env.Stderr, "warning: keyward is running with seal %d; after its removal, "+
			"startup and root key rotation fail until you restart keyward with another seal\n", c.Seal)
	default:
		return nil
	}

	if c.Yes || prompt.New(env.Stdin, env.Stderr) != nil && env.Confirms(ctx, "Remove it anyway?") {
		return nil
	}
	return cli.Hinted(
		errors.New("the removal was not confirmed; nothing was changed"),
		"restart keyward with another seal, and repeat the command; to remove the seal now, add --yes",
	)
}

// backupGap returns why the removed seal may be needed for a restore. It returns "" only if the last backup has the seal that this command has
// used: the others in the list may be dead.
func (c *sealRemove) backupGap(ctx context.Context, env target.Env, left *rootkey.Seals) string {
	var last *diagnosis.LastFile
	selected, err := c.Selected(env)
	if err == nil {
		last, err = installation.ReadLastFile(ctx, selected)
	}
	used := left.Key().Opener()
	switch {
	case err != nil || last == nil || last.Seals == nil:
		return fmt.Sprintf("no known backup can be unlocked with seal %d", used)
	case slices.Contains(last.Seals, left.Fingerprint(used)):
		return ""
	case last.OwnPassphrase:
		return fmt.Sprintf("seal %d cannot unlock the last backup, and the backup's own passphrase was not tested", used)
	}
	return fmt.Sprintf("seal %d cannot unlock the last backup", used)
}

// adviceForCopies says how to keep a removed seal from opening earlier copies of the root key.
func adviceForCopies(removed rootkey.Seal) string {
	switch {
	case tpmseal.IsKind(removed.Kind): // clearing it would also destroy the keys of other programs, such as that of the disk
		return "delete them"
	case deviceseal.IsKind(removed.Kind):
		return "delete them, or delete the seal's key in the device if nothing else uses it"
	case kmsseal.IsKind(removed.Kind):
		return "delete them, or disable the seal's key in the other KMS if nothing else uses it"
	}
	return "delete them, or destroy the seal's key file or passphrase when you no longer need the copies"
}
