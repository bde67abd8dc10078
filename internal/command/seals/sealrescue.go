package seals

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// rescue lets a running keyward add the seal, because the command could not open the root key. unopened says why.
func (c *sealAdd) rescue(ctx context.Context, env target.Env, unopened error) (seal rootkey.Seal, isNew bool, err error) {
	selected, err := c.Selected(env)
	if err != nil {
		return seal, false, err
	}
	done, err := installation.Rescue(ctx, selected, c.added())
	switch {
	case errors.Is(err, installation.ErrNoRescue):
		return seal, false, unopened
	case errors.Is(err, installation.ErrOtherUser):
		return seal, false, fmt.Errorf("%w\nif the running node's seal has failed, "+
			"repeat the command as the node's user: %v", unopened, err)
	case err != nil:
		return seal, false, cli.Hinted(
			fmt.Errorf("adding a seal through the running keyward process, whose seal has failed: %w", err),
			"do not stop keyward; a key file needs no hardware: repeat the command with --new-seal-key FILE",
		)
	}
	next := "keyward can unlock the root key again at the next startup"
	if !done.Starts {
		next = "at the next startup, specify the new seal instead of the old one: " + c.startFlag()
	}
	_, _ = fmt.Fprintf(env.Stderr, "the current seal failed, so the running keyward process added the new seal; %s\n"+
		"make a new backup, and then remove the failed seal: keyward admin seal list %s\n", next, c.startFlag())
	return done.Seal, done.IsNew, nil
}

// changeWithBackup changes the stored seals with the root key in the backup, and keeps all other data.
func (c *sealAdd) changeWithBackup(ctx context.Context, env target.Env, change func(*rootkey.Seals) error) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	selected.SealConfig = installation.SealConfig{SealPassphraseFile: c.PassphraseFile}
	earlier, err := c.Storage().RootKey(ctx, selected, c.Backup)
	if err != nil {
		return fmt.Errorf("adding a seal: opening the backup: %w", err)
	}
	setAside, err := installation.ChangeLostSeals(ctx, selected, earlier, change)
	reportSetAside(env, setAside)
	return c.Explain(env, "adding a seal", err)
}

// startFlag returns the flag that unlocks the root key with the new seal.
func (c *sealAdd) startFlag() string {
	switch {
	case c.NewSealKey != "":
		return terminal.Command("--seal-key", c.NewSealKey)
	case c.NewSealPassphraseFile != "":
		return terminal.Command("--seal-passphrase-file", c.NewSealPassphraseFile)
	}
	return terminal.Command("--seal", c.NewSeal)
}

// rescueRootKey lets a running keyward write its root.key again.
func rescueRootKey(ctx context.Context, env target.Env, data string) error {
	done, err := installation.RescueFile(ctx, installation.Dir(data))
	if err != nil {
		return fmt.Errorf("restoring the root key through the running keyward: %w", err)
	}
	reportSetAside(env, done.SetAside)
	if !done.Starts {
		return cli.Hinted(errors.New("the running keyward wrote root.key, but could not unlock it with its seal"), "do not stop keyward, and run: keyward doctor")
	}
	_, err = fmt.Fprintln(env.Stdout, "the running keyward wrote root.key, and has unlocked it with its seal")
	return err
}
