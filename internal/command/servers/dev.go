package servers

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/servers/devrun"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/seed"
	"keyward/internal/server"
	"keyward/internal/server/emulator"
)

const (
	devUser        = "test"
	devCredentials = "test:test"
)

// DevCommand is `keyward dev`. It shares no flags with "up", so that no flag, variable or
// configuration file can point it at an existing installation.
type DevCommand struct {
	target.NoDiscovery
	Command []string `arg:"" optional:"" passthrough:"partial" allowempty:"" help:"After --, a command to run against the server, such as \"make test\"." placeholder:"COMMAND"`

	Credentials string `help:"The administrator's access key ID and secret. They are printed, so never use real credentials." absent:"test:test" env:"KEYWARD_DEV_CREDENTIALS" placeholder:"ID:SECRET"`
	Seed        string `help:"Create the keys, users, roles and key stores in this seed file." env:"KEYWARD_SEED" placeholder:"FILE"`
	KeyStore    bool   `help:"Create the custom key store ExampleKeyStore, with two software HSMs."`
	Account     string `help:"The 12-digit account ID." absent:"111122223333" placeholder:"NUMBER"`
	Region      string `help:"The Region for the seed file and the key store. Clients can use any Region." absent:"us-east-1" placeholder:"REGION"`
	Forward     string `help:"Forward requests for other AWS services, such as S3, to the emulator at this URL." placeholder:"URL"`

	Listen      string   `help:"The API's address and port. Port 0 selects a free port." absent:"127.0.0.1:4766, or a free port with a command" placeholder:"ADDR"`
	HTTPS       bool     `name:"https" help:"Serve HTTPS with a certificate from a temporary CA."`
	TLSNames    []string `name:"tls-name" help:"Add a host name or IP address to the certificate. Implies --https. Can be repeated." placeholder:"HOST" list:""`
	ConsoleHost string   `help:"Also serve the console at this host name without HTTPS." placeholder:"HOST"`
	cli.LogFlags
}

// Help implements kong.HelpProvider.
func (*DevCommand) Help() string {
	return "The server starts empty and deletes all keys on exit. With a command, keyward runs it " +
		"with this server's endpoint and credentials in place of your own, and returns its exit status. " +
		"Otherwise, keyward prints the variables that clients need.\n\n" +
		"Signatures and policies are enforced, but requests with dummy credentials can have any date, " +
		"so tests can freeze their clock. The test features of \"up --dev\" are enabled."
}

// Run serves until the context ends, or until the wrapped command exits.
func (c *DevCommand) Run(ctx context.Context, env cli.Env) error {
	if args := c.wrapped(env); len(args) > 0 {
		return c.runWrapped(ctx, env, args)
	}

	log, progress := c.Reporting(env.Stderr)
	dev, err := c.configure("127.0.0.1:4766", log, progress)
	if err != nil {
		return err
	}

	return daemon.WithTemporaryDir(ctx, cli.DevDirPrefix, func(ctx context.Context, dir string) error {
		return daemon.RunService(ctx, env, log, func(ready func()) error {
			return dev.serve(ctx, dir, func(at server.Endpoint, client installation.Environment) {
				announceDev(env.Stdout, at, devrun.Script(client, dev.config.Forward))
				ready()
			})
		})
	})
}

// configure prepares this process and its server. listen is the default of --listen.
func (c *DevCommand) configure(listen string, log *slog.Logger, progress *cli.Progress) (*devServer, error) {
	tuneRuntime(log)

	// The passphrase belongs to another installation.
	if err := os.Unsetenv(rootkey.PassphraseVariable); err != nil {
		return nil, err
	}

	seeds, key, err := c.readSeeds(log)
	if err != nil {
		return nil, err
	}

	config := server.Config{
		Common: server.Common{
			Version:        cli.VersionNumber(),
			Listen:         cmp.Or(c.Listen, listen),
			Account:        c.Account,
			Region:         cmp.Or(c.Region, installation.DefaultRegion),
			Dev:            true,
			DevAccessKeyID: key.ID,
			TLSSelfSigned:  c.HTTPS || len(c.TLSNames) > 0,
			TLSNames:       c.TLSNames,
			ConsoleHost:    c.ConsoleHost,
			Log:            log,
			Progress:       progress.Begin,
		},
		Temporary:     true,
		Empty:         !c.KeyStore,
		Seed:          cmp.Or(c.Seed, "the credentials"),
		ParsedSeed:    seeds,
		SingleAddress: true, // leaves the usual HSM addresses to real installations
	}
	if config.Executable, err = daemon.HSMExecutable(c.LogFlags); err != nil {
		return nil, err
	}

	if c.Forward != "" {
		if config.Forward, err = emulator.ParseURL(c.Forward); err != nil {
			return nil, cli.Hinted(fmt.Errorf("--forward: %w", err), "keyward dev --forward http://127.0.0.1:5000")
		}
	}
	return &devServer{config: config, key: key}, nil
}

// readSeeds returns the content of the optional seed file with the administrator added, and the
// access key for clients.
func (c *DevCommand) readSeeds(log *slog.Logger) (*seed.File, seed.AccessKey, error) {
	seeds := new(seed.File)
	if c.Seed != "" {
		var err error
		if seeds, err = seed.Read(c.Seed, log); err != nil {
			return nil, seed.AccessKey{}, err
		}
	}

	key, err := seeds.AddAdministrator(devUser, cmp.Or(c.Credentials, devCredentials))
	if err != nil {
		return nil, key, cli.Hinted(
			fmt.Errorf("--credentials or KEYWARD_DEV_CREDENTIALS: %w", err),
			"keyward dev --credentials testing:testing",
		)
	}
	return seeds, key, nil
}

// announceDev uses a single write, so a script that has read the first line can also read the variables.
func announceDev(stdout io.Writer, at server.Endpoint, script string) {
	var text strings.Builder
	announce(&text, at)
	text.WriteString("All keys are deleted on exit. To connect, run this in another terminal:\n\n")
	text.WriteString(script)

	_, _ = io.WriteString(stdout, text.String())
}
