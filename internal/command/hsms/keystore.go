package hsms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/prompt"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis/repair"
)

// KeyStoreCommand is `keyward key-store`. Package repair implements its procedures.
type KeyStoreCommand struct {
	Connect       keyStoreConnect `cmd:"" meant:"reconnect" help:"Connect a key store that is disconnected or has failed."`
	ResetPassword keyStoreReset   `cmd:"" meant:"reset,unlock" help:"Repair the kmsuser login: create or unlock the user, remove MFA and set a new password."`
	DeleteOrphans keyStoreOrphans `cmd:"" help:"Delete the key material of deleted KMS keys, without downtime."`
	Move          keyStoreMove    `cmd:"" meant:"restore" help:"Move a key store to a cluster that is restored from a backup."`
	Exec          keyStoreExec    `cmd:"" meant:"run" help:"Run a CloudHSM CLI command as kmsuser. Briefly disconnects the key store."`
	Sign          keyStoreSign    `cmd:"" meant:"approve" help:"Sign the token file of a repair that needs quorum approval or MFA."`
}

// repairFlags are common to all procedures.
type repairFlags struct {
	Store  string `arg:"" placeholder:"ID|NAME" help:"The key store's ID or name."`
	DryRun bool   `help:"Show what the command would do, without changing anything."`
	Yes    bool   `help:"Do not ask for confirmation."`
	target.InstallationFlags
}

// procedure gets the environment of the selected installation.
type procedure func(context.Context, target.Env, *repair.Runner) error

func (f repairFlags) run(ctx context.Context, env target.Env, admin *hsmadmin.LoginFlags, do procedure) (err error) {
	access := hsmadmin.Access{Dialog: env.Dialog(), Default: hsmadmin.StoredAdmin}
	if admin != nil {
		if access.Given, err = admin.GivenLogin(env.Env); err != nil {
			return err
		}
	}

	account, _, err := f.FindAccount(ctx, &env)
	if err != nil {
		return err
	}
	access.CLI = hsmadmin.NewCLI(env.Env, "")

	runner := &repair.Runner{AWS: account, HSMs: access, Progress: env.Stderr, Result: env.Stdout, DryRun: f.DryRun}
	if admin != nil {
		runner.LoginFlags = admin.Words()
	}
	if !f.Yes {
		runner.Confirm = func(ctx context.Context) error { return confirmRepair(ctx, env) }
	}

	ctx, release := cli.HoldSignals(ctx)
	defer release()

	switch err := do(ctx, env, runner); {
	case err == nil, errors.Is(err, repair.ErrDryRun):
		return nil
	case errors.Is(err, hsmadmin.ErrNoPassword):
		return cli.Hinted(err, hsmadmin.AdminPasswordHint)
	case errors.Is(err, prompt.ErrCancelled):
		return err
	case ctx.Err() != nil:
		return cli.Hinted(fmt.Errorf("interrupted: %w", err), "it is safe to run the command again")
	default:
		return hsmadmin.ProcedureHint(err, terminal.Command("keyward", "doctor", "--key-store", f.Store))
	}
}

func confirmRepair(ctx context.Context, env target.Env) error {
	if !env.Dialog().Interactive() {
		return &repair.Error{Reason: "this change requires confirmation, but there is no terminal", Hint: "add --yes"}
	}
	return env.ConfirmQuestion(ctx, "Continue?")
}

type keyStoreConnect struct {
	repairFlags
	AskPassword bool `help:"First ask for the current kmsuser password, test it, and store it in KMS. Does not require an HSM admin."`
}

// Needs implements target.Command.
func (*keyStoreConnect) Needs() target.Needs { return target.Needs{} }

// Run connects the key store.
func (c *keyStoreConnect) Run(ctx context.Context, env target.Env) error {
	return c.run(ctx, env, nil, func(ctx context.Context, env target.Env, r *repair.Runner) error {
		if !c.AskPassword {
			return r.Connect(ctx, c.Store)
		}
		return r.ConnectWithPassword(ctx, c.Store, func() (secret.Bytes, error) {
			return env.Dialog().Password(ctx, "Password of kmsuser: ")
		})
	})
}

type keyStoreReset struct {
	repairFlags
	Force bool `help:"Reset the password even if KMS is logged in. This briefly disconnects the key store."`
	hsmadmin.LoginFlags
}

// Needs implements target.Command.
func (*keyStoreReset) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*keyStoreReset) Help() string {
	return "A working key store stays connected: if kmsuser is locked on some of its HSMs, " +
		"the command replaces those HSMs instead of resetting the password."
}

