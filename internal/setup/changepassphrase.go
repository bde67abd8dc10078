package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

const passphraseGuide = "docs/operations/seals.md#change-the-recovery-passphrase"

// passphraseChange is one run of "keyward setup --change-passphrase".
//
// It replaces every passphrase seal that the service does not start with. So it needs neither the
// old passphrase, which may be lost, nor a record of an interrupted run.
type passphraseChange struct {
	*host
	seals    *rootkey.Seals // before the change
	obsolete []rootkey.Seal
}

func (h *host) changePassphrase(ctx context.Context) error {
	c := &passphraseChange{host: h}
	for _, stage := range []func(context.Context) error{
		c.findService, c.checkStoredFile, c.planPassphrase, c.checkStartupSeal,
		c.findObsoleteSeals, c.confirmChange, c.askPassphrase,
	} {
		if err := stage(ctx); err != nil {
			return fmt.Errorf("%w\nNothing was changed", err)
		}
	}

	// The file comes first, because backups and setup would make a seal of the old one again.
	if c.passphrase.file != "" {
		if err := c.apply(ctx, step{"passphrase", c.replaceFile}); err != nil {
			return err
		}
	}
	if err := c.apply(ctx, step{"seal", c.replaceSeals}); err != nil {
		return err
	}

	// A continuous backup that is in progress still has the old passphrase.
	if c.service.Continuous.Running {
		if err := control(ctx, c.service.Continuous, "restart"); err != nil {
			return err
		}
	}

	// The backup comes last, because it contains all seals. If it fails, the service's seal and
	// the earlier backups still work.
	err := c.apply(ctx, step{"backup", c.backUp})
	c.printRemainingSteps()
	if err != nil {
		return &Error{
			fmt.Errorf("%w\nThe passphrase was changed, but no backup was verified with it", err),
			"keep both passphrases, fix the cause, and run: systemctl start " + c.service.Backup.ShortName(),
		}
	}
	return nil
}

func (c *passphraseChange) findService(ctx context.Context) (err error) {
	if c.Terminal == nil && !c.Yes {
		return &Error{errors.New("setup has no terminal for its questions"), "add --yes --passphrase-file FILE"}
	}

	if c.service, err = systemd.Find(ctx, c.Schema, ""); err == nil {
		err = c.service.Backup.Err
	}
	if err != nil {
		return &Error{err, "follow the manual steps in " + passphraseGuide}
	}
	c.Node = c.service.IsNode()
	c.data = installation.Dir(c.service.Data())
	c.seal.target = c.service.Seal()

	if c.seals, err = c.readSeals(ctx, c.seal.target); err != nil {
		return &Error{
			fmt.Errorf("unlocking the root key with the service's seal: %w", err),
			"do not restart the service; run keyward doctor",
		}
	}
	return nil
}

func (c *passphraseChange) checkStoredFile(context.Context) error {
	file := c.service.Backup.Flag("passphrase-file")
	if file != "" && c.hasExternalSeal() {
		return &Error{
			fmt.Errorf("storing the new passphrase in %s would bypass the TPM, HSM or KMS seal", file),
			"remove --passphrase-file from " + backupOptionsFile +
				", move that passphrase off this host, and repeat the command",
		}
	}

	if info, err := os.Lstat(file); err == nil && !info.Mode().IsRegular() {
		return &Error{
			fmt.Errorf("%s cannot be replaced, because it is not a regular file", file),
			"if it is a link, set --passphrase-file in " + backupOptionsFile + " to its target",
		}
	}
	return nil
}

// checkStartupSeal rejects a change that would leave the old passphrase in force as the service's
// own seal.
func (c *passphraseChange) checkStartupSeal(context.Context) error {
	listed := c.seals.List()
	if !slices.ContainsFunc(listed, func(s rootkey.Seal) bool { return s.Opener && s.IsPassphrase() }) {
		return nil
	}

	startup := c.seals.Key().Opener()
	onlyPassphrase := c.passphrase.stored.Empty() && !slices.ContainsFunc(listed, rootkey.Seal.IsRecoveryPassphrase)
	if onlyPassphrase || c.sealOf(c.passphrase.stored) == startup || c.sealOf(c.passphrase.text) == startup {
		return startsWithPassphrase(startup)
	}

	c.warn("The passphrase that the service starts with (seal %d) stays, and also opens backups.", startup)
	return nil
}

