package cloudhsm_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/network"
)

const day = 24 * time.Hour

// serving creates a cluster with one HSM and marks it as activated.
func (p *plane) serving() string {
	p.Helper()
	id := p.cluster()
	p.hsm(id, "a")
	p.await(id, func(c types.Cluster) bool { return c.Certificates.ClusterCsr != nil })
	p.updateRecord(id, func(c *cloudhsm.Cluster) {
		c.State, c.ClusterCertificate, c.TrustAnchor, c.BackupDue = types.ClusterStateActive, "certificate of "+id, "anchor", true
	})
	p.service.Wake()
	return id
}

// updateRecord changes a cluster's record in the database, without the service.
func (p *plane) updateRecord(id string, fn func(*cloudhsm.Cluster)) {
	p.Helper()
	for {
		err := p.db.CloudHSM().Change(p.Context(), nil, func(tx cloudhsm.Tx) error {
			c, err := tx.Cluster(scope, id)
			if err != nil {
				return err
			}
			fn(c)
			return tx.Update(c)
		})
		if errors.Is(err, fault.ErrConflict) {
			continue
		}
		p.must(err)
		return
	}
}

// deleteLastPart damages a backup.
func (p *plane) deleteLastPart(id string) {
	p.Helper()
	p.must(p.db.CloudHSM().Change(p.Context(), nil, func(tx cloudhsm.Tx) error { return tx.DeleteLastBackupPart(id) }))
}

func (p *plane) backupsIn(where arn.Scope, in *api.DescribeBackupsInput) []types.Backup {
	p.Helper()
	out, err := p.callIn(where, "DescribeBackups", in)
	p.must(err)
	return out.(*api.DescribeBackupsOutput).Backups
}

// awaitBackups polls DescribeBackups, newest first, until holds returns true.
func (p *plane) awaitBackups(where arn.Scope, what string, holds func([]types.Backup) bool) []types.Backup {
	p.Helper()
	var all []types.Backup
	reached := func() bool {
		all = p.backupsIn(where, &api.DescribeBackupsInput{})
		return holds(all)
	}
	if !wait.Poll(30*time.Second, reached) {
		wait.Timeout(p, "waiting for backups (%s): %v", what, states(all))
	}
	return all
}

func states(all []types.Backup) (list []string) {
	for _, b := range all {
		list = append(list, string(b.BackupState))
	}
	return list
}

// inStates matches backups in exactly these states, newest first.
func inStates(want ...string) func([]types.Backup) bool {
	return func(all []types.Backup) bool { return slices.Equal(states(all), want) }
}

const (
	ready   = string(types.BackupStateReady)
	pending = string(types.BackupStatePendingDeletion)
	deleted = string(types.BackupStateDeleted)
)

func TestBackupLife(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	cluster := p.serving()
	b := p.awaitBackups(scope, "one", inStates(ready))[0]
	if *b.ClusterId != cluster || *b.BackupArn != scope.Backup(*b.BackupId) || b.Mode != types.ClusterModeFips || *b.HsmType != "hsm2m.medium" ||
		*b.NeverExpires || b.DeleteTimestamp != nil || b.CreateTimestamp == nil || b.CopyTimestamp != nil || b.SourceBackup != nil {
		t.Errorf("backup %+v", b)
	}
	p.refused(invalid, "state READY", "RestoreBackup", &api.RestoreBackupInput{BackupId: b.BackupId})
	before := p.now()
	gone := mustCall[api.DeleteBackupOutput](p, "DeleteBackup", &api.DeleteBackupInput{BackupId: b.BackupId}).Backup
	if d := gone.DeleteTimestamp.Sub(before); gone.BackupState != types.BackupStatePendingDeletion || d < 7*day-time.Minute || d > 7*day+time.Minute {
		t.Errorf("the deleted backup is %s and goes in %v, want PENDING_DELETION and 7 days", gone.BackupState, d)
	}
	p.refused(invalid, "state PENDING_DELETION", "DeleteBackup", &api.DeleteBackupInput{BackupId: b.BackupId})
	p.refused(invalid, "requires state READY", "ModifyBackupAttributes", &api.ModifyBackupAttributesInput{BackupId: b.BackupId, NeverExpires: aws.Bool(true)})
	back := mustCall[api.RestoreBackupOutput](p, "RestoreBackup", &api.RestoreBackupInput{BackupId: b.BackupId}).Backup
	if back.BackupState != types.BackupStateReady || back.DeleteTimestamp != nil {
		t.Errorf("the restored backup is %s with deletion time %v", back.BackupState, back.DeleteTimestamp)
	}
	mustCall[api.DeleteBackupOutput](p, "DeleteBackup", &api.DeleteBackupInput{BackupId: b.BackupId})
	p.updateRecord(cluster, func(c *cloudhsm.Cluster) { c.Hsms = nil }) // no daily backups in this test
	p.advance(7*day + time.Minute)
	p.awaitBackups(scope, "deleted", inStates(deleted))
	p.refused(notFound, *b.BackupId, "RestoreBackup", &api.RestoreBackupInput{BackupId: b.BackupId})
	p.advance(2 * time.Hour)
	p.awaitBackups(scope, "forgotten", inStates())
	if _, err := p.db.CloudHSM().BackupPart(t.Context(), *b.BackupId, 0); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("contents are left: %v", err)
	}
}

