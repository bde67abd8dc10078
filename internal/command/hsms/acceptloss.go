package hsms

import (
	"context"

	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// AcceptLoss is `keyward admin accept-loss`.
type AcceptLoss struct {
	HSM string `name:"hsm" help:"The ID of the HSM." required:"" placeholder:"HSM-ID"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*AcceptLoss) Needs() target.Needs { return target.Needs{Destructive: true} }

// Run accepts the loss. The HSM starts within seconds.
func (c *AcceptLoss) Run(ctx context.Context, env target.Env) error {
	return c.CallOnce(ctx, env, "accepting data loss on "+c.HSM, "AcceptHsmLoss", &operator.AcceptHsmLossInput{HsmId: &c.HSM}, nil)
}
