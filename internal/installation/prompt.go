package installation

import (
	"context"
	"sync"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
)

type promptKey struct{}

// WithPrompt returns the context of an interactive command. If the command specifies no seal and
// needs a passphrase to unlock the root key, ask is called, at most once.
func WithPrompt(ctx context.Context, ask func() (secret.Bytes, error)) context.Context {
	return context.WithValue(ctx, promptKey{}, sync.OnceValues(ask))
}

func canPrompt(ctx context.Context) bool { return ctx.Value(promptKey{}) != nil }

// OrPrompt makes a sealer fall back to the context's passphrase prompt, if there is one.
func (c Config) OrPrompt(ctx context.Context, sealer rootkey.Sealer) rootkey.Sealer {
	ask, ok := ctx.Value(promptKey{}).(func() (secret.Bytes, error))
	if !ok {
		return sealer
	}

	return rootkey.OrPassphrase(sealer, func() (secret.Bytes, error) {
		if c.Progress != nil {
			c.Progress("", 0) // the progress line would overwrite the prompt
		}
		return ask()
	})
}