// Run repairs the login, and connects the key store.
func (c *keyStoreReset) Run(ctx context.Context, env target.Env) error {
	return c.run(ctx, env, &c.LoginFlags, func(ctx context.Context, _ target.Env, r *repair.Runner) error {
		return r.ResetPassword(ctx, c.Store, c.Force)
	})
}

type keyStoreOrphans struct {
	repairFlags
	Key []string `sep:"none" help:"Delete only the key material of this deleted KMS key. Also accepts a backing key ID. Can be repeated." absent:"all orphans" placeholder:"ID|ARN" list:""`
}

// Needs implements target.Command.
func (*keyStoreOrphans) Needs() target.Needs { return target.Needs{} }

// Run prints a line for each deleted key.
func (c *keyStoreOrphans) Run(ctx context.Context, env target.Env) error {
	return c.run(ctx, env, nil, func(ctx context.Context, _ target.Env, r *repair.Runner) error {
		return r.DeleteOrphans(ctx, c.Store, c.Key)
	})
}

type keyStoreMove struct {
	repairFlags
	Backup           string   `xor:"target" required:"" help:"Restore this cluster backup to a new cluster with two HSMs." placeholder:"BACKUP-ID"`
	Cluster          string   `xor:"target,subnets" required:"" help:"Use a cluster that is already restored." placeholder:"CLUSTER-ID"`
	Subnet           []string `xor:"subnets" help:"A subnet for the new cluster. Specify at least two, in different zones." absent:"two subnets with free addresses" placeholder:"SUBNET-ID" list:""`
	AllowMissingKeys bool     `help:"Move even if the new cluster lacks the key material of some KMS keys, which then become Unavailable."`
	KeepPassword     bool     `help:"Keep the kmsuser password that is stored in KMS, so that no HSM admin is needed. Works only if the key store is down and has not connected since the backup."`
	hsmadmin.LoginFlags
}

// Needs implements target.Command.
func (*keyStoreMove) Needs() target.Needs { return target.Needs{} }

// Run moves the key store, and connects it.
func (c *keyStoreMove) Run(ctx context.Context, env target.Env) error {
	return c.run(ctx, env, &c.LoginFlags, func(ctx context.Context, _ target.Env, r *repair.Runner) error {
		return r.Move(ctx, c.Store, repair.Move{
			Backup:           c.Backup,
			Cluster:          c.Cluster,
			Subnets:          c.Subnet,
			AllowMissingKeys: c.AllowMissingKeys,
			KeepPassword:     c.KeepPassword,
		})
	})
}

type keyStoreExec struct {
	repairFlags
	Command []string `arg:"" sep:"none" allowempty:"" placeholder:"COMMAND" help:"The CloudHSM CLI command, preceded by --, such as \"-- key list --verbose\"."`
	hsmadmin.LoginFlags
}

// Needs implements target.Command. Unlike the repairs, exec can destroy a key.
func (*keyStoreExec) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*keyStoreExec) Help() string {
	return "Before a command deletes or changes key material, exec names the KMS key that uses it, " +
		"and makes sure that a cluster backup contains it."
}

// Run prints only the command's response on standard output.
func (c *keyStoreExec) Run(ctx context.Context, env target.Env) error {
	change, err := cloudhsmcli.ParseUserCommand(c.Command)
	if err != nil {
		return cli.Hinted(fmt.Errorf("cannot run this command as kmsuser: %w", err), "keyward cloudhsm-cli help key")
	}

	return c.run(ctx, env, &c.LoginFlags, func(ctx context.Context, env target.Env, r *repair.Runner) error {
		if !c.DryRun {
			r.Result = env.Stderr
		}

		// Neither a prompt nor a pager that stops reading may prolong the outage.
		var response bytes.Buffer
		cli := hsmadmin.NewCLI(env.Env, "")
		cli.Env.Stdin = strings.NewReader("")
		cli.Env.Stdout = &response

		command := repair.Command{Args: c.Command, Change: repair.KeyChange(change)}
		command.Run = func(cluster string, password secret.Bytes) error {
			args := slices.Concat([]string{"--cluster-id", cluster}, c.Command)
			if err := cli.As(hsmadmin.Kmsuser(password)).Run(ctx, args...); err != nil {
				return &repair.Error{Reason: err.Error(), Hint: "its response shows the cause"}
			}
			return nil
		}
		if !c.Yes && env.Dialog().Interactive() {
			command.Confirm = env.ConfirmQuestion
		}

		err := r.Exec(ctx, c.Store, command)
		_, notPrinted := response.WriteTo(env.Stdout)
		return errors.Join(err, notPrinted)
	})
}
