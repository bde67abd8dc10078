package diagnosis

import (
	"fmt"
	"slices"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// Condition is what a repair must know before it touches a key store. The lists contain sentences.
type Condition struct {
	// InService is set if the key store serves requests, or may do so again without reconnecting.
	InService bool
	// LoginFaults keep KMS from logging in until kmsuser's password is reset.
	LoginFaults []string
	// Obstacles would make a new connection fail, even with a valid password.
	Obstacles []string
	// Doubts might do so.
	Doubts []string
	// FailedChecks may conceal an obstacle.
	FailedChecks []string
}

// Condition judges the facts that gather.Connection has read.
func (s Store) Condition() Condition {
	c := &chain{Store: &s, Facts: new(Facts)}
	if c.external() {
		return Condition{InService: c.connected()}
	}

	condition := Condition{LoginFaults: c.sentences(lockedWhileConnected.look, invalidCredentials.look)}

	// The other error codes prove nothing about the present, and another attempt costs no failed login.
	s.LastError.Value = ""
	if !c.connected() {
		s.Entry.ConnectionState = kmstypes.ConnectionStateTypeDisconnected
	}
	if !c.connected() || c.Use.Value != nil {
		faults := c.sentences(userNotFound.look, userMfa.look, userLockedOut.look)
		condition.LoginFaults = append(condition.LoginFaults, faults...)
	}

	works := c.Use.Known() && c.Use.Value == nil
	condition.InService = works || c.inService() && len(condition.LoginFaults) == 0
	condition.Obstacles = c.sentences(clusterDeleted, subnetNotFound, insufficientAddresses, withoutHsm,
		networkCut, networkACL, missingRule, (*chain).stalledHsms)
	condition.Doubts = c.sentences(otherClient, (*chain).obstacles)
	condition.FailedChecks = c.failedChecks()
	return condition
}

func (c *chain) failedChecks() (all []string) {
	for _, missing := range []*Missing{c.Cluster.Missing, c.Network.Missing, c.Log.Missing} {
		if missing != nil {
			all = append(all, fmt.Sprintf("A check failed (%s).", missing.Why))
		}
	}
	return all
}

func (c *chain) sentences(looks ...func(*chain) []found) (all []string) {
	for _, look := range looks {
		for _, f := range look(c) {
			all = union(all, []string{f.sentence})
		}
	}
	return all
}

// inService reports whether the store is connected to a cluster that may still exist.
func (c *chain) inService() bool {
	clusterDeleted := c.Cluster.Known() && c.cluster() == nil
	return c.connected() && !clusterDeleted
}

// HasLockout reports whether kmsuser is known to be locked on any HSM.
func (s Store) HasLockout() bool {
	user := (&chain{Store: &s}).kmsuser()
	return user != nil && user.Locked != lockedNowhere
}

// MayWorkElsewhere reports whether other nodes may be serving requests, even if the examined one is
// not. A lockout on some HSMs stops only the nodes that have restarted since.
func (s Store) MayWorkElsewhere() bool {
	c := &chain{Store: &s}
	return c.connected() && s.HasLockout() && c.kmsuser().Locked != lockedOnAll
}

// LockedHSMs returns the HSMs on which kmsuser is locked.
func (s Store) LockedHSMs() (locked []hsmtypes.Hsm, known bool) {
	user := (&chain{Store: &s}).kmsuser()
	if user == nil || s.HasLockout() && len(user.LockedOn) == 0 {
		return nil, false
	}

	for _, hsm := range s.Cluster.Value.Hsms {
		if slices.Contains(user.LockedOn, *hsm.HsmId) {
			locked = append(locked, hsm)
		}
	}
	return locked, true
}

// LacksSubnet reports whether a subnet is known not to exist in the account.
func (s Store) LacksSubnet(id string) bool { return (&chain{Store: &s}).lacksSubnet(id) }

// Approvals returns how many admins must approve a change of kmsuser, or 0.
func (s Store) Approvals() int { return (&chain{Store: &s}).approvals(userService) }

// SubnetsForRestore returns the IDs of up to two subnets for a cluster that replaces the store's.
func (s Store) SubnetsForRestore() (ids []string) {
	p := planner{chain: &chain{Store: &s}}
	for _, subnet := range p.chooseSubnets() {
		ids = append(ids, subnet.ID)
	}
	return ids[:min(len(ids), 2)]
}
