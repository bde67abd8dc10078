package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// Names of the checks of Report.Clusters.
const (
	CheckAdmins = "admins" // exists only while fewer than two admins of the HSMs can log in
	CheckQuorum = "quorum" // exists only while a quorum has no spare approver, or its approvers are unknown
)

// lastOnes returns a check for each admin or approver whom a cluster cannot lose.
func (f Facts) lastOnes() (all []Check) {
	clusters := slices.Clone(f.Others)
	for _, s := range f.Stores {
		clusters = append(clusters, OtherCluster{ClusterID: aws.ToString(s.Entry.CloudHsmClusterId), Users: s.Users.Value, Rules: s.Rules.Value})
	}
	for _, c := range clusters {
		all = slices.Concat(all, c.checkAdmins(), c.checkAdminQuorum(), c.checkKeyQuorums())
	}
	return all
}

// admins returns the names of the admins that match.
func (c OtherCluster) admins(match func(User) bool) (names []string) {
	for _, u := range c.Users {
		if u.Role == "admin" && match(u) {
			names = append(names, u.Name)
		}
	}
	return names
}

// checkAdmins counts an admin as locked if one HSM has the lock, because CloudHSM CLI logs in to all HSMs.
func (c OtherCluster) checkAdmins() []Check {
	free := c.admins(func(u User) bool { return u.Locked == lockedNowhere })
	locked := strings.Join(c.admins(func(u User) bool { return u.Locked != lockedNowhere }), ", ")
	switch {
	case len(free) == 0 && locked != "":
		return []Check{atRisk(CheckAdmins,
			fmt.Sprintf("Every admin of %s (%s) is locked out after too many incorrect passwords, "+
				"so HSM users such as kmsuser cannot be managed.", c.ClusterID, locked),
			Step{Purpose: "Stop the client that is sending incorrect passwords. " +
				"Its login attempts appear in the HSM audit logs."},
			Step{Purpose: "A lockout applies only to the HSM that received the incorrect passwords, so a new HSM " +
				"starts with no locked users. Replace the HSMs in " + c.ClusterID +
				" one at a time until \"user list\" in CloudHSM CLI shows no lockout. For each one, create an HSM in " +
				"the same zone, wait until it is ACTIVE, and only then delete the old one."})}
	case len(free) == 1:
		return []Check{remark(CheckAdmins, free[0]+" is the only admin who can log in to "+c.ClusterID+"; create or unlock a second "+
			"admin with CloudHSM CLI")}
	}
	return nil
}

// checkAdminQuorum counts locked admins too, because approvers need no login.
func (c OtherCluster) checkAdminQuorum() []Check {
	approvers := c.admins(func(u User) bool { return u.Approves })
	highest := max(c.Rules.Quorums[userService], c.Rules.Quorums[clusterService], c.Rules.Quorums["quorum"])
	if highest < 2 || len(approvers) > highest {
		return nil
	}
	return []Check{noSpare("The admin quorum of "+c.ClusterID, highest, approvers,
		"Have another admin of "+c.ClusterID+" register a public key (see docs/hsms/quorum-mfa-mtls.md). If there is "+
			"no other admin, create one first. Creating an admin requires quorum approval.")}
}

// checkKeyQuorums names only the first key without a spare approver, because there may be thousands.
func (c OtherCluster) checkKeyQuorums() []Check {
	if err := c.Rules.KeysError; err != nil {
		return []Check{unchecked(CheckQuorum, fmt.Sprintf("the approvers of the keys in %s could not be read: %v", c.ClusterID, err))}
	}
	keys := slices.DeleteFunc(slices.Clone(c.Rules.Keys), func(k KeyQuorum) bool { return len(k.Approvers) > k.Value })
	if len(keys) == 0 {
		return nil
	}
	k := keys[0]
	check := noSpare("The quorum for key "+k.Key+" in "+c.ClusterID, k.Value, k.Approvers, fmt.Sprintf(
		"Have another crypto user of %s register a public key (see docs/hsms/quorum-mfa-mtls.md). Then, as %s, run "+
			"\"key share\" for that user and key-reference=%s. The command requires key-management quorum "+
			"approval. If an approver's public key has changed, share the key with that user again so that they "+
			"can approve.", c.ClusterID, k.Owner, k.Key))
	if len(keys) > 1 {
		check.Text += fmt.Sprintf(" This affects %d keys. To list them, "+
			"run keyward cloudhsm-cli quorum token-sign list-approvers.", len(keys))
	}
	return []Check{check}
}

func noSpare(quorum string, value int, approvers []string, advice string) Check {
	return atRisk(CheckQuorum, fmt.Sprintf("%s has no spare approver: "+
		"it requires %d approvals, and only %s can approve. "+
		"If one of them loses their private key, the quorum can never be met again.",
		quorum, value, strings.Join(approvers, ", ")), Step{Purpose: advice})
}
