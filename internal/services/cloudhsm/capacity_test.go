package cloudhsm_test

import (
	"fmt"
	"testing"

	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
)

// prepareHsm creates a cluster, and returns a function that adds its first HSM.
func (p *plane) prepareHsm(where arn.Scope) (create func()) {
	subnets := must.Get(p.network.DefaultSubnets(p.Context(), where))
	out := must.Get(p.callIn(where, "CreateCluster", clusterOver(subnets...)))
	id := out.(*api.CreateClusterOutput).Cluster.ClusterId
	p.awaitIn(where, *id, func(c types.Cluster) bool { return c.State == types.ClusterStateUninitialized })

	return func() {
		_, err := p.callIn(where, "CreateHsm", &api.CreateHsmInput{ClusterId: id, AvailabilityZone: new(where.Region + "a")})
		p.must(err)
	}
}

func TestAnotherAccountTakesTheLastRoom(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	p.fleet.capacity.Store(1)
	in := &api.CreateHsmInput{ClusterId: new(p.cluster()), AvailabilityZone: new("us-east-1a")}

	p.race.Before(t, "CreateHsm", p.prepareHsm(arn.Scope{Account: "444455556666", Region: "eu-west-1"}))
	p.refused("CloudHsmServiceException", "has room", "CreateHsm", in)

	if interfaces := must.Get(p.network.ManagedInterfaces(t.Context(), "cloudhsm")); len(interfaces) != 1 {
		t.Errorf("one HSM has the network interfaces %v", interfaces)
	}
}

func TestAnotherRegionTakesTheLastQuota(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	for n := range 4 {
		p.prepareHsm(arn.Scope{Account: scope.Account, Region: fmt.Sprint("ap-southeast-", n+1)})()
	}
	in := &api.CreateHsmInput{ClusterId: new(p.cluster()), AvailabilityZone: new("us-east-1a")}

	p.race.Before(t, "CreateHsm", p.prepareHsm(arn.Scope{Account: scope.Account, Region: "eu-west-1"}))
	p.refused("CloudHsmServiceException", "limit of 5 Regions", "CreateHsm", in)
}