func startsWithPassphrase(seal int) error {
	return &Error{
		fmt.Errorf("keyward uses the recovery passphrase (seal %d) as its startup seal", seal),
		"restart keyward with another seal, and repeat the command; see docs/operations/seals.md",
	}
}

// sealOf returns the ID of the seal that a passphrase unlocks, or 0.
func (c *passphraseChange) sealOf(text secret.Bytes) int {
	sealer, invalid := rootkey.Passphrase(text)
	content, err := c.seals.Content()
	if invalid != nil || err != nil {
		return 0
	}

	root, err := rootkey.Unseal(content, sealer)
	if err != nil {
		return 0
	}
	return root.Opener()
}

func (c *passphraseChange) findObsoleteSeals(ctx context.Context) error {
	kept := c.sealOf(c.passphrase.text)
	if kept != 0 {
		c.warn("The passphrase in --passphrase-file is already seal %d, and stays valid. "+
			"That file must contain the NEW passphrase.", kept)
	}
	c.obsolete = slices.DeleteFunc(c.seals.List(), func(s rootkey.Seal) bool {
		return !s.IsRecoveryPassphrase() || s.ID == kept
	})

	return c.service.Run(func() error {
		for _, seal := range c.obsolete {
			inUse, err := c.service.Installation().SealInUse(ctx, c.seals, seal.ID)
			if err != nil {
				return fmt.Errorf("checking whether keyward is using seal %v: %w", seal, err)
			}
			if inUse {
				return startsWithPassphrase(seal.ID)
			}
		}
		return nil
	})
}

func (c *passphraseChange) confirmChange(ctx context.Context) error {
	c.printf("Changing the recovery passphrase of %s. Keep the old one for older backups.\n", c.service.Name)
	if c.passphrase.file != "" {
		c.row("replace", c.passphrase.file)
	}
	for _, seal := range c.obsolete {
		c.row("remove seal", seal.String())
	}
	c.row("back up to", c.backupDirectory())

	if c.Node && c.PassphraseFile == "" {
		c.warn("If you already changed it on another node, supply that passphrase with --passphrase-file.")
	}
	c.printWarnings()
	return c.askToContinue(ctx)
}

// replaceFile also rewrites an identical file, which an interrupted run may not have synced.
func (c *passphraseChange) replaceFile(context.Context) (string, error) {
	p := c.passphrase
	return "wrote " + p.file, c.service.Account.ReplaceFile(p.file, 0o400, bytes.NewReader(p.text.Expose()))
}

// replaceSeals adds and removes the seals in one atomic write.
func (c *passphraseChange) replaceSeals(ctx context.Context) (string, error) {
	sealer, err := rootkey.Passphrase(c.passphrase.text)
	if err != nil {
		return "", err
	}

	// The session's audit event names the operator. A stopped service must not prevent the change.
	_ = c.service.Run(func() error {
		_, err := installation.OwnerSession(ctx, c.withSeal(c.seal.target))
		return err
	})

	var changes []string
	err = c.changeSeals(ctx, c.seal.target, func(seals *rootkey.Seals) error {
		changes = nil // a conflict repeats this function
		added, isNew, err := seals.Add(sealer)
		if err != nil {
			return err
		}
		if isNew {
			changes = append(changes, fmt.Sprint("added seal ", added.ID))
		}

		for _, seal := range c.obsolete {
			if _, err := seals.Remove(seal.ID); err != nil {
				return err
			}
			changes = append(changes, fmt.Sprint("removed seal ", seal.ID))
		}
		return nil
	})
	return strings.Join(changes, ", "), err
}

func (c *passphraseChange) printRemainingSteps() {
	c.printf("\nOlder backups still need the old passphrase.\n")
	if c.Node && c.passphrase.file != "" {
		c.printf("It also opens the new backups of each other node, until you run this command there:\n"+
			"  keyward setup --change-passphrase --passphrase-file <(ssh root@THIS-HOST cat %s)\n"+
			"Update all nodes before you continue.\n", c.passphrase.file)
	}

	c.printf("The root key in an older backup also decrypts new backups. To prevent that, run:\n"+
		"  keyward admin rotate-root-key && systemctl start %s\n", c.service.Backup.ShortName())
}
