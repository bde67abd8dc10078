package target

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
)

// podVariable contains a podConfig in JSON. The Helm chart sets it, because `kubectl exec` cannot
// set variables, and the image has no shell.
const podVariable = "KEYWARD_POD"

// podConfig describes an installation to the commands that run in its pods.
type podConfig struct {
	diagnosis.PodFacts

	URL         string // of the API, for clients
	Address     string // of the API, for this pod
	Certificate string // the file with the certificate that Address presents

	UseSeal bool // commands without credentials may authenticate with Seal
	Seal    SealFlags

	Backups  string // their destination, if this pod has access to it
	S3Config string
}

// podTarget is the pod's installation as the target of one command.
type podTarget struct {
	podConfig
	installation installation.Config
	// owner is nil if the pod's AWS credentials sign requests. The choice is final: if those are
	// rejected, the seal does not replace them.
	owner *installation.OwnerCredentials
}

// choosePod returns nil outside the chart's pods, and if the operator means another installation.
func choosePod(line CommandLine, env Env) (*podTarget, error) {
	_, typedData := line.typed("data")
	url, typedDatabase := line.typed("database")
	database := env.Getenv("KEYWARD_DATABASE")

	other := typedData || typedDatabase && url != database ||
		env.Getenv(cli.DataVariable) != "" || env.Getenv("AWS_ENDPOINT_URL") != ""
	if env.Getenv(podVariable) == "" || other || line.needs().Discovery == DiscoverNothing {
		return nil, nil
	}

	p := new(podTarget)
	if err := usertext.JSON([]byte(env.Getenv(podVariable)), &p.podConfig); err != nil {
		return nil, fmt.Errorf("reading %s: %w", podVariable, err)
	}
	name, err := os.Hostname()
	if err != nil {
		return nil, err
	}

	p.installation = installation.Config{
		Database: database,
		User:     installation.HostUser{Name: name, Command: "keyward " + line.path()},
		Log:      slog.New(slog.DiscardHandler),
		Progress: cli.CommandProgress(env.Stderr).Begin,
	}
	p.chooseCredentials(line, env)
	return p, nil
}

// chooseCredentials prefers a seal on the command line, then the pod's credentials, then its seal.
func (p *podTarget) chooseCredentials(line CommandLine, env Env) {
	seal := new(SealFlags)
	if c, ok := line.command().(interface{ seal() *SealFlags }); ok {
		seal = c.seal()
	}

	if *seal == (SealFlags{}) {
		if !p.UseSeal || hasAWSCredentials(env) {
			return
		}
		*seal = p.Seal
	}
	p.installation.SealConfig = seal.SealConfig()
	p.owner = OwnerCredentials(p.installation)
}

// hasAWSCredentials ignores web identity tokens, which EKS injects for use with AWS.
func hasAWSCredentials(env Env) bool {
	return env.Getenv("AWS_ACCESS_KEY_ID") != "" || env.Getenv("AWS_PROFILE") != ""
}

func (p *podTarget) run(ctx context.Context, line CommandLine, env Env) error {
	env.Target = p
	p.supplyFlags(line)

	// As in serviceTarget.recordUser, the session is opened for the sake of its audit event.
	if line.needs().ChangesData && p.owner != nil {
		if _, err := p.owner.Retrieve(ctx); device.CauseOf(err) == device.LoginRefused {
			return err
		}
	}
	return line.run(env)
}

// supplyFlags fills in the database and the backup options.
func (p *podTarget) supplyFlags(line CommandLine) {
	line.Supply("s3-config", p.S3Config)

	if c, ok := line.command().(BackupWriter); ok {
		c.Inherit(line, BackupOptions{To: p.Backups})
	}
	if asOwner := cli.FlagNamed(line.Flags(), "as-owner"); asOwner != nil && p.owner != nil {
		asOwner.Target.SetBool(true)
	}
	if line.needs().OpensData || line.isSet("as-owner") {
		line.Supply("database", p.installation.Database)
	}
}

func (p *podTarget) Config() installation.Config      { return p.installation }
func (p *podTarget) BackupDestination() string        { return p.Backups }
func (p *podTarget) SignsAsOwner() bool               { return p.owner != nil }
func (p *podTarget) MayUseSeal(i *Connection) bool    { return !i.isPersonal() }
func (p *podTarget) KeepsFiles() bool                 { return false }
func (p *podTarget) AsFileOwner(f func() error) error { return f() }
func (p *podTarget) UnfinishedUpgrade() string        { return "" }