// TestRetention: a cluster is backed up every day. Backups expire by the retention policy, except the newest and those
// that never expire.
func TestRetention(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	cluster := p.serving()
	first := p.awaitBackups(scope, "one", inStates(ready))[0]
	p.advance(day)
	p.awaitBackups(scope, "two", inStates(ready, ready))
	kept := mustCall[api.ModifyBackupAttributesOutput](p, "ModifyBackupAttributes", &api.ModifyBackupAttributesInput{BackupId: first.BackupId, NeverExpires: aws.Bool(true)})
	if !*kept.Backup.NeverExpires {
		t.Error("NeverExpires is not shown")
	}
	p.updateRecord(cluster, func(c *cloudhsm.Cluster) { c.LastBackup = p.now().Add(8 * day) }) // no daily backups for a while
	p.advance(8 * day)
	p.awaitBackups(scope, "none expires within 90 days", inStates(ready, ready))
	policy := func(days string) *types.BackupRetentionPolicy {
		return &types.BackupRetentionPolicy{Type: types.BackupRetentionTypeDays, Value: &days}
	}
	for _, days := range []string{"6", "380"} {
		p.refused(invalid, "between 7 and 379", "ModifyCluster", &api.ModifyClusterInput{ClusterId: &cluster, BackupRetentionPolicy: policy(days)})
	}
	p.refused(invalid, "Specify", "ModifyCluster", &api.ModifyClusterInput{ClusterId: &cluster})
	p.refused(invalid, "not supported", "ModifyCluster", &api.ModifyClusterInput{ClusterId: &cluster, HsmType: aws.String("hsm1.medium")})
	c := mustCall[api.ModifyClusterOutput](p, "ModifyCluster", &api.ModifyClusterInput{ClusterId: &cluster, BackupRetentionPolicy: policy("7")}).Cluster
	if *c.BackupRetentionPolicy.Value != "7" {
		t.Errorf("retention %s", *c.BackupRetentionPolicy.Value)
	}
	p.advance(2 * day) // the next daily backup replaces the second as the newest
	p.awaitBackups(scope, "only the newest and the one that never expires are READY", inStates(ready, pending, ready))
	never := p.backupsIn(scope, &api.DescribeBackupsInput{Filters: map[string][]string{"neverExpires": {"true"}}})
	if len(never) != 1 || *never[0].BackupId != *first.BackupId {
		t.Errorf("filter neverExpires finds %v", never)
	}
}

func TestDescribeBackups(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	cluster := p.serving()
	for n := range 4 {
		p.awaitBackups(scope, "made daily", func(all []types.Backup) bool { return len(all) == n+1 && states(all)[0] == ready })
		if n < 3 {
			p.advance(day)
		}
	}
	ascending := p.backupsIn(scope, &api.DescribeBackupsInput{SortAscending: aws.Bool(true)})
	var walked []types.Backup
	in := &api.DescribeBackupsInput{MaxResults: aws.Int32(3)}
	for pages := 1; ; pages++ {
		out := mustCall[api.DescribeBackupsOutput](p, "DescribeBackups", in)
		walked = append(walked, out.Backups...)
		if out.NextToken == nil {
			if pages != 2 {
				t.Errorf("%d pages", pages)
			}
			break
		}
		p.refused(invalid, "NextToken", "DescribeBackups", &api.DescribeBackupsInput{NextToken: out.NextToken, SortAscending: aws.Bool(true)})
		in.NextToken = out.NextToken
	}
	slices.Reverse(walked)
	same := func(a, b types.Backup) bool { return *a.BackupId == *b.BackupId }
	if len(walked) != 4 || !slices.EqualFunc(ascending, walked, same) {
		t.Errorf("%d backups in pages, ascending %d", len(walked), len(ascending))
	}
	for filter, test := range map[string]struct {
		value string
		want  int
	}{
		"backupIds": {*ascending[2].BackupId, 1}, "clusterIds": {cluster, 4}, "states": {"READY", 4}, "sourceBackupIds": {"backup-x", 0},
		"neverExpires": {"false", 4},
	} {
		if all := p.backupsIn(scope, &api.DescribeBackupsInput{Filters: map[string][]string{filter: {test.value}}}); len(all) != test.want {
			t.Errorf("filter %s=%s finds %d", filter, test.value, len(all))
		}
	}
	if shared := p.backupsIn(scope, &api.DescribeBackupsInput{Shared: aws.Bool(true)}); shared == nil || len(shared) != 0 {
		t.Errorf("shared: %v", shared)
	}
	p.refused(invalid, "Filter colour", "DescribeBackups", &api.DescribeBackupsInput{Filters: map[string][]string{"colour": {"red"}}})
}

