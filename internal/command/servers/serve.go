package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/server"
)

// ServeCommand is `keyward serve`.
type ServeCommand struct {
	target.NoDiscovery
	daemon.ConfigFlag
	Database string `help:"The PostgreSQL database that all nodes share." env:"KEYWARD_DATABASE" required:"" placeholder:"URL" setting:"storage permanent unsaved"`
	cli.DatabaseEnvFlag
	NoInit bool `help:"If the database is empty, wait for a restore instead of creating a new installation." env:"KEYWARD_NO_INIT" setting:"unsaved"`

	Trail      string `group:"trail" help:"Write audit log files to this directory. Each node's directory receives the files from all nodes." placeholder:"DIR" setting:"writable"`
	HSMs       string `group:"hsms" name:"hsms" help:"Run software HSMs on this host, with their data in this directory." env:"KEYWARD_HSMS" placeholder:"DIR" setting:"storage writable"`
	HSMAddress string `group:"hsms" name:"hsm-address" help:"The IP address at which other hosts reach this host's HSMs." absent:"the local address of the database connection" env:"KEYWARD_HSM_ADDRESS" placeholder:"IP" setting:"per-host address"`
	HSMZone    string `group:"hsms" name:"hsm-zone" help:"The letter of this host's Availability Zone." absent:"the zone with the fewest hosts, or a zone with a pending HSM" env:"KEYWARD_HSM_ZONE" placeholder:"LETTER" setting:"per-host"`
	endpointFlags
	EndpointDir string `group:"tls" help:"Write the node's local address and certificate to this directory. If you specify --tls-self-signed, the CA certificate (endpoint.crt) is also written there." env:"KEYWARD_ENDPOINT_DIR" placeholder:"DIR" setting:"writable unportable"`

	Seed  string        `hidden:"" help:"Not supported by this command. Use \"admin seed\" instead." setting:"unportable"`
	Drain time.Duration `group:"network" help:"How long to keep serving after SIGTERM. Meanwhile /readyz returns 503, so that load balancers switch to healthy nodes." default:"5s" placeholder:"DURATION"`

	OutageGrace time.Duration `group:"outages" help:"How long to keep serving cryptographic requests during a database outage, at most 10m. During this grace period, a partitioned node may still accept revoked keys and credentials. Requires --outage-dir." absent:"no grace period" env:"KEYWARD_OUTAGE_GRACE" placeholder:"DURATION"`
	OutageDir   string        `group:"outages" help:"Buffer audit events in this directory during a database outage. Each node requires its own directory." env:"KEYWARD_OUTAGE_DIR" placeholder:"DIR" setting:"writable"`
	cli.LogFlags
}

// Run serves until the context ends.
func (c *ServeCommand) Run(ctx context.Context, env cli.Env) error {
	if c.Seed != "" {
		return cli.Hinted(errors.New("keyward serve does not support --seed, because nodes can restart at any time"), terminal.Command("keyward", "admin", "seed", c.Seed)+", once the nodes are running")
	}
	log, progress := c.Reporting(env.Stderr)
	tuneRuntime(log)
	c.Settings.LogWarnings(log)
	executable, err := daemon.HSMExecutable(c.LogFlags)
	if err != nil {
		return err
	}
	config := server.NodeConfig{
		Common: c.common(log, progress, &c.Settings), Database: c.Database, Trail: c.Trail, Drain: c.Drain,
		HSMs: c.HSMs, HSMAddress: c.HSMAddress, HSMZone: c.HSMZone, Executable: executable,
		OutageGrace: c.OutageGrace, OutageDir: c.OutageDir, EndpointDir: c.EndpointDir, NoInit: c.NoInit,
	}
	if c.Check {
		err := c.Settings.Report(env, config.Check(ctx))
		return cli.AddHint(err, c.testFeaturesHint(err))
	}
	if err := c.guardDirectories(env, log); err != nil {
		return err
	}
	traces := c.findTraces()
	config.HasServed = traces.mayExist()
	err = daemon.RunService(ctx, env, log, func(ready func()) error {
		return server.Serve(ctx, config, func(at server.Endpoint) {
			announce(env.Stdout, at)
			ready()
		})
	})
	if config.HasServed && errors.Is(err, installation.ErrNeverServed) {
		return traces.explain(c.Database)
	}
	return cli.AddHint(err, c.hint(ctx, err))
}

// hint returns what to do about an error that ended the start, or "".
func (c *ServeCommand) hint(ctx context.Context, err error) string {
	file, _ := errors.AsType[*fs.PathError](err)
	switch {
	case errors.Is(err, installation.ErrNoSeal), errors.Is(err, fs.ErrNotExist) && file != nil && file.Path == c.SealKey:
		return c.sealHint(ctx)
	case errors.Is(err, rootkey.ErrWrongSeal) && tpmseal.IsName(c.Seal):
		return addTPM(c.Seal, "--database", "URL")
	case errors.Is(err, rootkey.ErrWrongSeal):
		return sameSeal + "; a restored database uses the seals from the time of the backup, including seals removed " +
			"since: start with one of them, and change the seal again"
	case errors.Is(err, server.ErrClosed):
		return movedHint + "keyward admin reopen --database URL --seal-key FILE"
	case errors.Is(err, installation.ErrUsedByUp):
		return "keyward up --data DIR, with that installation's data directory; for new nodes, choose an empty database"
	default:
		return cmp.Or(c.testFeaturesHint(err), c.endpointFlags.hint(err))
	}
}

// sameSeal is what a node needs whose database is in use.
const sameSeal = "every node needs a copy of the same seal file: copy the --seal-key file from another node (usually " +
	"/etc/keyward/seal.key), or from your backup, and start this node with --seal-key FILE; if the other nodes " +
	"have a passphrase or --seal, use that"

// sealHint returns what to do about a missing seal. It proposes a new one only if the database has none yet.
func (c *ServeCommand) sealHint(ctx context.Context) string {
	missing, err := installation.NeedsNewSeal(ctx, c.Database)
	switch {
	case errors.Is(err, installation.ErrUsedByUp):
		return c.hint(ctx, err)
	case err != nil:
		return fmt.Sprintf("the database cannot be read; check --database: %v", err)
	case !missing:
		return sameSeal
	}
	return terminal.Commandf("(umask 077; set -C; head -c 32 /dev/urandom > %[1]s), then start every node with --seal-key %[1]s and a copy of this file", cmp.Or(c.SealKey, "seal.key"))
}
