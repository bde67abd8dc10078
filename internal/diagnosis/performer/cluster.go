package performer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// recoveryTime is how long a wait lets a DEGRADED resource recover, for example after a restart.
const recoveryTime = time.Minute

var errNotFound = errors.New("not found in this account and Region")

// AwaitCluster waits for a cluster state, and returns it.
func (p Performer) AwaitCluster(ctx context.Context, id string, wanted types.ClusterState) (string, error) {
	return p.await(ctx, fmt.Sprintf("%s to be %s", id, wanted), func(ctx context.Context) (observation, error) {
		clusters, err := p.clusters(ctx, id)
		if err != nil || len(clusters) == 0 {
			return observeState(deleted, string(wanted), nil), err
		}
		return observeState(string(clusters[0].State), string(wanted), clusters[0].StateMessage), nil
	})
}

// AwaitHSM waits for an HSM state, and returns it.
func (p Performer) AwaitHSM(ctx context.Context, id string, wanted types.HsmState) (string, error) {
	return p.await(ctx, fmt.Sprintf("%s to be %s", id, wanted), func(ctx context.Context) (observation, error) {
		clusters, err := p.clusters(ctx, "")
		for _, cluster := range clusters {
			for _, hsm := range cluster.Hsms {
				if aws.ToString(hsm.HsmId) == id {
					return observeState(string(hsm.State), string(wanted), hsm.StateMessage), nil
				}
			}
		}
		return observeState(deleted, string(wanted), nil), err
	})
}

// deleted is also the state of a resource that DescribeClusters no longer lists.
const deleted = "DELETED"

// lifecycle orders the states to which a cluster or HSM cannot return from a later one.
var lifecycle = []string{"UNINITIALIZED", "INITIALIZED", "ACTIVE", "DELETE_IN_PROGRESS"}

// observeState judges the state of a cluster or HSM. Both use the same state names.
func observeState(state, wanted string, message *string) observation {
	failure := errors.New(strings.TrimSuffix("it is "+state+": "+aws.ToString(message), ": "))

	switch {
	case state == wanted, wanted == deleted:
		return observation{state: state, reached: state == wanted}
	case state == deleted:
		return stalled(state, errNotFound)
	case state == "DEGRADED":
		return observation{state: state, failure: failure, gracePeriod: recoveryTime}
	case slices.Index(lifecycle, state) > slices.Index(lifecycle, wanted):
		return stalled(state, failure)
	default:
		return observation{state: state}
	}
}

// AwaitHSMs waits until no change of a cluster or its HSMs is in progress, and at least minActive
// HSMs are active. An empty ID selects all clusters. It returns a summary such as "2 ACTIVE".
func (p Performer) AwaitHSMs(ctx context.Context, cluster string, minActive int) (string, error) {
	goal := "the HSMs of " + cmp.Or(cluster, "all clusters")
	return p.await(ctx, goal, func(ctx context.Context) (observation, error) {
		clusters, err := p.clusters(ctx, cluster)
		if cluster != "" && len(clusters) == 0 {
			return stalled(deleted, errNotFound), err
		}
		return observeHSMs(clusters, minActive), err
	})
}

func observeHSMs(clusters []types.Cluster, minActive int) observation {
	counts := make(map[types.HsmState]int)
	changing := false
	for _, cluster := range clusters {
		changing = changing || inProgress(cluster.State)
		for _, hsm := range cluster.Hsms {
			changing = changing || inProgress(hsm.State)
			counts[hsm.State]++
		}
	}

	var parts []string
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[state], state))
	}
	summary := cmp.Or(strings.Join(parts, ", "), "no HSMs")

	missing := minActive - counts[types.HsmStateActive]
	if changing || missing <= 0 {
		return observation{state: summary, reached: !changing}
	}

	seen := stalled(summary, fmt.Errorf("expected %d ACTIVE, found %s, and none is being created", minActive, summary))
	if missing <= counts[types.HsmStateDegraded] {
		seen.gracePeriod = recoveryTime
	}
	return seen
}

func inProgress[State ~string](state State) bool {
	return strings.HasSuffix(string(state), "_IN_PROGRESS")
}

// clusters describes one cluster, or all of them if id is empty.
func (p Performer) clusters(ctx context.Context, id string) ([]types.Cluster, error) {
	in := &cloudhsmv2.DescribeClustersInput{}
	if id != "" {
		in.Filters = map[string][]string{"clusterIds": {id}}
	}

	var all []types.Cluster
	for pages := cloudhsmv2.NewDescribeClustersPaginator(cloudhsmv2.NewFromConfig(p.AWS), in); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Clusters...)
	}
	return all, nil
}
