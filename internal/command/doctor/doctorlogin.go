package doctor

import (
	"context"
	"fmt"
	"slices"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/prompt"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
)

// neededAdmin returns the administrator whose login to the HSMs could verify an orphan, or "", and the key store.
func neededAdmin(found diagnosis.Report) (string, diagnosis.KeyStore) {
	for _, k := range found.KeyStores {
		if at := slices.IndexFunc(k.Unknown, diagnosis.Unknown.NeedsLogin); at >= 0 {
			return k.Unknown[at].HsmAdmin, k
		}
	}
	return "", diagnosis.KeyStore{}
}

// askLogin asks for the password of an administrator of the HSMs at a terminal, and adds it to the environment. It reports whether it got one.
// Orphans are never urgent, so it does not hold up a repair.
func (c *Command) askLogin(ctx context.Context, env *target.Env, found diagnosis.Report) bool {
	admin, store := neededAdmin(found)
	repairing := c.Fix || c.fixed || found.Status == diagnosis.StateBroken
	unwanted := c.NoHsmLogin || c.JSON || c.promptedStore != ""
	if admin == "" || repairing || unwanted || !cli.IsTerminal(env.Stdin) || !cli.IsTerminal(env.Stdout) {
		return false
	}

	_, _ = fmt.Fprintf(env.Stdout, "\nOnly an HSM admin can check %s for orphaned key material.\n", terminal.Visible(store.Name))
	dialog := prompt.Dialog{In: env.Stdin, Out: env.Stdout}
	password, err := dialog.Password(ctx, "Password of "+admin+" (press Enter to skip): ")
	if err != nil || password.Empty() {
		return false
	}
	_, _ = fmt.Fprintln(env.Stdout)

	c.promptedStore = store.Id
	*env = env.With(hsmadmin.RoleVariable, "admin").With(hsmadmin.PinVariable, admin+":"+string(password.Expose()))
	return true
}
