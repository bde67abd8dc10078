package backups

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/base/secret"
	"keyward/internal/command/cli"
	"keyward/internal/command/prompt"
	"keyward/internal/installation"
)

// retryMistyped calls open again while a passphrase from the prompt is the cause of its failure.
// open must change nothing until it has used the passphrase. typed receives the answer.
// reason precedes the first prompt, and may be empty.
func retryMistyped(
	ctx context.Context, env cli.Env, reason string, open func(ctx context.Context, typed *secret.Bytes) error,
) error {
	const maxAttempts = 3

	operator := prompt.New(env.Stdin, env.Stderr)
	if operator == nil {
		return open(ctx, nil)
	}

	for attempt := 1; ; attempt++ {
		var typed secret.Bytes
		ask := func() (_ secret.Bytes, err error) {
			if attempt == 1 && reason != "" {
				_, _ = fmt.Fprintln(env.Stderr, reason)
			}
			typed, err = operator.Passphrase(ctx, cli.PassphraseQuestion)
			return typed, err
		}

		err := open(installation.WithPrompt(ctx, ask), &typed)
		if !backup.IsMistyped(typed, err) || attempt == maxAttempts {
			return err
		}
		_, _ = fmt.Fprintln(env.Stderr, "That passphrase does not decrypt the backup. "+
			"Check your copy, including hyphens and spaces.")
	}
}

// askBackupPassphrase asks twice for the passphrase of a new backup. It returns an empty one if
// there is no terminal, or if the operator types none.
func askBackupPassphrase(ctx context.Context, env cli.Env) (secret.Bytes, error) {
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
