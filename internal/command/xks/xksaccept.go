package xks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/xksproxy"
)

// The KMS and the proxy each keep a test ciphertext for an external key, so each has a command that accepts another key.

const (
	acceptHelp = "Data encrypted with the original key remains unreadable. If you have a backup of the original key, " +
		"restore it instead: encryption then resumes automatically."
	accepted  = "accepted the current key %s; data encrypted with the previous key remains unreadable\n"
	unchanged = "nothing to accept: %s has not been replaced\n"
)

// AcceptExternalKey is `keyward admin accept-external-key`.
type AcceptExternalKey struct {
	Key string `required:"" placeholder:"KEY" help:"The ID, ARN or alias of the KMS key."`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*AcceptExternalKey) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*AcceptExternalKey) Help() string { return acceptHelp }

// Run fails while the proxy refuses the key.
func (c *AcceptExternalKey) Run(ctx context.Context, env target.Env) error {
	var out operator.AcceptExternalKeyOutput
	if err := c.CallOnce(ctx, env, "accepting the external key of "+c.Key, "AcceptExternalKey", &operator.AcceptExternalKeyInput{KeyId: &c.Key}, &out); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(env.Stderr, "KMS key:", terminal.Visible(*out.KeyArn))

	format := unchanged
	if *out.Changed {
		format = accepted
	}
	_, err := fmt.Fprintf(env.Stdout, format, terminal.Visible(*out.XksKeyId))
	return err
}

// xksAcceptKey is `keyward xks-proxy accept-key`.
type xksAcceptKey struct {
	proxyFolder
	Label string `arg:"" help:"The key's label."`
}

// Help implements kong.HelpProvider.
func (*xksAcceptKey) Help() string { return acceptHelp }

// Run takes effect with the next request to a running proxy.
func (c *xksAcceptKey) Run(ctx context.Context, env cli.Env) error {
	if err := checkKeyIDs(c.Label); err != nil {
		return err
	}
	return c.withKeys(ctx, env, func(ctx context.Context, _ *xksproxy.Settings, keys xks.Keys) error {
		key, format := xksproxy.TriedKey{Folder: c.Data, Keys: keys, ID: c.Label}, unchanged
		err := keytrial.Try(ctx, key)
		if errors.Is(err, keytrial.ErrReplaced) {
			format, err = accepted, key.Accept(ctx, userName())
		}
		if xks.NameOf(err) == xks.KeyNotFound {
			return cli.Hinted(fmt.Errorf("no key has the label %s", c.Label), c.command("list-keys"))
		} else if err != nil {
			return err
		}
		_, err = fmt.Fprintf(env.Stdout, format, c.Label)
		_, _ = fmt.Fprintln(env.Stderr, "Run the same command for each copy of the proxy directory. If the KMS is "+
			"keyward, also accept the key there:\n"+
			"  keyward admin accept-external-key --key KMS-KEY")
		return err
	})
}

// userName returns the name of the process's user, or its ID.
func userName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return strconv.Itoa(os.Getuid())
}
