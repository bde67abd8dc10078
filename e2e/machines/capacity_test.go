//go:build long

package machines

import (
	"database/sql"
	"fmt"
	"maps"
	"net"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/network/ec2client"
	"keyward/internal/storage/postgrestest"
)

// TestFullHost leaves a host the ports for two HSMs.
func TestFullHost(t *testing.T) {
	t.Parallel()
	const address = "127.0.50.1"
	for port := 2204; port <= 2299; port++ {
		l := must.Value(net.Listen("tcp", fmt.Sprint(address, ":", port)))(t)
		t.Cleanup(func() { must.Do(t, l.Close()) })
	}

	url := postgrestest.Database(t, "")
	options := keywardtest.Options{Machines: t.TempDir(), Args: []string{"--hsm-address", address, "--hsm-zone", "a"}}
	host := keywardtest.Nodes(t, url, 1, options)[0]
	db := must.Get(sql.Open("pgx", url))
	t.Cleanup(func() { must.Do(t, db.Close()) })

	for hsms := 1; hsms <= 2; hsms++ {
		must.Do(t, addClusterWithHSM(t, host))
		host.Await("the HSM to start", func() bool { return len(hsmAddresses(t, host)) == hsms })
		host.Await("the host to count the ports of other programs", func() bool {
			const query = `SELECT 1 FROM hsm_host WHERE checked LIKE '%"busyPorts":96%'`
			return db.QueryRow(query).Scan(new(int)) == nil
		})
	}

	if err := addClusterWithHSM(t, host); apitest.ErrorCode(t, err) != "CloudHsmServiceException" {
		t.Errorf("a third HSM: %v", err)
	}

	before := hsmAddresses(t, host)
	host.Kill()
	host.Up()
	host.Shell(t.TempDir(), "keyward admin ready --hsms --wait 1m", "")
	if after := hsmAddresses(t, host); !maps.Equal(after, before) {
		t.Errorf("the HSMs have moved from %v to %v", before, after)
	}
}

// addClusterWithHSM returns the error of CreateHsm.
func addClusterWithHSM(t *testing.T, host *keywardtest.Installation) error {
	var subnets ec2client.Subnets
	must.Do(t, ec2client.New(host.Config()).Call(t.Context(), "DescribeSubnets", nil, &subnets))

	in := &cloudhsmv2.CreateClusterInput{HsmType: new("hsm2m.medium"), Mode: types.ClusterModeFips}
	for _, subnet := range subnets.Items {
		in.SubnetIds = append(in.SubnetIds, subnet.ID)
	}
	id := must.Value(host.CloudHSM().CreateCluster(t.Context(), in))(t).Cluster.ClusterId

	host.Await("the cluster to be created", func() bool {
		one := &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {*id}}}
		page := must.Value(host.CloudHSM().DescribeClusters(t.Context(), one))(t)
		return page.Clusters[0].State == types.ClusterStateUninitialized
	})

	zone := host.Config().Region + "a"
	_, err := host.CloudHSM().CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: id, AvailabilityZone: &zone})
	return err
}

// hsmAddresses returns where the active HSMs listen.
func hsmAddresses(t *testing.T, host *keywardtest.Installation) map[string]string {
	active := make(map[string]bool)
	for _, c := range must.Value(host.CloudHSM().DescribeClusters(t.Context(), nil))(t).Clusters {
		for _, h := range c.Hsms {
			active[*h.HsmId] = h.State == types.HsmStateActive
		}
	}

	var out operator.GetHsmAddressesOutput
	in := &operator.GetHsmAddressesInput{}
	must.Do(t, operatorclient.New(host.Config()).Call(t.Context(), "GetHsmAddresses", in, &out))

	addresses := make(map[string]string)
	for _, h := range out.Hsms {
		if active[*h.HsmId] {
			addresses[*h.HsmId] = *h.Address
		}
	}
	return addresses
}
