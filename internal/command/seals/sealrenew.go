package seals

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

// sealRenew is `keyward admin seal renew`.
type sealRenew struct{ target.RootKeyFlags }

const stepsAfterRenewal = `The old seal key can still decrypt new data until you complete these steps:
  1. Restart each keyward process that uses this seal, with the same flags. Until then, it keeps serving requests.
  2. Run keyward admin rotate-root-key.
  3. Make a new backup. Earlier backups still restore with the same --seal.
`

// Needs implements target.Command.
func (*sealRenew) Needs() target.Needs { return target.Needs{OpensData: true, ChangesData: true} }

// Help implements kong.HelpProvider.
func (*sealRenew) Help() string {
	return "A TPM, device or KMS returns the same seal key at every startup. " +
		"If that key may have been captured, renew the seal that --seal specifies, restart keyward, " +
		"and then rotate the root key."
}

// Run replaces the seal, and prints the remaining steps.
func (c *sealRenew) Run(ctx context.Context, env target.Env) error {
	const doing = "renewing a seal"
	if c.Seal == "" {
		return cli.Hinted(
			fmt.Errorf("%s: %w", doing, rootkey.ErrNotRenewable),
			"specify it with --seal URI; replace a key file or passphrase with keyward admin seal add and seal remove",
		)
	}

	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	sealer, err := selected.NamedSealer(ctx, c.Seal)
	if err != nil {
		return c.Explain(env, doing, err)
	}

	var old, renewed rootkey.Seal
	err = c.ChangeSeals(ctx, env, doing, func(seals *rootkey.Seals) (err error) {
		old, renewed, err = seals.Renew(sealer)
		return err
	})
	if err != nil {
		return err
	}

	_, err = fmt.Fprintf(env.Stdout, "replaced seal %d with seal %s\n", old.ID, terminal.Visible(renewed.String()))
	_, stepsErr := fmt.Fprint(env.Stderr, stepsAfterRenewal)
	return errors.Join(err, stepsErr)
}