// TestCopies copies a backup to another Region. The response has no id for the copy, which is found by its source.
func TestCopies(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	abroad := arn.Scope{Account: scope.Account, Region: "eu-west-1"}
	cluster := p.serving()
	b := p.awaitBackups(scope, "one", inStates(ready))[0]
	mustCall[api.TagResourceOutput](p, "TagResource", &api.TagResourceInput{ResourceId: b.BackupId, TagList: []types.Tag{{Key: aws.String("k"), Value: aws.String("v")}}})
	to := func(region string) *api.CopyBackupToRegionInput {
		return &api.CopyBackupToRegionInput{BackupId: b.BackupId, DestinationRegion: &region}
	}
	p.refused(invalid, "already", "CopyBackupToRegion", to(scope.Region))
	p.refused(invalid, "partitions", "CopyBackupToRegion", to("us-gov-west-1"))
	d := mustCall[api.CopyBackupToRegionOutput](p, "CopyBackupToRegion", to("eu-west-1")).DestinationBackup
	if *d.SourceBackup != *b.BackupId || *d.SourceCluster != cluster || *d.SourceRegion != scope.Region || !d.CreateTimestamp.Equal(*b.CreateTimestamp) {
		t.Errorf("CopyBackupToRegion returns %+v", d)
	}
	p.awaitBackups(abroad, "copied", inStates(ready))
	found := p.backupsIn(abroad, &api.DescribeBackupsInput{Filters: map[string][]string{"sourceBackupIds": {*b.BackupId}}})
	if len(found) != 1 || found[0].ClusterId != nil || found[0].CopyTimestamp == nil || len(found[0].TagList) != 1 || *found[0].BackupId == *b.BackupId {
		t.Errorf("the copy is %+v", found)
	}
	p.deleteLastPart(*b.BackupId) // a copy of a missing backup fails
	again := to("eu-west-1")
	again.TagList = []types.Tag{{Key: aws.String("other"), Value: aws.String("")}}
	mustCall[api.CopyBackupToRegionOutput](p, "CopyBackupToRegion", again)
	all := p.awaitBackups(abroad, "failed once", func(all []types.Backup) bool {
		return len(all) == 2 && slices.Contains(states(all), deleted) && slices.Contains(states(all), ready)
	})
	for _, c := range all {
		if c.BackupState == types.BackupStateDeleted && *c.TagList[0].Key != "other" {
			t.Errorf("the given tags should replace the source's, got %v", c.TagList)
		}
	}
}

