package command

import (
	"context"

	"keyward/internal/operator"
)

// AcceptLoss is `keyward admin accept-loss`.
type AcceptLoss struct {
	HSM string `name:"hsm" help:"The ID of the HSM." required:"" placeholder:"HSM-ID"`
	InstallationFlags
}

// Needs implements Command.
func (*AcceptLoss) Needs() Needs { return Needs{Destructive: true} }

// Run accepts the loss. The HSM starts within seconds.
func (c *AcceptLoss) Run(ctx context.Context, env TargetEnv) error {
	return c.CallOnce(ctx, env, "accepting data loss on "+c.HSM, "AcceptHsmLoss", &operator.AcceptHsmLossInput{HsmId: &c.HSM}, nil)
}
