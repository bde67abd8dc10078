package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/command/cli"
	"keyward/internal/command/clusters"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
	"keyward/internal/setup"
	"keyward/internal/systemd"
)

// chooseCredentials decides who signs requests. It runs as root, who can read ~/.aws. The choice is
// final: if the operator's credentials are rejected, the owner's do not replace them.
func (t *serviceTarget) chooseCredentials(ctx context.Context, line CommandLine, env Env) {
	var flags InstallationFlags
	flags.Data, _ = line.typed("data")
	if _, ok := line.command().(BackupWriter); ok {
		flags.Data = t.Data() // the directory and the endpoint must belong to the same installation
	}

	t.asOwner = t.given.data+t.given.endpoint == "" || line.isSet("as-owner")
	if !t.asOwner {
		i, err := flags.Connect(ctx, env.With(cli.DataVariable, t.Data()))
		keyless := err == nil && i.NoKey != nil && env.Getenv("AWS_PROFILE") == ""
		t.asOwner = keyless && t.Serves(*i.Config.BaseEndpoint)
		if t.asOwner {
			t.region = cmp.Or(t.region, i.shellRegion) // from a profile, for example
		}

		if t.dropsRoot(line) {
			t.chosen = func() (*Connection, error) { return i, err }
		}
	}

	if t.asOwner {
		sessions := &installation.OwnerCredentials{Open: t.ownerSession}
		t.chosen = func() (*Connection, error) { return t.connectAsOwner(ctx, env, sessions) }
	}
}

func (t *serviceTarget) connect(ctx context.Context, env Env, f InstallationFlags) (*Connection, error) {
	if t.chosen != nil {
		return t.chosen()
	}

	i, err := t.shellTarget.connect(ctx, env, f)
	if err == nil {
		i.service = t.Service
	}
	return i, err
}

func (t *serviceTarget) findHealth(env Env, f InstallationFlags) (*Connection, error) {
	if !t.asOwner {
		i, err := t.shellTarget.findHealth(env, f)
		if err == nil {
			i.service = t.Service
		}
		return i, err
	}

	found, err := t.endpoint()
	return &Connection{Dir: f.Dir(env), service: t.Service, Local: found.Environment, localURL: found.LocalURL}, err
}

func (t *serviceTarget) ownerSession(ctx context.Context) (session aws.Credentials, err error) {
	config := t.Config()
	err = t.asService(func() error {
		session, err = installation.OwnerSession(ctx, config)
		return err
	})
	return session, err
}

