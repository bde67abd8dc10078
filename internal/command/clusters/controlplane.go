package clusters

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/assumerole"
	"keyward/internal/api/loginsession"
	"keyward/internal/hsm/clusterconfig"
)

// controlPlaneTimeout is the maximum total time of requests to the control plane.
const controlPlaneTimeout = 15 * time.Second

// describeClusters returns the cluster c.ClusterID, or all clusters if that is empty.
func describeClusters(ctx context.Context, c clusterconfig.Config, options ...func(*cloudhsmv2.Options)) ([]types.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, controlPlaneTimeout)
	defer cancel()
	client, err := newControlPlane(ctx, c, options...)
	if err != nil {
		return nil, fmt.Errorf("creating the CloudHSM API client: %w", err)
	}
	if aws.IsCredentialsProvider(client.Options().Credentials, (*ec2rolecreds.Provider)(nil)) { // the SDK's last resort, which is disabled
		return nil, ErrNoCredentials
	}
	input := &cloudhsmv2.DescribeClustersInput{}
	if c.ClusterID != "" {
		input.Filters = map[string][]string{"clusterIds": {c.ClusterID}}
	}
	var clusters []types.Cluster
	for pages := cloudhsmv2.NewDescribeClustersPaginator(client, input); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, fmt.Errorf("calling the CloudHSM API: %w", err)
		}
		clusters = append(clusters, page.Clusters...)
	}
	return clusters, nil
}

// newControlPlane returns a client of the control plane. An endpoint in the AWS environment takes precedence over the
// configured one, because an installation writes its current endpoint there on every start. Without either, the error is ErrNoEndpoint.
func newControlPlane(ctx context.Context, c clusterconfig.Config, further ...func(*cloudhsmv2.Options)) (*cloudhsmv2.Client, error) {
	var endpoint *string
	options := append(assumerole.With(func(o *sts.Options) { o.BaseEndpoint = cmp.Or(o.BaseEndpoint, endpoint) }),
		config.WithEC2IMDSClientEnableState(imds.ClientDisabled), // outside of EC2, the SDK would wait for it
		config.WithRetryMaxAttempts(2),
	)
	if c.Region != "" {
		options = append(options, config.WithRegion(c.Region))
	}
	loaded, err := loginsession.LoadConfig(ctx, options...)
	if err != nil {
		return nil, err
	}
	client := cloudhsmv2.NewFromConfig(loaded, append(further, withOverride, func(o *cloudhsmv2.Options) {
		if o.BaseEndpoint == nil && c.Endpoint != "" {
			o.BaseEndpoint = &c.Endpoint
		}
	})...)
	endpoint = client.Options().BaseEndpoint
	if endpoint == nil {
		return nil, ErrNoEndpoint
	}
	return client, nil
}

// At makes an endpoint on the command line take precedence over the environment's.
func At(endpoint string) func(*cloudhsmv2.Options) {
	return func(o *cloudhsmv2.Options) {
		if endpoint != "" {
			o.BaseEndpoint = &endpoint
		}
	}
}

// ActiveHsms returns the addresses of the cluster's ACTIVE HSMs and the cluster certificate.
func ActiveHsms(ctx context.Context, c clusterconfig.Config, options ...func(*cloudhsmv2.Options)) (addresses []string, certificate string, err error) {
	clusters, err := describeClusters(ctx, c, options...)
	if err != nil {
		return nil, "", err
	}
	if len(clusters) == 0 {
		return nil, "", failf("Cluster %s does not exist", c.ClusterID)
	}
	for _, hsm := range clusters[0].Hsms {
		if hsm.State == types.HsmStateActive && aws.ToString(hsm.EniIp) != "" {
			addresses = append(addresses, *hsm.EniIp)
		}
	}
	if len(addresses) == 0 {
		return nil, "", ErrNoHsm
	}
	if certificates := clusters[0].Certificates; certificates != nil {
		certificate = aws.ToString(certificates.ClusterCertificate)
	}
	return addresses, certificate, nil
}

// onlyCluster returns the id of the only existing cluster, or an error if there are none or several.
func onlyCluster(ctx context.Context, c clusterconfig.Config) (string, error) {
	clusters, err := describeClusters(ctx, c)
	if err != nil {
		return "", err
	}
	var ids []string
	for _, cluster := range clusters {
		if cluster.State != types.ClusterStateDeleted && cluster.State != types.ClusterStateDeleteInProgress {
			ids = append(ids, aws.ToString(cluster.ClusterId))
		}
	}
	switch len(ids) {
	case 0:
		return "", Failure("There is no cluster")
	case 1:
		return ids[0], nil
	default:
		return "", severalClusters(ids)
	}
}
