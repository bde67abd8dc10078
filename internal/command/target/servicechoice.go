package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"keyward/internal/api/loginsession"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/setup"
	"keyward/internal/systemd"
)

// ServiceVariable selects a service explicitly, or turns discovery off with the value "none".
const ServiceVariable = "KEYWARD_SERVICE"

// findService is systemd.Find with the schema filled in.
type findService func(ctx context.Context, unit string) (*systemd.Service, error)

// selection is what the operator has specified about the installation.
type selection struct {
	unit     string // from KEYWARD_SERVICE
	data     string // from --data or KEYWARD_DATA
	endpoint string // the shell's, unless --data overrides it
}

// chooseService returns the installed service if the command should run against it, and otherwise
// nil. Everything that selects another installation takes precedence.
func chooseService(ctx context.Context, line CommandLine, env Env, find findService) (*serviceTarget, error) {
	given, other := readSelection(ctx, line, env)
	if other {
		return nil, nil
	}
	if given.unit != "" && given.unit != systemd.SingleHost && given.unit != systemd.Node {
		return nil, errors.New(ServiceVariable + " must be keyward, keyward-node or none")
	}
	if given.data != "" || given.endpoint != "" && given.unit == "" {
		return matchService(ctx, line, given, find), nil
	}

	service, err := find(ctx, given.unit)
	switch {
	case errors.Is(err, systemd.ErrNotFound) && given.unit == "":
		return nil, nil
	case errors.Is(err, systemd.ErrNotFound):
		return nil, cli.Hinted(err, "unset "+ServiceVariable)
	case os.Geteuid() != 0 && (err != nil || os.Geteuid() != service.Account.UID):
		return nil, cli.Hinted(
			errors.New("no installation is specified, and only root can use this host's keyward service"),
			"sudo "+env.RepeatCommand(),
		)
	case errors.Is(err, systemd.ErrAmbiguous):
		return nil, cli.Hinted(err, "choose one with "+ServiceVariable+"=keyward or "+ServiceVariable+"=keyward-node")
	case err != nil:
		return nil, cli.Hinted(err, "specify the installation with --data DIR or AWS_ENDPOINT_URL")
	}
	return &serviceTarget{Service: service, given: given}, nil
}

// readSelection sets other if the operator certainly means another installation.
func readSelection(ctx context.Context, line CommandLine, env Env) (given selection, other bool) {
	name := strings.TrimSpace(env.Getenv(ServiceVariable))
	if line.needs().Discovery != DiscoverAll || name == "none" || line.isSet("database") {
		return given, true
	}
	if name != "" {
		given.unit = strings.TrimSuffix(name, ".service") + ".service"
	}

	if data, typed := line.typed("data"); typed {
		given.data = data
		return given, false
	}

	shell, err := loginsession.LoadConfig(ctx, config.WithEC2IMDSClientEnableState(imds.ClientDisabled))
	if err != nil {
		return given, true // the command reports it
	}
	given.data = env.Getenv(cli.DataVariable)
	given.endpoint = aws.ToString(shell.BaseEndpoint)
	if given.unit != "" {
		return given, false
	}

	forAWS := given.endpoint == "" && shell.Region+env.Getenv("AWS_PROFILE")+env.Getenv("AWS_ACCESS_KEY_ID") != ""
	hasDefault := given.data == "" && cli.Exists(installation.DefaultData)
	return given, line.needs().Diagnoses && forAWS || hasDefault
}

// matchService returns the service if root has specified its data directory or its endpoint. Such
// commands also work without the service's configuration, so errors are ignored.
func matchService(ctx context.Context, line CommandLine, given selection, find findService) *serviceTarget {
	if os.Geteuid() != 0 {
		return nil
	}

	// Credential files from before a move to nodes still contain the data directory.
	if IsPackagedData(given.data) && setup.HasMoved(given.data) {
		given.data = ""
		given.unit = systemd.Node
	}

	unit := given.unit
	if given.data != "" {
		unit = systemd.SingleHost
	}
	service, err := find(ctx, unit)
	if err != nil {
		return nil
	}

	ownData := cli.SameFile(given.data, service.Data())
	otherData := given.data != "" && !ownData
	otherEndpoint := given.endpoint != "" && !service.Serves(given.endpoint)
	needsData := ownData && line.needs().OpensData
	if otherData || otherEndpoint && !needsData {
		return nil
	}
	return &serviceTarget{Service: service, given: given}
}

// announce names a service that the operator has not specified, and confirms destructive commands.
func (t *serviceTarget) announce(ctx context.Context, line CommandLine, env Env) error {
	if t.given.data != "" || t.given.endpoint != "" && !line.needs().OpensData {
		return nil
	}
	_, _ = fmt.Fprintf(env.Stderr, "Using %s (%s).\n", t.Name, terminal.Visible(cmp.Or(t.Data(), "PostgreSQL")))

	const question = "Run \"keyward %s\" on this service?"
	if t.given != (selection{}) || !line.needs().Destructive || env.Confirms(ctx, question, line.path()) {
		return nil
	}
	return cli.Hinted(
		fmt.Errorf("%q requires confirmation, because no installation was specified; nothing was changed", line.path()),
		ServiceVariable+"="+t.ShortName()+" "+env.RepeatCommand(),
	)
}

// IsPackagedData reports whether dir is the data directory of the installed keyward.service.
func IsPackagedData(dir string) bool {
	return systemd.Installed() && cli.SameFile(dir, "/var/lib/keyward")
}