// TestClusterFromBackup creates clusters from a backup in other subnets. They have the original's certificate and
// become ACTIVE without initialisation. Unsuitable backups are refused.
func TestClusterFromBackup(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	cluster := p.serving()
	b := p.awaitBackups(scope, "one", inStates(ready))[0]
	from := func(backup string, change func(*api.CreateClusterInput)) *api.CreateClusterInput {
		in := clusterOver(p.subnets[1], p.subnets[2])
		in.SourceBackupId = &backup
		if change != nil {
			change(in)
		}
		return in
	}
	p.refused(invalid, "mode FIPS", "CreateCluster", from(*b.BackupId, func(in *api.CreateClusterInput) { in.Mode = types.ClusterModeNonFips }))
	p.refused(notFound, "was not found", "CreateCluster", from("arn:aws:cloudhsm:us-east-1:999999999999:backup/"+*b.BackupId, nil))
	// Other spellings of the ARN are refused, because policies on the backup would not match them.
	p.refused(notFound, "was not found", "CreateCluster", from("arn:aws:cloudhsm:"+scope.Region+":"+scope.Account+":"+*b.BackupId, nil))
	p.refused(notFound, "was not found", "CreateCluster", from("arn:aws:kms:"+scope.Region+":"+scope.Account+":backup/"+*b.BackupId, nil))
	for _, name := range []string{*b.BackupId, *b.BackupArn} {
		c := mustCall[api.CreateClusterOutput](p, "CreateCluster", from(name, nil)).Cluster
		if c.State != types.ClusterStateCreateInProgress || *c.SourceBackupId != *b.BackupId || *c.Certificates.ClusterCertificate != "certificate of "+cluster {
			t.Errorf("the new cluster is %s, from backup %v, with certificates %+v", c.State, aws.ToString(c.SourceBackupId), c.Certificates)
		}
		now := p.await(*c.ClusterId, func(c types.Cluster) bool { return c.State == types.ClusterStateActive })
		if len(now.Hsms) != 0 || *now.Certificates.ClusterCertificate != "certificate of "+cluster || now.Certificates.ClusterCsr != nil {
			t.Errorf("the active cluster is %+v", now)
		}
	}
	restored := mustCall[api.CreateClusterOutput](p, "CreateCluster", from(*b.BackupId, nil)).Cluster
	p.await(*restored.ClusterId, func(c types.Cluster) bool { return c.State == types.ClusterStateActive })
	p.deleteLastPart(*b.BackupId)
	p.refused(invalid, "cannot be restored: only 1048576 of its 1048577 bytes are in the database", "CreateCluster", from(*b.BackupId, nil))
	p.refused(invalid, "cannot be restored: only 1048576 of its 1048577 bytes are in the database", "CreateHsm", &api.CreateHsmInput{ClusterId: restored.ClusterId, AvailabilityZone: aws.String("us-east-1b")})
	mustCall[api.DeleteBackupOutput](p, "DeleteBackup", &api.DeleteBackupInput{BackupId: b.BackupId})
	p.refused(invalid, "PENDING_DELETION", "CreateCluster", from(*b.BackupId, nil))
	p.refused(invalid, "neither an HSM nor a READY backup", "CreateHsm", &api.CreateHsmInput{ClusterId: restored.ClusterId, AvailabilityZone: aws.String("us-east-1b")})
	if free, err := p.network.ManagedInterfaces(t.Context(), "cloudhsm"); err != nil || len(free) != 1 {
		t.Errorf("refused HSMs left network interfaces behind: %v, %v", free, err)
	}
}

