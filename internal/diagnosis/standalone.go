package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/terminal"
)

// examineClusters adds what matters to PKCS #11 applications: the crypto users of every cluster,
// and the HSMs and backups of the clusters that serve no key store.
func (r *Report) examineClusters(f *Facts) {
	for i := range f.Stores {
		c := &chain{Store: &f.Stores[i], Facts: f}
		r.examineApplications(c)
	}

	for i := range f.Standalone {
		c := &chain{Store: &f.Standalone[i], Facts: f}
		if risks := c.checkHsms(); len(risks) > 0 {
			r.Clusters = append(r.Clusters, risks...)
		} else {
			r.ClusterSummaries = append(r.ClusterSummaries, c.summarizeHsms())
		}

		r.examineApplications(c)
		r.ClusterSummaries = append(r.ClusterSummaries, c.summarizeBackups())

		if m := c.Users.Missing; m != nil {
			r.ClusterSummaries = append(r.ClusterSummaries, unchecked(CheckUsers, c.clusterID()+": "+m.Why))
		}
	}
}

func (r *Report) examineApplications(c *chain) {
	r.Clusters = append(r.Clusters, c.checkApplicationUsers()...)
	r.ClusterSummaries = slices.Concat(r.ClusterSummaries, c.summarizeApplicationUsers(), c.noteKeyDeletion())
}

// CodeOneHsm is the Check.Code of an application's cluster that has only one active HSM.
const CodeOneHsm = "one-hsm"

const applicationKeysFail = "Applications that use PKCS #11 or CloudHSM CLI cannot use their keys, " +
	"unless they have disabled the key availability check."

func (c *chain) checkHsms() []Check {
	if stalled := c.checkStalled(); len(stalled) > 0 {
		return stalled
	}
	if degraded := c.checkDegraded(); len(degraded) > 0 {
		return degraded
	}
	return append(c.checkUnresponsive(), c.checkSecondHsm()...)
}

// checkSecondHsm ignores clusters without application users, such as one that a key store has left.
func (c *chain) checkSecondHsm() []Check {
	if len(c.activeHsms()) != 1 || len(c.applicationUsers()) == 0 {
		return nil
	}

	repair := Step{
		Purpose: "Add a second HSM to " + c.clusterID() + ".",
		Command: terminal.Command("aws", "cloudhsmv2", "create-hsm",
			"--cluster-id", c.clusterID(), "--availability-zone", c.zoneForSecondHsm()),
	}
	if len(c.hsms(hsmtypes.HsmStateCreateInProgress)) > 0 {
		repair = Step{Purpose: "Wait until the new HSM in " + c.clusterID() + " is ACTIVE."}
	}

	text := c.clusterID() + " has only one active HSM. " + applicationKeysFail
	check := atRisk(LinkHsms, text+c.lastAuthor("DeleteHsm", "deleted an HSM"), repair)
	check.Code = CodeOneHsm
	check.Manual = CheckManuals[CheckUsers]
	return []Check{check}
}

func (c *chain) zoneForSecondHsm() string {
	used := zones(c.activeHsms())[0]
	for _, zone := range slices.Sorted(maps.Keys(c.cluster().SubnetMapping)) {
		if zone != used {
			return zone
		}
	}
	return used
}

func (c *chain) checkDegraded() (all []Check) {
	repair := Step{Purpose: "Fix the problem described in the state message. " +
		"If a degraded HSM does not recover, create another HSM in " + c.clusterID() + ", and wait until it is ACTIVE before you delete the old one."}

	for _, hsm := range c.hsms(hsmtypes.HsmStateDegraded) {
		text := fmt.Sprintf("%s has %s. %s",
			c.clusterID(), count(len(c.activeHsms()), "active HSM"), c.degradation(hsm).Text)
		all = append(all, atRisk(LinkHsms, text, repair))
	}

	if cluster := c.cluster(); len(all) == 0 && cluster != nil && cluster.State == hsmtypes.ClusterStateDegraded {
		text := c.clusterID() + " is DEGRADED. " + aws.ToString(cluster.StateMessage)
		all = append(all, atRisk(LinkHsms, text, repair))
	}
	return all
}

// summarizeHsms reports an empty cluster only as a note, because operators delete the HSMs of
// clusters that they do not currently need.
func (c *chain) summarizeHsms() Check {
	id := c.clusterID()
	active := len(c.activeHsms())

	switch {
	case c.cluster() == nil:
		return remark(LinkHsms, id+" was deleted."+c.lastAuthor("DeleteCluster", "deleted it"))
	case c.cluster().State != hsmtypes.ClusterStateActive:
		return remark(LinkHsms, fmt.Sprintf("%s is %s, so its users were not checked", id, c.cluster().State))
	case active == 0:
		return remark(LinkHsms, id+" has no active HSM, so applications cannot use it. The cluster's users were not "+
			"checked."+
			c.lastAuthor("DeleteHsm", "deleted the last HSM")+" Creating an HSM restores the cluster from its backup.")
	case active == 1:
		return remark(LinkHsms, id+" has only one active HSM; by default, PKCS #11 applications require two")
	case c.hsmsUnverified():
		return unchecked(LinkHsms, id+": "+hsmsText(c)+", but they could not be queried")
	default:
		return well(LinkHsms, id+": "+hsmsText(c))
	}
}

// lastAuthor returns a space and a sentence about the cluster's last such event, or "".
func (c *chain) lastAuthor(event, what string) string {
	changes := c.changesOf(c.clusterID(), event)
	if len(changes) == 0 {
		return ""
	}
	return " " + changes[0].did(what) + "."
}

func (c *chain) summarizeBackups() Check {
	id := c.clusterID()
	ready := c.ownBackups(hsmtypes.BackupStateReady)
	pending := c.ownBackups(hsmtypes.BackupStatePendingDeletion)

	switch {
	case c.Backups.Missing != nil:
		return unchecked(LinkBackups, id+": "+c.Backups.Missing.Why)
	case len(ready) == 0 && len(pending) > 0:
		restore := AWSCall("cloudhsmv2", "RestoreBackup", "BackupId", aws.ToString(pending[0].BackupId))
		return remark(LinkBackups, fmt.Sprintf("all backups of %s are pending deletion. "+
			"To keep the newest, run this before %s: %s", id, date(aws.ToTime(pending[0].DeleteTimestamp)), restore.command))
	case len(ready) == 0:
		return remark(LinkBackups, id+" has no backup of its own")
	case len(c.activeHsms()) > 0 && c.age(ready[0]) >= maxBackupAge:
		return remark(LinkBackups, fmt.Sprintf("the newest backup of %s is %s old", id, span(c.age(ready[0]))))
	default:
		return well(LinkBackups, id+": "+c.describeBackups(ready))
	}
}
