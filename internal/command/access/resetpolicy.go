package access

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// resetPolicyCommand is `keyward admin key reset-policy`.
type resetPolicyCommand struct {
	Key    string `arg:"" help:"The key ID, key ARN, alias name (alias/NAME) or alias ARN."`
	Policy string `help:"Replace the key policy with the one in this file." absent:"add one statement" placeholder:"FILE"`
	Force  bool   `help:"Change the policy even if somebody can still manage the key."`
	DryRun bool   `help:"Show the change without making it."`
	cli.JSONFlag
	target.RootKeyFlags
}

const resetting = "resetting the key policy"

// Needs implements target.Command.
func (c *resetPolicyCommand) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: !c.DryRun, Destructive: c.Force || c.Policy != ""}
}

// Help implements kong.HelpProvider.
func (*resetPolicyCommand) Help() string {
	return "Adds a statement that lets the key's account read and change the key policy, " +
		"for example after the only role in the policy was deleted. The key can belong to any account. " +
		"The command requires a seal and the keyward:ResetKeyPolicy permission. " +
		"It shows the change, and asks for confirmation in a terminal."
}

// Run shows the change, makes it, and prints the next step.
func (c *resetPolicyCommand) Run(ctx context.Context, parsed *kong.Context, env target.Env) error {
	replacement, err := c.readPolicy()
	if err != nil {
		return err
	}
	send, err := c.connect(ctx, env, target.TypedRootKeyFlags(parsed))
	if err != nil {
		return err
	}

	request := operator.PolicyReset{Key: c.Key, Policy: replacement, Force: c.Force, DryRun: true}
	plan, err := send(request)
	if err != nil {
		return err
	}

	env.Record(plan.record(false))
	if err := c.confirm(ctx, env, plan); err != nil || c.DryRun {
		return err
	}

	result := plan
	if plan.Changes {
		request.Key = plan.KeyArn // the alias may move
		request.Version = plan.Version
		request.DryRun = false

		if result, err = send(request); err == nil {
			err = result.obstacle()
		}
		if err != nil {
			return err
		}
	}

	env.Record(result.record(result.Changes))
	_, err = io.WriteString(env.Stdout, result.conclusion())
	return err
}

// readPolicy returns nil without --policy.
func (c *resetPolicyCommand) readPolicy() (*string, error) {
	if c.Policy == "" {
		return nil, nil
	}

	content, err := os.ReadFile(c.Policy)
	if err != nil {
		return nil, fmt.Errorf("reading the policy: %w", err)
	}

	// `aws kms get-key-policy` wraps the document.
	var wrapper struct{ Policy *string }
	if usertext.JSON(content, &wrapper) == nil && wrapper.Policy != nil {
		return wrapper.Policy, nil
	}

	document, err := usertext.Decode(content) // the server explains syntax errors
	if err != nil {
		return nil, fmt.Errorf("reading the policy in %s: %w", c.Policy, err)
	}
	return new(string(document)), nil
}

// connect unlocks the root key, and returns a function that sends a request.
func (c *resetPolicyCommand) connect(
	ctx context.Context, env target.Env, flags []string,
) (func(operator.PolicyReset) (*policyReset, error), error) {
	config, err := c.Selected(env)
	if err != nil {
		return nil, err
	}
	sealer, err := installation.NewRequestSealer(ctx, config)
	if err != nil {
		return nil, c.Explain(env, resetting, err)
	}
	conn, err := c.ConnectWithSeal(ctx, env, config)
	if err != nil {
		return nil, err
	}

	return func(request operator.PolicyReset) (*policyReset, error) {
		sealed, err := sealer.SealReset(request)
		if err != nil {
			return nil, err
		}

		in := operator.ResetKeyPolicyInput{Request: sealed}
		out := &policyReset{replaces: request.Policy != nil}
		if err := conn.Perform(ctx, resetting, "ResetKeyPolicy", &in, &out.ResetKeyPolicyOutput); err != nil {
			return nil, err
		}

		out.sessions = conn.Sessions(ctx, flags)
		return out, nil
	}, nil
}

// confirm shows the plan, and returns an error unless it may be carried out.
func (c *resetPolicyCommand) confirm(ctx context.Context, env target.Env, plan *policyReset) error {
	asks := plan.Changes && !c.DryRun && cli.IsTerminal(env.Stdin)

	out := env.Stdout
	if asks {
		out = env.Stderr // with the question, also if --json or a pipe takes the output
	}
	if _, err := io.WriteString(out, plan.description()); err != nil {
		return err
	}

	if err := plan.obstacle(); err != nil || !asks {
		return err
	}
	return env.ConfirmQuestion(ctx, "Change the key policy?")
}
