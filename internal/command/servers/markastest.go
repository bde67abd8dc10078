package servers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/testmark"
)

// maxKeysShown keeps the list and the question on one screen.
const maxKeysShown = 15

const markConsequences = `
A test installation accepts --dev, which can delete keys before their waiting period ends,
break key stores and add published access keys. The mark cannot be removed, and later
backups restore with it. A copy of a real installation can still decrypt the original's data.

`

// MarkAsTest is `keyward admin mark-as-test`.
type MarkAsTest struct {
	Yes bool `help:"Do not ask for confirmation."`
	target.RootKeyFlags
}

// Help implements kong.HelpProvider.
func (*MarkAsTest) Help() string {
	return "Only a test installation accepts --dev and secrets from seed files. A new installation " +
		"becomes one if its first startup has --dev. This command converts an existing installation, " +
		"after it has shown its keys. Stop \"keyward up\" first. Nodes can keep running."
}

// Needs implements target.Command.
func (*MarkAsTest) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: true}
}

// Run marks the installation. It can be repeated.
func (c *MarkAsTest) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}

	keys, err := describeKeys(ctx, selected)
	if err == nil {
		err = requireStopped(selected)
	}
	if err != nil {
		return c.explain(env, err)
	}

	_, _ = fmt.Fprint(env.Stderr, keys, markConsequences)
	if err := c.confirm(ctx, env); err != nil {
		return err
	}

	if err := testmark.Set(ctx, selected); err != nil {
		return c.explain(env, err)
	}
	_, err = fmt.Fprintln(env.Stdout, "This is now a test installation. You can start it with --dev.")
	return err
}

func (c *MarkAsTest) confirm(ctx context.Context, env target.Env) error {
	switch {
	case c.Yes:
		return nil
	case cli.IsTerminal(env.Stdin):
		return env.ConfirmQuestion(ctx, "Mark this installation as a test, for good?")
	}
	return cli.Hinted(
		errors.New("marking an installation as a test requires confirmation; nothing was changed"),
		"repeat the command in a terminal, or add --yes",
	)
}

func (c *MarkAsTest) explain(env target.Env, err error) error {
	if errors.Is(err, installation.ErrInUse) {
		return cli.Hinted(err, "stop keyward, and repeat the command")
	}
	return c.Explain(env, "marking the installation as a test", err)
}

// requireStopped spares the operator a confirmation that could have no effect.
func requireStopped(c installation.Config) error {
	if c.Database != "" {
		return nil
	}

	lock, err := installation.Dir(c.Data).Lock()
	if err != nil {
		return err
	}
	return lock.Close()
}

// describeKeys only reads, so that an earlier release's installation is not upgraded unless the
// operator confirms.
func describeKeys(ctx context.Context, c installation.Config) (_ string, err error) {
	name := "The installation in this database"
	if c.Database == "" {
		name = "The installation in " + terminal.Visible(c.Data)
		if err := installation.RequireOwner(installation.Dir(c.Data).DatabasePath()); err != nil {
			return "", err
		}
	}

	i, err := installation.Open(ctx, c, installation.Options{Mode: installation.Read})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, i.Close()) }()

	count, err := i.DB.CountAllKeys(ctx)
	if err != nil {
		return "", err
	}
	keys, err := i.DB.OldestKeys(ctx, maxKeysShown)
	if err != nil {
		return "", err
	}

	var text strings.Builder
	_, _ = fmt.Fprintf(&text, "%s has %s KMS key(s).\n", name, terminal.Thousands(count))
	for _, k := range keys {
		label := terminal.Visible(strings.TrimSpace(k.Scope.Key(k.ID) + " " + k.Alias))
		_, _ = fmt.Fprintf(&text, "  %s %s\n", k.Created.UTC().Format(time.DateOnly), label)
	}
	if more := count - len(keys); more > 0 {
		_, _ = fmt.Fprintf(&text, "  and %s newer ones\n", terminal.Thousands(more))
	}
	return text.String(), nil
}
