//go:build long

package nodes

import (
	"errors"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
	"keyward/internal/services/network/ec2client"
	"keyward/internal/storage/postgrestest"
)

// TestClustersWithoutHSMs creates a cluster at one node and uses it at another. No machine runs HSMs for it, so it can have no key store.
func TestClustersWithoutHSMs(t *testing.T) {
	t.Parallel()
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	var network ec2client.Subnets
	if err := ec2client.New(nodes[0].Config()).Call(t.Context(), "DescribeSubnets", nil, &network); err != nil {
		t.Fatal(err)
	}
	subnet := network.Items[0]
	made, err := nodes[0].CloudHSM().CreateCluster(t.Context(), &cloudhsmv2.CreateClusterInput{
		HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SubnetIds: []string{subnet.ID},
	})
	if err != nil {
		t.Fatal(err)
	}
	id, other := made.Cluster.ClusterId, nodes[1].CloudHSM()
	nodes[1].Await("the cluster to be created", func() bool {
		page, err := other.DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{})
		return err == nil && len(page.Clusters) == 1 && page.Clusters[0].State == types.ClusterStateUninitialized
	})
	_, err = other.CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: id, AvailabilityZone: &subnet.Zone})
	if why := new(types.CloudHsmInvalidRequestException); !errors.As(err, &why) || !strings.Contains(why.ErrorMessage(), "keyward serve --hsms DIR --hsm-zone") {
		t.Errorf("CreateHsm: %v", err)
	}
	_, err = nodes[1].KMS().CreateCustomKeyStore(t.Context(), &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: aws.String("a"), CloudHsmClusterId: id, KeyStorePassword: aws.String("password1"), TrustAnchorCertificate: aws.String("x"),
	})
	if why, ok := errors.AsType[smithy.APIError](err); !ok || why.ErrorCode() != "CloudHsmClusterNotActiveException" {
		t.Errorf("CreateCustomKeyStore: %v", err)
	}
	if _, err := other.DeleteCluster(t.Context(), &cloudhsmv2.DeleteClusterInput{ClusterId: id}); err != nil {
		t.Error(err)
	}
}
