package access

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/provision"
	"keyward/internal/seed"
	"keyward/internal/server"
)

// strictSeedFlags are --strict, and the flags of `keyward up` that affect which seed files it accepts.
type strictSeedFlags struct {
	Strict  bool           `help:"Also test the seed file by applying it to a new, temporary installation. Requires --check."`
	Dev     bool           `help:"Run the temporary installation that --strict creates in development mode, like \"up --dev\"."`
	Account string         `help:"The account ID of the temporary installation that --strict creates." absent:"111122223333" placeholder:"NUMBER"`
	Region  string         `help:"Create the keys in this Region, unless the file specifies another. A new Region gives a test a clean state." absent:"the current Region, or us-east-1 with --strict" placeholder:"REGION"`
	Quota   map[string]int `help:"Set a resource quota in the temporary installation that --strict creates." absent:"AWS's quotas" placeholder:"NAME=N"`
}

func (f *strictSeedFlags) validateStrict(check bool) error {
	if f.Strict && !check {
		return errors.New("--strict requires --check")
	}

	configured := f.Dev || f.Account != "" || len(f.Quota) > 0
	if configured && !f.Strict {
		return errors.New("--dev, --account and --quota require --check --strict")
	}
	return nil
}

// applyTemporarily starts a new installation with a seed file, and then deletes the installation.
// Running the real services covers all of their rules, which a static check would have to duplicate.
func (f *strictSeedFlags) applyTemporarily(ctx context.Context, env target.Env, path string, file *seed.File) error {
	executable, err := daemon.HSMExecutable(cli.LogFlags{})
	if err != nil {
		return err
	}

	usesExample := slices.ContainsFunc(file.Keys, func(k seed.Key) bool { return k.KeyStore == provision.ExampleName })
	config := server.Config{
		Common: server.Common{
			Listen:   "127.0.0.1:0",
			Dev:      f.Dev,
			Account:  f.Account,
			Region:   f.Region,
			Quotas:   f.Quota,
			Log:      slog.New(slog.DiscardHandler),
			Progress: cli.CommandProgress(env.Stderr).Begin,
		},
		Temporary:     true,
		Empty:         !usesExample && len(file.KeyStores) == 0, // the example counts toward quotas
		Seed:          path,
		ParsedSeed:    file,
		SingleAddress: true, // leaves the usual HSM addresses to real installations
		Executable:    executable,
	}

	return daemon.WithTemporaryDir(ctx, "keyward-seed-", func(ctx context.Context, dir string) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()

		config.Data = dir
		return server.Run(ctx, config, func(server.Endpoint) { stop() })
	})
}