// TestSharedBackup shares a backup with another account, which creates a cluster from it and no longer needs the backup's policy then.
func TestSharedBackup(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	cluster := p.serving()
	b := p.awaitBackups(scope, "one", inStates(ready))[0]
	partner, stranger := arn.Scope{Account: "999988887777", Region: scope.Region}, arn.Scope{Account: "444455556666", Region: scope.Region}
	subnets, err := p.network.DefaultSubnets(t.Context(), partner)
	p.must(err)
	restore := clusterOver(subnets...)
	restore.SourceBackupId = b.BackupArn
	sees := func(who arn.Scope, want int) {
		t.Helper()
		if shared := p.backupsIn(who, &api.DescribeBackupsInput{Shared: aws.Bool(true)}); len(shared) != want {
			t.Errorf("account %s sees %d shared backups, want %d", who.Account, len(shared), want)
		}
	}
	unshared := func(who arn.Scope) {
		t.Helper()
		sees(who, 0)
		if _, err := p.callIn(who, "CreateCluster", restore); !fault.Is(err, notFound) {
			t.Errorf("a cluster of account %s from the backup: %v", who.Account, err)
		}
	}
	unshared(partner)

	document := `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "999988887777"},
		"Action": ["cloudhsm:CreateCluster", "cloudhsm:DescribeBackups"], "Resource": "*"}]}`
	put := &api.PutResourcePolicyInput{ResourceArn: b.BackupArn, Policy: &document}
	get := &api.GetResourcePolicyInput{ResourceArn: b.BackupArn}
	remove := &api.DeleteResourcePolicyInput{ResourceArn: b.BackupArn}
	if got := mustCall[api.GetResourcePolicyOutput](p, "GetResourcePolicy", get); got.Policy != nil {
		t.Errorf("a backup that was never shared has the policy %s", *got.Policy)
	}
	if got := mustCall[api.PutResourcePolicyOutput](p, "PutResourcePolicy", put); *got.Policy != document || *got.ResourceArn != *b.BackupArn {
		t.Errorf("PutResourcePolicy returned %+v", got)
	}
	if got := mustCall[api.GetResourcePolicyOutput](p, "GetResourcePolicy", get); *got.Policy != document {
		t.Errorf("GetResourcePolicy returned %s", *got.Policy)
	}
	sees(partner, 1)
	sees(scope, 0) // the owner's own are not "shared"
	unshared(stranger)
	for name, in := range map[string]any{
		"PutResourcePolicy": put, "GetResourcePolicy": get, "DeleteResourcePolicy": remove,
		"CopyBackupToRegion": &api.CopyBackupToRegionInput{BackupId: b.BackupId, DestinationRegion: aws.String("eu-west-1")},
	} {
		if _, err := p.callIn(partner, name, in); !fault.Is(err, notFound) {
			t.Errorf("%s by the other account: %v", name, err)
		}
	}
	event := &audit.Event{ID: "event", Name: "CreateCluster", Time: p.now()}
	created, err := p.record(event, partner, restore)
	p.must(err)
	if len(event.Copies) != 1 || event.Copies[0].Account != scope.Account {
		t.Errorf("the owner's trail does not have the event: %+v", event.Copies)
	}
	copied := created.(*api.CreateClusterOutput).Cluster
	if *copied.Certificates.ClusterCertificate != "certificate of "+cluster {
		t.Errorf("the cluster from the shared backup has the certificate %s", *copied.Certificates.ClusterCertificate)
	}
	if got := mustCall[api.DeleteResourcePolicyOutput](p, "DeleteResourcePolicy", remove); *got.Policy != document {
		t.Errorf("DeleteResourcePolicy returned %+v", got)
	}
	unshared(partner)
	p.awaitIn(partner, *copied.ClusterId, func(c types.Cluster) bool { return c.State == types.ClusterStateActive })
	_, err = p.callIn(partner, "CreateHsm", &api.CreateHsmInput{ClusterId: copied.ClusterId, AvailabilityZone: aws.String("us-east-1b")})
	p.must(err)
	p.awaitIn(partner, *copied.ClusterId, func(c types.Cluster) bool { return c.Hsms[0].State == types.HsmStateActive })

	put.Policy = aws.String(strings.Replace(document, partner.Account, arn.User(partner.Account, "ann"), 1))
	mustCall[api.PutResourcePolicyOutput](p, "PutResourcePolicy", put)
	everything, err := policy.Compile(policy.Identity, "", []byte(`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}`), nil)
	p.must(err)
	for id, want := range map[string]int{"AIDAFIRST": 1, "AIDASECOND": 0} { // the second Ann was created after the first was deleted
		ann := policy.Principal{Identity: []*policy.Policy{everything}, Caller: policy.Caller{
			Type: policy.TypeUser, ARN: arn.User(partner.Account, "ann"), Account: partner.Account, PrincipalID: id,
		}}
		out, err := p.rows["DescribeBackups"].Invoke(t.Context(), &operation.Call{Scope: partner, Principal: &ann, Event: &audit.Event{}},
			&api.DescribeBackupsInput{Shared: aws.Bool(true)})
		p.must(err)
		if shared := out.(*api.DescribeBackupsOutput).Backups; len(shared) != want {
			t.Errorf("%s sees %d shared backups, want %d", id, len(shared), want)
		}
	}
	put.Policy = aws.String(strings.Replace(document, partner.Account, arn.User(partner.Account, "nobody"), 1))
	p.refused(invalid, "user/nobody does not exist", "PutResourcePolicy", put)
	put.Policy = aws.String(`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}`)
	p.refused(invalid, "Missing required field Principal", "PutResourcePolicy", put)
	p.refused(invalid, "Policy is required", "PutResourcePolicy", &api.PutResourcePolicyInput{ResourceArn: b.BackupArn})
	p.refused(invalid, "ResourceArn is required", "GetResourcePolicy", &api.GetResourcePolicyInput{})
	p.refused(invalid, "Only backups can", "GetResourcePolicy", &api.GetResourcePolicyInput{ResourceArn: aws.String(scope.Cluster(cluster))})
	mustCall[api.DeleteBackupOutput](p, "DeleteBackup", &api.DeleteBackupInput{BackupId: b.BackupId})
	put.Policy = &document
	p.refused(invalid, "PENDING_DELETION", "PutResourcePolicy", put)
}

