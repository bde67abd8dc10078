package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/testmark"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/seed"
	"keyward/internal/server"
	"keyward/internal/storage/sqlite"
)

// UpCommand is `keyward up`.
type UpCommand struct {
	target.NoDiscovery
	daemon.ConfigFlag
	Data      string `help:"The data directory. It is created with mode 0700 on first startup." absent:"./keyward-data" variable:"KEYWARD_DATA" placeholder:"DIR" setting:"storage unportable"`
	Temporary bool   `group:"test" help:"Use a new data directory in TMPDIR, and delete it and all keys on exit. For tests." setting:"unsaved test-only"`
	Database  string `help:"Store the data in this PostgreSQL database. Cannot be changed after the first startup." absent:"SQLite in the data directory" env:"KEYWARD_DATABASE" placeholder:"URL" setting:"storage permanent unsaved"`
	cli.DatabaseEnvFlag
	Empty         bool   `help:"Do not create the example cluster and key store on first startup."`
	Seed          string `help:"Create the keys, users, roles and key stores in this seed file." env:"KEYWARD_SEED" placeholder:"FILE" setting:"unportable"`
	SingleAddress bool   `group:"hsms" help:"Run all HSMs on 127.0.0.1, each on its own port. This mode is always enabled on operating systems other than Linux."`
	AcceptLoss    string `help:"Start even though recent database changes were lost. Copy the value from the startup error." placeholder:"FOUND/NEWEST" setting:"unsaved"`
	endpointFlags
	PlainHTTP bool `group:"test" name:"plain-http" help:"Allow plain HTTP on any address, so that containers do not need a certificate. Requires --dev." setting:"test-only"`
	cli.LogFlags
}

// Help implements kong.HelpProvider.
func (*UpCommand) Help() string {
	return "The HSMs are processes that behave like those of AWS CloudHSM. " +
		"The root user of this host can read their keys.\n\n" +
		"To call the API, load the endpoint and the administrator's access key into a shell: \"source " +
		"keyward-data/env\". The env file also sets KEYWARD_DATA. " +
		"If the installation in KEYWARD_DATA is already running, another \"keyward up\" in " +
		"the same shell ignores the variable and uses ./keyward-data."
}

// Run serves until the context ends.
func (c *UpCommand) Run(ctx context.Context, env cli.Env) error {
	log, progress := c.Reporting(env.Stderr)
	tuneRuntime(log)
	c.dropForeignSeed(ctx)
	c.Settings.LogWarnings(log)
	if c.Temporary {
		return c.serveTemporarily(ctx, env, log, progress)
	}
	env = env.WithoutDevDir()
	chosen := c.Data != "" || c.Config != "" // the file may name another directory than the default one
	c.Data = env.DataDir(c.Data)
	err := c.serve(ctx, env, log, progress)
	taken := errors.Is(err, installation.ErrInUse) || errors.Is(err, testmark.ErrReal) || c.deniesData(err)
	if !chosen && taken && callsAnother(ctx, env) && !cli.SameFile(c.Data, installation.DefaultData) {
		log.Warn("the shell's installation runs already; using "+installation.DefaultData, "error", err)
		c.Data = installation.DefaultData
		err = c.serve(ctx, env, log, progress)
	}
	return cli.AddHint(err, c.hint(err))
}

// serve serves the installation in c.Data.
func (c *UpCommand) serve(ctx context.Context, env cli.Env, log *slog.Logger, progress *cli.Progress) error {
	data, err := filepath.Abs(c.Data)
	if err != nil {
		return err
	}
	executable, err := daemon.HSMExecutable(c.LogFlags)
	if err != nil {
		return err
	}
	config := server.Config{
		Common: c.common(log, progress, &c.Settings), Data: data, Empty: c.Empty, Seed: c.Seed, SingleAddress: c.SingleAddress,
		PlainHTTP: c.PlainHTTP, Temporary: c.Temporary,
		Database: c.Database, AcceptLoss: c.AcceptLoss, Executable: executable,
		MarkSeeded: c.Seed != "",
	}
	if c.Check {
		return c.Settings.Report(env, config.Check(ctx))
	}
	if err := c.guardData(env, log, data); err != nil {
		return err
	}
	return daemon.RunService(ctx, env, log, func(ready func()) error {
		return server.Run(ctx, config, func(at server.Endpoint) {
			announce(env.Stdout, at)
			if c.Temporary {
				_, _ = fmt.Fprintf(env.Stdout, "to call it from a shell: %s\n", terminal.Command("source", filepath.Join(data, installation.EnvFile)))
			}
			ready()
		})
	})
}

// callsAnother reports whether the shell has read the DIR/env of an installation that is running. Such a shell has KEYWARD_DATA so that it
// can call that installation, not to start it.
func callsAnother(ctx context.Context, env cli.Env) bool {
	endpoint := env.Getenv("AWS_ENDPOINT_URL")
	return endpoint != "" && target.RequestReady(ctx, endpoint, target.ReadyPath) == nil
}

