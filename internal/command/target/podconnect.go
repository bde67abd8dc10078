package target

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/loginsession"
	"keyward/internal/api/operatorclient"
	"keyward/internal/base/rootkey"
	"keyward/internal/command/cli"
	"keyward/internal/command/clusters"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// ChartRestoreHint follows errors about an empty database in a pod.
const ChartRestoreHint = "to restore a lost database, " +
	"see docs/high-availability/kubernetes.md#restore-a-lost-database"

// connect depends neither on the load balancer nor on the names in the certificate.
func (p *podTarget) connect(ctx context.Context, env Env, _ InstallationFlags) (*Connection, error) {
	region, err := installation.HomeRegion(ctx, p.installation)
	if err != nil {
		return nil, explainInPod(fmt.Errorf("reading the database: %w", err))
	}
	credentials, err := p.credentials(ctx, env)
	if err != nil {
		return nil, err
	}

	account := aws.Config{
		BaseEndpoint: &p.URL,
		Region:       region,
		Credentials:  credentials,
		HTTPClient: pinnedClient(p.Address, func(state tls.ConnectionState) error {
			return requireCertificate(p.Certificate, state)
		}),
	}
	if env.Getenv("AWS_ROLE_ARN") == "" { // with a role, EKS also injects its own Region
		account.Region = cmp.Or(env.Getenv("AWS_REGION"), region)
	}
	return &Connection{Client: operatorclient.New(account), Config: account, Shell: credentials, localURL: p.localURL()}, nil
}

func (p *podTarget) credentials(ctx context.Context, env Env) (aws.CredentialsProvider, error) {
	if p.owner != nil {
		if _, err := p.owner.Retrieve(ctx); err != nil {
			return nil, explainInPod(fmt.Errorf("opening a session with the seal: %w", err))
		}
		return p.owner, nil
	}

	if !hasAWSCredentials(env) {
		return nil, cli.Hinted(
			errors.New("this pod has no credentials, and exec.useSeal is false"),
			"set exec.useSeal=true in the chart's values, or add an access key to its env value",
		)
	}
	loaded, err := loginsession.LoadConfig(ctx, config.WithEC2IMDSClientEnableState(imds.ClientDisabled))
	if err != nil {
		return nil, fmt.Errorf("reading the AWS configuration: %w", err)
	}
	return loaded.Credentials, nil
}

// Clients returns the configuration of AWS clients, and also applies it to the CloudHSM CLI in this
// process. It leaves the process's variables alone, because a seal in a KMS may need them.
func (p *podTarget) Clients(ctx context.Context, env Env) (aws.Config, error) {
	i, err := p.connect(ctx, env, InstallationFlags{})
	if err != nil {
		return aws.Config{}, err
	}

	account := i.Config
	account.BaseEndpoint = new(p.localURL()) // health checks do not use HTTPClient
	clusters.Override(clusters.Overrides{
		ControlPlane: func(o *cloudhsmv2.Options) {
			o.BaseEndpoint = account.BaseEndpoint
			o.Region = account.Region
			o.Credentials = account.Credentials
			o.HTTPClient = account.HTTPClient
		},
		TrustAnchor: func(ctx context.Context, cluster string) (string, error) {
			return KeyStoreAnchor(ctx, account, cluster)
		},
	})
	return account, nil
}

// PrepareHSMCLI implements Target.
func (p *podTarget) PrepareHSMCLI(ctx context.Context, env Env) error {
	_, err := p.Clients(ctx, env)
	return err
}

func (p *podTarget) findAccount(ctx context.Context, env *Env, _ InstallationFlags) (aws.Config, bool, error) {
	account, err := p.Clients(ctx, *env)
	return account, false, err
}

func (p *podTarget) findHealth(Env, InstallationFlags) (*Connection, error) {
	return &Connection{localURL: p.localURL()}, nil
}

// KeyStoreAnchor returns the CA certificate of a cluster's key store, or "" if there is none.
func KeyStoreAnchor(ctx context.Context, account aws.Config, cluster string) (string, error) {
	pages := kms.NewDescribeCustomKeyStoresPaginator(kms.NewFromConfig(account), nil)
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return "", fmt.Errorf("looking up the cluster's CA certificate: %w", err)
		}

		for _, store := range page.CustomKeyStores {
			if aws.ToString(store.CloudHsmClusterId) == cluster {
				return aws.ToString(store.TrustAnchorCertificate), nil
			}
		}
	}
	return "", nil
}

func (p *podTarget) localURL() string { return "https://" + p.Address }

// explainInPod adds a hint to an error of the database or the seal.
func explainInPod(err error) error {
	switch {
	case errors.Is(err, sqlstore.ErrEmpty):
		return cli.Hinted(err, ChartRestoreHint+"; for a first installation, see #plain-manifests there")
	case errors.Is(err, rootkey.ErrWrongSeal), errors.Is(err, os.ErrNotExist):
		return cli.Hinted(err, "do not delete any pod, because it could not start again; "+
			"put the original files back into the Secret")
	default:
		return cli.Hinted(err, "check the database and the pod's log; "+
			"do not delete any pod meanwhile, because it may not start again")
	}
}