// TestModifiedCluster checks that HSMs can neither be created nor deleted while the cluster is being modified.
func TestModifiedCluster(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	cluster := p.serving()
	p.awaitBackups(scope, "one", inStates(ready))
	p.updateRecord(cluster, func(c *cloudhsm.Cluster) { c.State = types.ClusterStateModifyInProgress })
	hsm := *p.describe(&api.DescribeClustersInput{}).Clusters[0].Hsms[0].HsmId
	p.refused(invalid, "MODIFY_IN_PROGRESS", "CreateHsm", &api.CreateHsmInput{ClusterId: &cluster, AvailabilityZone: aws.String("us-east-1b")})
	p.refused(invalid, "MODIFY_IN_PROGRESS", "DeleteHsm", &api.DeleteHsmInput{ClusterId: &cluster, HsmId: &hsm})
}

// TestMappingOutlivesItsSubnet checks that SubnetMapping still names a deleted subnet.
func TestMappingOutlivesItsSubnet(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	id := p.cluster()
	p.must(p.db.Network().Change(t.Context(), nil, func(tx network.Tx) error {
		return tx.DeleteSubnet(scope, p.subnets[1])
	}))
	c := p.await(id, func(types.Cluster) bool { return true })
	missing, err := p.service.MissingSubnets(t.Context(), &cloudhsm.Cluster{Scope: scope, SubnetMapping: c.SubnetMapping})
	if c.SubnetMapping["us-east-1b"] != p.subnets[1] || err != nil || !slices.Equal(missing, []string{p.subnets[1]}) {
		t.Errorf("mapping %v, missing subnets %v, %v", c.SubnetMapping, missing, err)
	}
}

// TestClockWasAhead corrects a clock that was a month ahead. The backup with the wrong date must not count as the newest.
func TestClockWasAhead(t *testing.T) {
	for name, numbered := range map[string]bool{"this release": true, "an earlier release": false} {
		t.Run(name, func(t *testing.T) {
			p := newPlane(t, cloudhsm.Quotas{})
			id := p.serving()
			p.awaitBackups(scope, "the first", inStates(ready))
			p.advance(30 * day)
			p.awaitBackups(scope, "one with a wrong date", inStates(ready, ready))
			p.advance(-30*day + time.Minute)
			last := p.awaitBackups(scope, "one after the correction", inStates(ready, ready, ready))[1]
			if !numbered {
				p.dropSerials()
			}
			lost, err := p.service.Losses(t.Context(), nil)
			p.must(err)
			if got := lost[0].Backup.ID; got != *last.BackupId {
				t.Errorf("the cluster would be restored from %s, not from %s", got, *last.BackupId)
			}
			p.updateRecord(id, func(c *cloudhsm.Cluster) { c.Hsms = nil }) // no further backups
			p.advance(200 * day)
			p.awaitBackups(scope, "all but the last one to expire", inStates(pending, ready, pending))
		})
	}
}

// dropSerials makes all backups look like those of an earlier release.
func (p *plane) dropSerials() {
	p.Helper()
	p.must(p.db.CloudHSM().Change(p.Context(), nil, func(tx cloudhsm.Tx) error {
		all, err := tx.Backups(scope)
		for _, b := range all {
			b.Serial = 0
			err = errors.Join(err, tx.UpdateBackup(b))
		}
		return err
	}))
}

// TestReusedBackupLastsLonger checks that keys stay as long as if the unchanged cluster had made a new backup.
func TestReusedBackupLastsLonger(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c, err := p.service.Cluster(t.Context(), scope, p.serving())
	p.must(err)
	first := p.awaitManifest(c)
	p.advance(day / 2)
	made, err := p.service.BackUpAll(t.Context())
	if p.must(err); made[0].Backup.ID != first.ID || !made[0].Complete {
		t.Fatalf("an unchanged cluster has the backup %s after %s", made[0].Backup.ID, first.ID)
	}
	p.advance(day)
	p.awaitBackups(scope, "the daily one", inStates(ready, ready))
	p.updateRecord(c.ID, func(c *cloudhsm.Cluster) { c.Hsms = nil }) // no more daily backups
	p.advance(88*day + 3*day/4)
	p.awaitLasting("90 days after the first", ready, ready)
	p.advance(day / 2)
	p.awaitBackups(scope, "90 days after its reuse", inStates(ready, pending))
}
