package server

import (
	"context"
	"time"

	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/sts"
)

// issuerInterval is the time between two looks at the cached keys of identity providers.
const issuerInterval = time.Minute

// openIssuers creates the verifier of identity providers' tokens, and renews its keys in the background.
func (i *core) openIssuers() {
	i.tokens = oidc.NewVerifier(&oidc.Config{Allowed: i.common.issuerHosts, Log: i.common.Log}, i.identity.Now)
	i.metrics.AddIssuers(i.tokens)
	i.every(issuerInterval, func(ctx context.Context) {
		if err := sts.RenewKeys(ctx, i.identity, i.tokens); err != nil && ctx.Err() == nil {
			i.common.Log.Error("renewing the keys of identity providers failed", "error", err)
		}
	})
}