// hint returns what to do about an error that ended the start, or "".
func (c *UpCommand) hint(err error) string {
	loss, lost := errors.AsType[*sqlite.Loss](err)
	switch {
	case lost:
		return "restore the data directory, or keyward.db and keyward.db-wal, from a copy; " +
			"to continue without these changes: " +
			terminal.Command("keyward", "up", "--data", c.Data, "--accept-loss", loss.String())
	case errors.Is(err, seed.ErrNoAccess):
		return "to create an access key with full permissions: " + terminal.Command("keyward", "admin", "recover", "--data", c.Data)
	case errors.Is(err, installation.ErrInUse):
		return "stop the other process, or choose another directory with --data DIR"
	case errors.Is(err, server.ErrClosed):
		return movedHint + target.ReopenFolder(c.Data)
	case errors.Is(err, installation.ErrHalfRestored):
		return "repeat the restore with the same flags: " + terminal.Command("keyward", "admin", "restore", "--data", c.Data) + " FILE"
	case errors.Is(err, rootkey.ErrWrongSeal) && tpmseal.IsName(c.Seal):
		return addTPM(c.Seal, "--data", c.Data)
	case errors.Is(err, rootkey.ErrWrongSeal):
		return c.defaultSealHint() + "specify one of these seals: " + terminal.Command("keyward", "up", "--data", c.Data) +
			" --seal-key FILE, --seal-passphrase-file FILE or --seal URI; " +
			"an older copy of the directory uses the seals from when it was copied; " +
			"if only root.key is older: " + target.RepairRootKey(c.Data, c.SealFlags)
	case errors.Is(err, rootkey.ErrLacksSecret):
		return target.RepairRootKey(c.Data, c.SealFlags)
	case errors.Is(err, installation.ErrRootKeyLost), errors.Is(err, rootkey.ErrDamaged):
		return target.RepairRootKey(c.Data, c.SealFlags) + target.WithAnyBackup
	case errors.Is(err, installation.ErrHasSQLite):
		return "omit --database, and unset KEYWARD_DATABASE; for a new installation, " +
			"choose another directory with --data DIR"
	case errors.Is(err, installation.ErrUsedByServe):
		return "keyward serve --database URL; for a new installation, choose an empty database"
	case errors.Is(err, installation.ErrForeignDatabase):
		return "choose an empty database, or that installation's directory with --data DIR"
	case errors.Is(err, installation.ErrDatabaseLost):
		return "restore keyward.db from a copy of the directory; to create a new installation, choose another " +
			"directory with --data DIR"
	case errors.Is(err, syscall.ENETUNREACH): // the first start calls the endpoint at a loopback address
		return "start the loopback interface, which HSMs need: ip link set lo up"
	case c.deniesData(err):
		return terminal.Commandf("make the user that runs keyward the owner of the data directory: chown -R %d %s", os.Getuid(), c.Data)
	default:
		return cmp.Or(c.testFeaturesHint(err), c.endpointFlags.hint(err))
	}
}

// defaultSealHint names a key file that the flags pass over, or returns "". A restore without a seal makes one.
func (c *UpCommand) defaultSealHint() string {
	if file := filepath.Join(c.Data, installation.SealKeyFile); c.SealConfig().NamesSeal() && cli.Exists(file) {
		return "start without a seal flag to use " + file + ", which is created when you restore without a seal; or "
	}
	return ""
}

// deniesData reports whether err is a missing permission for the data folder.
func (c *UpCommand) deniesData(err error) bool {
	data, _ := filepath.Abs(c.Data) // Run has checked it
	file, ok := errors.AsType[*fs.PathError](err)
	return ok && errors.Is(file, fs.ErrPermission) && strings.HasPrefix(file.Path, data)
}

// announce prints how to reach the endpoint. Scripts wait for the first line, so a fault does not change it.
func announce(stdout io.Writer, at server.Endpoint) {
	_, _ = fmt.Fprintf(stdout, "keyward is ready: %s (console: %s/console/)\n", at.URL, at.URL)
	if at.Fault != "" {
		_, _ = fmt.Fprintf(stdout, "but /readyz fails: %s\n", at.Fault)
	}
	if at.Remote != "" {
		_, _ = fmt.Fprintf(stdout, "on other machines: %s, with a copy of %s as AWS_CA_BUNDLE\n", at.Remote, at.CABundle)
	}
}

// movedHint begins the hint after a start of a closed installation.
const movedHint = "use the installation that was restored from the backup; to reopen this installation instead: "

// addTPM returns the hint for a TPM that is no seal of the installation that a flag names.
func addTPM(name, flag, value string) string {
	return "this TPM was never added, was cleared or replaced, or now has an owner password (remove the password to " +
		"restore the seal); to add the TPM using another seal: " +
		terminal.Command("keyward", "admin", "seal", "add", "--new-seal", name, flag, value) + " --seal-passphrase-file FILE"
}
