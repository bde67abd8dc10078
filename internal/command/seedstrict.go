package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"keyward/internal/provision"
	"keyward/internal/seed"
	"keyward/internal/server"
)

// strictSeedFlags are --strict, and the flags of `keyward up` that affect which seed files it accepts.
type strictSeedFlags struct {
	Strict  bool           `help:"Also test the seed file by applying it to a new, temporary installation. Requires --check."`
	Dev     bool           `help:"Run the temporary installation that --strict creates in development mode, like \"up --dev\"."`
	Account string         `help:"The account ID of the temporary installation that --strict creates." absent:"111122223333" placeholder:"NUMBER"`
	Region  string         `help:"The Region of the temporary installation that --strict creates." absent:"us-east-1" placeholder:"REGION"`
	Quota   map[string]int `help:"Set a resource quota in the temporary installation that --strict creates." absent:"AWS's quotas" placeholder:"NAME=N"`
}

func (f *strictSeedFlags) validateStrict(check bool) error {
	if f.Strict && !check {
		return errors.New("--strict requires --check")
	}

	configured := f.Dev || f.Account != "" || f.Region != "" || len(f.Quota) > 0
	if configured && !f.Strict {
		return errors.New("--dev, --account, --region and --quota require --check --strict")
	}
	return nil
}

// applyTemporarily starts a new installation with a seed file, and then deletes the installation.
// Running the real services covers all of their rules, which a static check would have to duplicate.
func (f *strictSeedFlags) applyTemporarily(ctx context.Context, env Env, path string, file *seed.File) error {
	executable, err := hsmExecutable(logFlags{})
	if err != nil {
		return err
	}

	ctx, release := holdSignals(ctx)
	defer release()
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	dir, err := os.MkdirTemp("", "keyward-seed-")
	if err != nil {
		return hinted{fmt.Errorf("creating a temporary installation: %w", err), "set TMPDIR to a writable directory"}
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
			Progress: commandProgress(env.Stderr).begin,
		},
		Data:          dir,
		Empty:         !usesExample && len(file.KeyStores) == 0, // the example counts toward quotas
		Seed:          path,
		ParsedSeed:    file,
		SingleAddress: true, // leaves the usual HSM addresses to real installations
		Executable:    executable,
	}

	err = server.Run(ctx, config, func(server.Endpoint) { stop() })
	return errors.Join(err, os.RemoveAll(dir))
}
