package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

const otherRegions = "Look for backup copies in other Regions: aws cloudhsmv2 describe-backups --region REGION"

// restoreCluster gives the store another cluster, which is made from a backup. If such a cluster exists already, the repair uses it. It
// reports whether that is possible.
func (p *planner) restoreCluster() bool {
	if p.restore.lost {
		p.nameOldCluster()
	}
	backup := p.chooseBackup()
	if backup == nil && p.restore.lost {
		p.add(Step{Purpose: "Based on dates, the audit log and earlier repairs, " +
			"no backup contains the key material for all of these keys. " +
			"To confirm, restore a backup to a new cluster and search for the key ARNs with \"key list\" in CloudHSM CLI. " + otherRegions})
		return false
	}
	if backup == nil {
		p.add(Step{Purpose: "No backup was found to restore the cluster from. " + otherRegions})
		return false
	}
	cluster, source := p.restored(backup)
	if cluster == nil {
		if cluster = p.createCluster(backup); cluster == nil {
			p.add(Step{Purpose: "Create subnets in two Availability Zones of one VPC, then run the doctor again."})
			return false
		}
		source = backup
	}
	p.moved = true
	p.partial = p.acceptsMissingKeys(source)
	p.equip(cluster)
	p.user = p.user && p.restore.current
	p.password = p.password || p.user || !p.hasPassword(source) || p.inService() // KMS's password cannot be tested in advance
	return true
}

// restored returns the newest cluster that was made from a backup for this repair, and the backup. The cluster must have all keys that a
// cluster from the given backup would have.
func (p *planner) restored(best *hsmtypes.Backup) (*hsmtypes.Cluster, *hsmtypes.Backup) {
	for _, c := range p.Relatives {
		source := p.source(&c)
		if source == nil || !p.hasSubnets(&c) {
			continue
		}
		if p.restore.lost {
			// Clusters of earlier repairs may lack the keys, like the one that the store uses.
			last := p.lastEvent("ConnectCustomKeyStore")
			if !p.suits(source) || last != nil && aws.ToTime(c.CreateTimestamp).Before(last.Time) {
				continue
			}
		} else if lacking := p.newerKeys(source); lacking > 0 && (p.needsFresh(best) || lacking > p.newerKeys(best)) {
			continue
		}
		made := aws.ToTime(c.CreateTimestamp)
		p.target = aws.ToString(c.ClusterId)
		p.reached = append(p.reached, newEvidence("cloudhsm:DescribeClusters", made,
			fmt.Sprintf("%s was restored from the backup taken on %s.", p.target, date(aws.ToTime(source.CreateTimestamp)))))
		if c.State == hsmtypes.ClusterStateCreateInProgress {
			p.add(Step{Purpose: "Wait until the cluster is active.", Waits: true}.line(p.awaitCluster(p.target)))
		}
		return &c, source
	}
	return nil, nil
}

// hasSubnets reports whether all subnets of a cluster exist, as far as that is known.
func (c *chain) hasSubnets(cluster *hsmtypes.Cluster) bool {
	for _, id := range cluster.SubnetMapping {
		if c.lacksSubnet(id) {
			return false
		}
	}
	return true
}

// createCluster creates a cluster from a backup. It returns the cluster as it will be, or nil if there are no subnets for it.
func (p *planner) createCluster(backup *hsmtypes.Backup) *hsmtypes.Cluster {
	subnets := p.chooseSubnets()
	if len(subnets) < 2 {
		return nil
	}
	var source any = aws.ToString(backup.BackupId)
	of := "the backup taken on " + date(aws.ToTime(backup.CreateTimestamp))
	if backup.BackupState == hsmtypes.BackupStatePendingDeletion {
		p.undelete = *backup.BackupId
		p.undeleteBackup()
	}
	if p.needsFresh(backup) {
		p.freshBackup(*backup.BackupId)
		source, of = newBackup, "the new backup"
	} else {
		p.warnOfNewerKeys(backup)
	}
	purpose := fmt.Sprintf("Create a cluster from %s. It will contain the users and keys that existed at that time.", of)
	if p.restore.lost {
		purpose += " " + guessed
	}
	create := Step{Purpose: purpose}.with(
		AWSCall("cloudhsmv2", "CreateCluster", "HsmType", aws.ToString(backup.HsmType), "Mode", backup.Mode, "SourceBackupId", source,
			"SubnetIds", []string{subnets[0].ID, subnets[1].ID}),
	)
	create.Command = "CLUSTER=$(" + create.Command + " --query Cluster.ClusterId --output text)"
	p.add(create.line(p.awaitCluster(newCluster)))
	p.target = newCluster
	return &hsmtypes.Cluster{SubnetMapping: map[string]string{subnets[0].Zone: subnets[0].ID, subnets[1].Zone: subnets[1].ID}}
}

// chooseSubnets returns a subnet with free addresses in each zone of one VPC: of the cluster's if it is known, else of the one
// with the most zones.
func (p *planner) chooseSubnets() []Subnet {
	byVPC := make(map[string][]Subnet)
	for _, s := range p.Network.Value.Subnets {
		usable := s.Free >= enoughAddresses || slices.Contains(p.full, s.ID) // the repair frees addresses there
		if usable && !slices.ContainsFunc(byVPC[s.VpcID], func(o Subnet) bool { return o.Zone == s.Zone }) {
			byVPC[s.VpcID] = append(byVPC[s.VpcID], s)
		}
	}
	var best []Subnet
	for vpc, all := range byVPC {
		slices.SortFunc(all, func(a, b Subnet) int { return strings.Compare(a.Zone, b.Zone) })
		if p.cluster() != nil && vpc == aws.ToString(p.cluster().VpcId) {
			return all
		}
		if len(all) > len(best) || len(all) == len(best) && all[0].ID < best[0].ID {
			best = all
		}
	}
	return best
}
