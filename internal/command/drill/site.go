package drill

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
	"keyward/internal/provision"
	"keyward/internal/services/network/ec2client"
)

// Config describes an installation that was started with --dev.
type Config struct {
	AWS     aws.Config // endpoint, Region and credentials of the administrator
	Data    string     // the data folder
	Program string     // the program keyward, for the operator's shell
	// Report receives each change as the command that an operator would type; nil discards them.
	Report func(command string)
}

// Site is an installation whose key store is broken and repaired.
type Site struct {
	Config
	// Before is the state before the installation was broken. Record sets it.
	Before Before

	kms      *kms.Client
	clusters *clusters
	vpc      *vpc
	cli      *operatorShell
	operator *operatorclient.Client
	noAdmin  error // set if the example cluster's password is missing, as after keyward up --empty
}

// AppID is part of the user agent of this package. In the audit trail it distinguishes a drill's calls from an operator's.
const AppID = "keyward-drill"

// Open returns the installation. It changes nothing.
func Open(c Config) (*Site, error) {
	password, err := provision.ReadAdminPassword(c.Data)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if c.Report == nil {
		c.Report = func(string) {}
	}
	c.AWS.AppID = AppID
	return &Site{
		Config: c, kms: kms.NewFromConfig(c.AWS), clusters: &clusters{c, cloudhsmv2.NewFromConfig(c.AWS)}, vpc: &vpc{c, ec2client.New(c.AWS)},
		cli: &operatorShell{c, password}, operator: operatorclient.New(c.AWS), noAdmin: err,
	}, nil
}

// report reports a command in the form of terminal.Commandf.
func (s Config) report(format string, args ...any) { s.Report(terminal.Commandf(format, args...)) }

// Waiting for a state of the installation.
const (
	stateTimeout = 2 * time.Minute
	pollInterval = 100 * time.Millisecond
)

// await polls until reached returns true or an error. what completes "waiting for ".
func await(ctx context.Context, what string, limit time.Duration, reached func() (bool, error)) error {
	return performer.Poll(ctx, "for "+what, pollInterval, limit, reached)
}

func (s Config) performer() performer.Performer {
	return performer.Performer{AWS: s.AWS, Interval: pollInterval, Limit: stateTimeout}
}

// create reports a call, makes it and waits for its effect. It returns the ID of the new cluster or HSM.
func (s Config) create(ctx context.Context, c diagnosis.Call) (string, error) {
	s.Report(c.Command())
	return s.performer().Do(ctx, c, nil)
}

// do is create for a call that creates nothing.
func (s Config) do(ctx context.Context, c diagnosis.Call) error {
	_, err := s.create(ctx, c)
	return err
}