func (t *serviceTarget) connectAsOwner(ctx context.Context, env Env, sessions aws.CredentialsProvider,
) (*Connection, error) {
	endpoint, err := t.endpoint()
	if err != nil {
		return nil, err
	}

	i := &Connection{Dir: t.Data(), Local: endpoint.Environment, Shell: sessions, service: t.Service}
	i.Config = aws.Config{BaseEndpoint: &endpoint.Endpoint, Credentials: sessions, HTTPClient: endpoint.Client}

	_, err = sessions.Retrieve(ctx)
	switch {
	case errors.Is(err, installation.ErrNoListener):
		return nil, serviceDown(t.Service, errors.New("its socket is closed"))
	case err != nil && endpoint.AccessKeyID != "" && t.ownSeal == nil && device.CauseOf(err) != device.LoginRefused:
		env.ReportWarnings([]error{fmt.Errorf("using the initial access key, because the seal failed: %w", err)})
		i.Shell = nil
		i.administrator = true
		i.signAsAdministrator(ctx)
	case err != nil:
		return nil, t.explainSession(err)
	}

	if t.IsNode() {
		err := t.Run(func() (err error) {
			i.Local.Region, err = installation.HomeRegion(ctx, t.Installation())
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("reading the installation's Region: %w", err)
		}
	}
	i.Config.Region = cmp.Or(t.region, i.Local.Region)
	i.Client = operatorclient.New(i.Config)
	return i, nil
}

func (t *serviceTarget) explainSession(err error) error {
	err = fmt.Errorf("opening a session with the seal of %s: %w", t.Name, err)
	if t.ownSeal == nil && (errors.Is(err, rootkey.ErrWrongSeal) || errors.Is(err, os.ErrNotExist)) {
		return cli.Hinted(err, "do not restart the service, because its next startup would fail too; "+
			"put the seal back, or load your own credentials and run keyward doctor")
	}
	return cli.Hinted(err, "journalctl --unit "+t.ShortName())
}

func (t *serviceTarget) endpoint() (systemd.Endpoint, error) {
	endpoint, err := t.Endpoint()
	if errors.Is(err, os.ErrNotExist) && !t.Active {
		err = serviceDown(t.Service, err)
	}
	return endpoint, err
}

// serviceDown is the error for a service that does not respond.
func serviceDown(service *systemd.Service, cause error) error {
	if err := setup.RequireData(service.Data()); err != nil {
		return cli.Hinted(err, setup.DataLostHint)
	}
	return cli.Hinted(
		fmt.Errorf("%s is not running: %w", service.Name, cause),
		fmt.Sprintf("systemctl start %s || journalctl --unit %[1]s", service.ShortName()),
	)
}

func (t *serviceTarget) findAccount(ctx context.Context, env *Env, f InstallationFlags) (aws.Config, bool, error) {
	if !t.asOwner {
		return t.shellTarget.findAccount(ctx, env, f)
	}
	account, err := t.adopt(ctx, env)
	return account, false, err
}

// adopt is InstallationFlags.Adopt for an owner session. It returns the configuration of
// clients in this process, which does not depend on DNS.
func (t *serviceTarget) adopt(ctx context.Context, env *Env) (aws.Config, error) {
	i, err := t.chosen()
	if err != nil {
		return aws.Config{}, err
	}
	endpoint, err := t.endpoint()
	if err != nil {
		return aws.Config{}, err
	}
	key, err := i.Config.Credentials.Retrieve(ctx)
	if err != nil {
		return aws.Config{}, err
	}

	clusters.Override(clusters.Overrides{
		ControlPlane: func(o *cloudhsmv2.Options) { o.Credentials = i.Config.Credentials },
	})
	i.Local.Region = i.Config.Region
	i.Config.BaseEndpoint = &endpoint.LocalURL
	return i.Config, ExportEnvironment(&env.Env, withKey(i.Local, key), key.SessionToken)
}

func withKey(e installation.Environment, key aws.Credentials) installation.Environment {
	e.AccessKeyID = key.AccessKeyID
	e.SecretKey = secret.FromString(key.SecretAccessKey)
	return e
}

// dialLocally bypasses DNS for the server that runs on the data directory. After a restore, the
// certificate's name may still lead to the lost host.
func (i *Connection) dialLocally() {
	endpoint, err := url.Parse(*i.Config.BaseEndpoint)
	_, port, invalid := net.SplitHostPort(i.Local.LocalAddress)
	if err != nil || invalid != nil || endpoint.Port() != port {
		return
	}
	if !cli.Exists(installation.Dir(i.Dir).Path(installation.LockFile)) { // a copy of env on another host
		return
	}

	client, ok := i.Config.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		client = awshttp.NewBuildableClient()
	}
	dial := dialFirst(i.Local.LocalAddress)
	if IsPackagedData(i.Dir) {
		dial = systemd.DialOnly(i.Local.LocalAddress)
	}
	i.Config.HTTPClient = client.WithTransportOptions(dial)
}

// dialFirst makes a transport try an address before the URL's host. A container that shares only the
// server's data volume has its own loopback interface, and must use the host name.
func dialFirst(address string) func(*http.Transport) {
	return func(t *http.Transport) {
		dial := t.DialContext
		t.Proxy = nil
		t.DialContext = func(ctx context.Context, network, host string) (net.Conn, error) {
			if conn, err := dial(ctx, network, address); err == nil {
				return conn, nil
			}
			return dial(ctx, network, host)
		}
	}
}
