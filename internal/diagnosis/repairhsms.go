package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/services/cloudhsm"
)

// createHsm creates the n-th HSM of the repair. It only waits if one is being created already.
func (p *planner) createHsm(n int) {
	zones := p.zonesForHsms()
	if len(zones) == 0 {
		return // the subnets are missing, too; that finding has the repair
	}
	active := len(p.activeHsms()) + n + 1
	if len(p.hsms(hsmtypes.HsmStateCreateInProgress)) > n {
		p.awaitHsm(active)
		return
	}
	p.addHsm("", zones[n%len(zones)], active)
}

// addHsm adds a step that creates an HSM and waits until the cluster has a number of active ones.
func (p *planner) addHsm(condition, zone string, active int) {
	s := Step{Purpose: condition + "Create an HSM in " + zone + " and wait until it is active.", Cost: costOfHsm}
	p.add(s.with(AWSCall("cloudhsmv2", "CreateHsm", "ClusterId", p.target, "AvailabilityZone", zone)).line(p.awaitHsms(p.target, active)))
}

// awaitHsm adds a step that waits for an HSM that is being created.
func (p *planner) awaitHsm(active int) {
	p.add(Step{Purpose: "Wait until the new HSM is active.", Command: p.awaitHsms(p.target, active), Waits: true})
}

const costOfHsm = "On AWS, an HSM takes several minutes to create and is billed hourly."

// zonesForHsms returns the zones in which the cluster has a subnet. Those without an HSM are first, those without a machine last.
func (p *planner) zonesForHsms() []string {
	var free, used, empty []string
	for _, zone := range slices.Sorted(maps.Keys(p.subnetMapping())) {
		switch {
		case p.lacksSubnet(p.subnetMapping()[zone]):
		case !p.offersHsms(zone):
			empty = append(empty, zone)
		case slices.Contains(zones(p.activeHsms()), zone):
			used = append(used, zone)
		default:
			free = append(free, zone)
		}
	}
	return slices.Concat(free, used, empty)
}

// addHsms makes the cluster withstand the loss of an HSM.
func (p *planner) addHsms() {
	p.replaceHsms()
	if p.secondHsm && p.hsm {
		p.createHsm(1)
	} else if p.secondHsm {
		p.createHsm(0)
	}
}

func (p *planner) replaceHsms() {
	for n, h := range p.replace {
		id := aws.ToString(h.HsmId)
		purpose, condition := fmt.Sprintf("Wait a few minutes: %s usually recovers automatically. "+
			"If it remains DEGRADED, delete it.", id), "If you deleted the degraded HSM: "
		if strings.Contains(aws.ToString(h.StateMessage), cloudhsm.MessageStorageGone) {
			purpose, condition = fmt.Sprintf("Delete %s, which cannot recover because its storage is lost. "+
				"The active HSMs have all its keys.", id), ""
		}
		p.add(Step{Purpose: purpose, Deletes: true}.with(p.hsmDeletion(p.target, id)))
		p.addHsm(condition, aws.ToString(h.AvailabilityZone), len(p.activeHsms())+n+1)
	}
}

// hsmDeletion returns a call whose command also succeeds if the HSM is already gone.
func (c *chain) hsmDeletion(cluster any, id string) Call {
	return AWSCall("cloudhsmv2", "DeleteHsm", "ClusterId", cluster, "HsmId", id).
		orElse(c.wait("hsm %s --state DELETED --timeout 10s", id))
}

// equip gives a new cluster the HSMs that it lacks in two zones. A key store can only move to a cluster that has them.
func (p *planner) equip(c *hsmtypes.Cluster) {
	active, coming := hsmsOf(c, hsmtypes.HsmStateActive), hsmsOf(c, hsmtypes.HsmStateCreateInProgress)
	n := len(active) + len(coming)
	if len(coming) > 0 {
		p.awaitHsm(n)
	}
	used := zones(slices.Concat(active, coming))
	for _, zone := range slices.Sorted(maps.Keys(c.SubnetMapping)) {
		if len(used) < 2 && !slices.Contains(used, zone) {
			used = append(used, zone)
			n++
			p.addHsm("", zone, n)
		}
	}
}
