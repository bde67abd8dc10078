//go:build long

package recorded

import (
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
)

func compareCloudHSM(c *comparison) {
	vpc := c.create("CreateVpc", "CidrBlock=10.9.0.0/16", "vpc", "vpcId")
	subnet := c.create("CreateSubnet", "CidrBlock=10.9.0.0/24&AvailabilityZone=us-east-1a&VpcId="+vpc, "subnet", "subnetId")
	over := func(hsm string, subnets ...string) *cloudhsmv2.CreateClusterInput {
		return &cloudhsmv2.CreateClusterInput{HsmType: &hsm, Mode: types.ClusterModeFips, SubnetIds: subnets}
	}
	none := "subnet-" + strings.Repeat("f", 17)
	c.same("an unknown subnet", over("hsm2m.medium", none), "400 CloudHsmResourceNotFoundException: The subnet ID '"+none+"' does not exist")
	c.same("an HSM type that is not offered", over("hsm9.large", none), "400 CloudHsmInvalidRequestException: Provided HsmType is not supported.")
	c.same("the same subnet twice", over("hsm2m.medium", subnet, subnet), `{"Cluster": {
		"BackupPolicy": "DEFAULT", "BackupRetentionPolicy": {"Type": "DAYS", "Value": "90"}, "Certificates": {}, "ClusterId": "cluster-…", "CreateTimestamp": "…",
		"HsmType": "hsm2m.medium", "Hsms": [], "Mode": "FIPS", "NetworkType": "IPV4", "SecurityGroup": "sg-…", "State": "CREATE_IN_PROGRESS",
		"SubnetMapping": {"us-east-1a": "`+subnet+`"}, "VpcId": "`+vpc+`"}}`)
	c.same("an unknown cluster", &cloudhsmv2.ListTagsInput{ResourceId: aws.String("cluster-abcdefghijk")},
		"400 CloudHsmResourceNotFoundException: The resource 'cluster-abcdefghijk' was not found.")
	cluster := c.must(over("hsm2m.medium", subnet)).(*cloudhsmv2.CreateClusterOutput).Cluster.ClusterId
	*c.made = append(*c.made, *cluster)
	compareSecondHSM(c, cluster)
}

func compareSecondHSM(c *comparison, cluster *string) {
	c.installation.Await("a cluster for an HSM", func() bool {
		answer := c.must(&cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {*cluster}}})
		return answer.(*cloudhsmv2.DescribeClustersOutput).Clusters[0].State == types.ClusterStateUninitialized
	})
	c.same("an uninitialised cluster", &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: aws.String("early"), CloudHsmClusterId: cluster, KeyStorePassword: aws.String("Password1"), TrustAnchorCertificate: aws.String(noCertificate),
	}, "400 CloudHsmClusterNotActiveException: Cluster is not active.")
	input := &cloudhsmv2.CreateHsmInput{ClusterId: cluster, AvailabilityZone: aws.String("us-east-1a")}
	c.must(input)
	c.same("a second HSM before the cluster is initialised", input, "400 CloudHsmInvalidRequestException: Cluster '"+*cluster+"' already contains an HSM but has not yet been fully activated")
}
