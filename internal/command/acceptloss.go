package command

import (
	"context"

	"keyward/internal/operator"
)

// acceptLoss is `keyward admin accept-loss`.
type acceptLoss struct {
	HSM string `name:"hsm" help:"The ID of the HSM." required:"" placeholder:"HSM-ID"`
	installationFlags
}

// Needs implements Command.
func (*acceptLoss) Needs() Needs { return Needs{Destructive: true} }

// Run accepts the loss. The HSM starts within seconds.
func (c *acceptLoss) Run(ctx context.Context, env TargetEnv) error {
	return c.callOnce(ctx, env, "accepting data loss on "+c.HSM, "AcceptHsmLoss", &operator.AcceptHsmLossInput{HsmId: &c.HSM}, nil)
}
