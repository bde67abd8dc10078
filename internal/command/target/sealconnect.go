package target

import (
	"context"
	"errors"
	"io/fs"

	"keyward/internal/command/cli"
	"keyward/internal/installation"
)

// CallNodeHint follows errors about the endpoint of a command that has opened a shared database.
const CallNodeHint = "set the endpoint to a node that uses this database: export AWS_ENDPOINT_URL=https://…"

// ConnectToOrigin is Connect, but never takes a data directory's server for a node of the database.
func (f InstallationFlags) ConnectToOrigin(ctx context.Context, env Env, database string) (*Connection, error) {
	i, err := f.Connect(ctx, env)

	notOfShell := err == nil && i.Shell == nil
	if database != "" && env.Target.KeepsFiles() && (errors.Is(err, fs.ErrNotExist) || notOfShell) {
		return nil, cli.Hinted(errors.New("no keyward node endpoint is configured in this shell"), CallNodeHint)
	}
	return i, err
}

// SealConnection is the Connection of a command that has a seal.
type SealConnection struct {
	*Connection
	target Target
	config installation.Config
}

// ConnectWithSeal connects to the installation whose data and seal Selected has returned.
func (f *RootKeyFlags) ConnectWithSeal(
	ctx context.Context, env Env, config installation.Config,
) (*SealConnection, error) {
	flags := f.InstallationFlags
	if f.Database == "" {
		flags.Data = f.Dir(env) // the directory and the endpoint must belong to the same installation
	}

	i, err := flags.ConnectToOrigin(ctx, env, f.Database)
	if err != nil {
		return nil, err
	}
	return &SealConnection{Connection: i, target: env.Target, config: config}, nil
}

// Perform is Connection.Perform. The seal replaces credentials that the operator has not chosen.
func (i *SealConnection) Perform(ctx context.Context, doing, operation string, in, out any) error {
	err := i.NoKey
	if err == nil {
		err = i.Connection.Perform(ctx, doing, operation, in, out)
	}

	if (i.NoKey != nil || errors.Is(err, ErrUnknownKey)) && i.target.MayUseSeal(i.Connection) {
		i.SignWith(OwnerCredentials(i.config))
		err = i.Connection.Perform(ctx, doing, operation, in, out)
	}
	return err
}
