package cloudhsm

import (
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
)

func TestMayUseRegion(t *testing.T) {
	here := arn.Scope{Account: "team", Region: "here"}
	elsewhere := func(account string, regions int) (all []*Cluster) {
		for n := range regions {
			all = append(all, &Cluster{Scope: arn.Scope{Account: account, Region: fmt.Sprint(n)}, Hsms: []Hsm{{}}})
		}
		return all
	}
	fresh := Cluster{State: types.ClusterStateUninitialized}
	restored := Cluster{State: types.ClusterStateActive, SourceBackupID: "backup"}

	for name, c := range map[string]struct {
		cluster Cluster
		others  []*Cluster
		want    bool
	}{
		"below the quota":      {fresh, elsewhere("team", 2), true},
		"at the quota":         {fresh, elsewhere("team", 3), false},
		"another account":      {fresh, elsewhere("other", 9), true},
		"a replacement":        {Cluster{Hsms: []Hsm{{}}}, elsewhere("team", 9), true},
		"beside a cluster":     {restored, append(elsewhere("team", 9), &Cluster{Scope: here, Hsms: []Hsm{{}}}), true},
		"after the last HSM":   {Cluster{State: types.ClusterStateActive, Epoch: 3}, elsewhere("team", 9), true},
		"a restore":            {restored, elsewhere("team", 4), true},
		"restores without end": {restored, elsewhere("team", 5), false},
		"beside a deleted cluster": {
			fresh, append(elsewhere("team", 3), &Cluster{Scope: here, State: types.ClusterStateDeleted, Epoch: 3}), false,
		},
	} {
		c.cluster.Scope = here
		if got := mayUseRegion(&c.cluster, append(c.others, &c.cluster), 3); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
