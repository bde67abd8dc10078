package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/secret"
	"keyward/internal/command/prompt"
	"keyward/internal/installation"
)

// withPassphrasePrompt lets admin commands ask for a missing passphrase on a terminal. Servers
// never ask, because they must be able to restart unattended.
func withPassphrasePrompt(ctx context.Context, parsed *kong.Context, env Env) context.Context {
	operator := prompt.New(env.Stdin, env.Stderr)
	if operator == nil || !strings.HasPrefix(parsed.Command(), "admin ") {
		return ctx
	}

	return installation.WithPrompt(ctx, func() (secret.Bytes, error) {
		return operator.Passphrase(ctx, "Passphrase (or Enter if you have none): ")
	})
}

// askBackupPassphrase asks twice for the passphrase of a new backup. It returns an empty one if
// there is no terminal, or if the operator types none.
func askBackupPassphrase(ctx context.Context, env Env) (secret.Bytes, error) {
	operator := prompt.New(env.Stdin, env.Stderr)
	if operator == nil {
		return secret.Bytes{}, nil
	}

	_, _ = fmt.Fprintln(env.Stderr, "The seal would be lost with this installation, so the backup requires a passphrase.")
	passphrase, err := operator.Passphrase(ctx, "New backup passphrase: ")
	if err != nil || passphrase.Empty() {
		return secret.Bytes{}, err
	}

	repeated, err := operator.Passphrase(ctx, "Repeat the passphrase: ")
	defer repeated.Wipe()
	if err == nil && !repeated.Equal(passphrase) {
		err = errors.New("the passphrases do not match; no backup was written")
	}
	return passphrase, err
}
