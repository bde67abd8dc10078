package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/cloudhsm"
)

// namesObstacle reports whether an HSM's StateMessage says what keeps it from starting or joining. Only keyward has such messages.
func namesObstacle(h hsmtypes.Hsm) bool {
	message := aws.ToString(h.StateMessage)
	return strings.HasPrefix(message, cloudhsm.MessageCannotStart) || strings.HasPrefix(message, cloudhsm.MessageCannotJoin)
}

// cutOff reports whether the network keeps all HSMs of a machine from working. Other faults concern single HSMs.
func (m *Machine) cutOff() bool { return m != nil && m.Fault != nil && m.Fault.Code != "failing" }

// obstructed reports whether an HSM returns once a cause outside of it is removed. A new HSM would fail in the same way.
func (c *chain) obstructed(h hsmtypes.Hsm) bool { return namesObstacle(h) || c.machineOf(h).cutOff() }

// obstacles finds the machines of the cluster that are cut off, and else the HSMs that cannot start or join.
func (c *chain) obstacles() (all []found) {
	if c.cluster() == nil {
		return nil
	}
	const returns = " The HSMs then recover automatically."
	for i := range c.Machines.Value {
		m := &c.Machines.Value[i]
		hsms := slices.DeleteFunc(slices.Clone(c.cluster().Hsms), func(h hsmtypes.Hsm) bool { return c.machineOf(h) != m })
		if !m.cutOff() || len(hsms) == 0 && c.Use.Value == nil { // its node may be the one that cannot use the keys
			continue
		}
		effect, relief := c.whileBlocked(m)
		f := found{sentence: m.Fault.Message + effect, needs: needs{machines: []Step{{Purpose: m.Fault.Remedy + returns + relief, Waits: true}}}}
		f.evidence = append(f.evidence, c.Machines.evidence(fmt.Sprintf("%s is in state %s", m.Name, m.Fault.Code)))
		for _, h := range hsms {
			f.evidence = append(f.evidence, c.Cluster.evidence(fmt.Sprintf("its HSM %s is %s", aws.ToString(h.HsmId), h.State)))
		}
		all = append(all, f)
	}
	anyCutOff := len(all) > 0
	for _, h := range c.cluster().Hsms {
		m, id := c.machineOf(h), aws.ToString(h.HsmId)
		if !namesObstacle(h) || m.cutOff() || m != nil && (!m.Ready && h.State == hsmtypes.HsmStateDegraded || m.Fault == nil && anyCutOff) {
			continue // another finding has the cause
		}
		where := "the host that runs " + id
		if m != nil {
			where = m.Name
		}
		remedy := "Fix this problem on " + where + ". keyward keeps retrying, so the HSM recovers automatically " +
			"after the fix."
		if len(c.activeHsms()) == 0 {
			remedy += " If the HSM's own files are corrupted, see docs/troubleshooting/disaster-recovery.md."
		}
		all = append(all, found{
			sentence: strings.Replace(*h.StateMessage, "The HSM", fmt.Sprintf("The HSM %s in %s", id, aws.ToString(h.AvailabilityZone)), 1),
			evidence: []Evidence{c.Cluster.evidence(fmt.Sprintf("%s is %s", id, h.State))},
			needs:    needs{machines: []Step{{Purpose: remedy, Waits: true}}},
		})
	}
	return all
}

// whileBlocked returns sentences about a blocked machine with an active HSM: what may fail, and what helps until the ports are open. The other
// HSMs cannot forward logins and changes to a blocked leader, and it is fenced only if several machines report that.
func (c *chain) whileBlocked(m *Machine) (effect, relief string) {
	active := c.activeHsms()
	if m.Fault.Code != "blocked" || !slices.ContainsFunc(active, func(h hsmtypes.Hsm) bool { return c.machineOf(h) == m }) {
		return "", ""
	}
	if slices.ContainsFunc(active, func(h hsmtypes.Hsm) bool { o := c.machineOf(h); return o != nil && o.Ready && o.Fault == nil }) {
		relief = " If logins are failing and the fix will take a while, stop the node on " + m.Name +
			" in the meantime. The other HSMs continue without it."
	}
	return " If this host's HSM is the cluster leader, CreateKey and new logins may fail while that HSM is ACTIVE.", relief
}

// lacksHsms reports whether KMS cannot use keys for lack of an HSM that it reaches.
func (c *chain) lacksHsms() bool {
	return len(c.activeHsms()) == 0 || c.Use.Value != nil && slices.ContainsFunc(c.Machines.Value, func(m Machine) bool { return m.cutOff() }) ||
		c.failed(kmstypes.ConnectionErrorCodeTypeNetworkErrors) || c.failed(kmstypes.ConnectionErrorCodeTypeInternalError)
}

// machinesFail finds the obstacles of a key store that does not work.
func machinesFail(c *chain) []found {
	if !c.lacksHsms() {
		return nil
	}
	all := c.obstacles()
	for i := range all {
		all[i].needs.reconnect = !c.connected()
	}
	return all
}

// machineFault finds the obstacles of a key store whose other HSMs still work.
func machineFault(c *chain) []found {
	if c.lacksHsms() {
		return nil
	}
	return c.obstacles()
}
