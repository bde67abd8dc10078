package diagnosis

import (
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// This file keeps a plan from starting with a step that is known to fail.

// requireUnlockedAdmin precedes the first step that needs an administrator with the advice to
// unlock one, if all are locked. A restored cluster has new HSMs, and therefore no locks.
func (p *planner) requireUnlockedAdmin() {
	if locked := p.admin().Locked; locked == "" || locked == lockedNowhere || p.moved {
		return
	}

	first := slices.IndexFunc(p.planned, func(s Step) bool {
		return slices.ContainsFunc(s.Calls, func(c Call) bool {
			return c.Service == CloudHsmCli || c.Operation == "RestoreKeys"
		})
	})
	if first < 0 {
		return
	}

	p.planned = slices.Insert(p.planned, first, Step{
		Purpose: "The next step requires an admin login, but every admin of " + p.clusterID() + " is locked. A new HSM starts " +
			"with no locked users, so replace the HSMs one at a time. For each one, create an HSM in the same " +
			"zone, wait until it is ACTIVE, and only then delete the old one.",
		Waits:  true,
		Tidies: p.planned[first].Tidies,
	})
}

// deleteLostHSMs precedes the first new HSM of a cluster whose HSMs have all lost their storage.
// While they exist, a new HSM waits to join them instead of restoring a backup. It does not apply
// to nodes, where another host may still have the data.
func (p *planner) deleteLostHSMs() {
	lost := p.hsms(hsmtypes.HsmStateDegraded)
	mayRecover := slices.ContainsFunc(lost, func(h hsmtypes.Hsm) bool {
		return !strings.Contains(aws.ToString(h.StateMessage), cloudhsm.MessageStorageGone)
	})
	if len(lost) == 0 || mayRecover || len(p.Machines.Value) > 0 {
		return
	}

	s := Step{
		Purpose: "Every HSM has lost its storage. If you can recover the hsms subdirectory of the data directory, " +
			"put it back and restart keyward. Otherwise, delete the HSMs so that a new HSM can be restored from " +
			"a backup.",
		Cost:    "Keys and users that are newer than the latest cluster backup are lost.",
		Deletes: true,
	}
	for _, h := range lost {
		s = s.with(p.hsmDeletion(p.target, aws.ToString(h.HsmId)))
	}
	p.add(s.line(p.wait("hsms %s", p.target)))
}

// requireFreeUserName asks for the deletion of an admin named kmsuser. User names are unique
// across roles, so the crypto user cannot be created before.
func (p *planner) requireFreeUserName() {
	taken := slices.ContainsFunc(p.Users.Value, func(u User) bool {
		return strings.EqualFold(u.Name, "kmsuser") && u.Role == "admin"
	})
	if p.user && taken && !p.moved {
		p.add(Step{
			Purpose: "kmsuser exists as an admin, but KMS requires a crypto user. As another admin, delete kmsuser " +
				"in CloudHSM CLI: user delete --username kmsuser --role admin",
			Waits: true,
		})
	}
}

// passwordResetPending reports whether kmsuser's password was changed while the store was
// disconnected, and KMS has not been given a password since it last connected. KMS also changes
// the password, but then logs out when it disconnects.
func (c *chain) passwordResetPending() bool {
	last := c.lastEvent("ConnectCustomKeyStore", "UpdateCustomKeyStore")
	updated := last == nil || last.Name == "UpdateCustomKeyStore"
	return c.is(kmstypes.ConnectionStateTypeDisconnected) && !updated && c.logEndsWith(hsmproto.AuditChangePswd)
}

// operatorLoggedIn reports whether kmsuser appears to be logged in although KMS is not connected.
// Such a session blocks both a password change and a connection.
func (c *chain) operatorLoggedIn() bool {
	return c.settled() && !c.connected() && c.logEndsWith(hsmproto.AuditLogin)
}

// logEndsWith reports whether an operation is the last successful one for kmsuser on any HSM.
func (c *chain) logEndsWith(opcode hsmproto.AuditOpcode) bool {
	last := make(map[string]hsmproto.AuditOpcode)
	for _, entry := range c.Log.Value {
		if entry.Failed == 0 {
			last[entry.HsmId] = entry.Opcode
		}
	}
	return slices.Contains(slices.Collect(maps.Values(last)), opcode)
}
