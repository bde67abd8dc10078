package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// inClusters searches HSMs, the directories of former HSMs, and backups of clusters.
func (s *keySearch) inClusters(ctx context.Context) error {
	directories, err := s.HSMs.Directories(ctx)
	if err != nil {
		return err
	}
	holders, err := s.Clusters.Holders(ctx, &s.Query, directories)
	if err != nil {
		return err
	}
	related := s.related(holders)
	for _, h := range holders.Hsms {
		if !related(h.Cluster.ClusterCertificate) {
			continue
		}
		if err := s.inHsm(ctx, h, directories); err != nil {
			return err
		}
	}
	for _, d := range holders.Former {
		n := slices.IndexFunc(holders.Clusters, func(c *cloudhsm.Cluster) bool { return c.ID == d.ClusterID })
		if n < 0 || len(d.Keys) > 0 || related(holders.Clusters[n].ClusterCertificate) {
			s.Places = append(s.Places, directoryPlace(d))
		}
	}
	for _, b := range holders.Backups {
		if related(b.Backup.ClusterCertificate) {
			s.Places = append(s.Places, backupPlace(b))
		}
	}
	return nil
}

// related returns a function that reports whether the cluster with a certificate can have the key. The material of a KMS key cannot be extracted,
// so once a copy is found, only clones can have another. A label can be in any cluster.
func (s *keySearch) related(holders cloudhsm.Holders) func(certificate string) bool {
	found := make(map[string]bool)
	for _, h := range holders.Hsms {
		if len(h.Keys) > 0 {
			found[h.Cluster.ClusterCertificate] = true
		}
	}
	for _, b := range holders.Backups {
		if len(b.Keys) > 0 {
			found[b.Backup.ClusterCertificate] = true
		}
	}
	return func(certificate string) bool { return s.Query.KmsKeyID == "" || len(found) == 0 || found[certificate] }
}

// found returns a place with the finding of a search in it.
func found(kind PlaceKind, id, name string, h cloudhsm.Holding) KeyPlace {
	p := KeyPlace{Kind: kind, ID: id, Name: name, Finding: Lacks}
	if h.Err != nil {
		p.Finding, p.Detail = NotSearched, h.Err.Error()
	} else if len(h.Keys) > 0 {
		p.Finding, p.Detail = Has, DescribeHsmKeys(h.Keys)
	}
	return p
}

// inHsm adds the places for the keys of a member and for its files.
func (s *keySearch) inHsm(ctx context.Context, h cloudhsm.HsmHolding, directories []cloudhsm.HsmDirectory) error {
	c := h.Cluster
	p := found(PlaceHsm, h.HsmID, fmt.Sprintf("HSM %s of %s", h.HsmID, c.ARN()), h.Holding)
	switch p.Finding {
	case NotSearched:
		p.Until = "the HSM restarts and catches up, or is replaced. Its disk contains the keys that it held when it stopped"
		p.Command = terminal.Command("aws", "cloudhsmv2", "describe-clusters", "--region", c.Scope.Region, "--filters", "clusterIds="+c.ID)
		s.Places = append(s.Places, p)
		return nil
	case Has:
		if err := s.untilDeletedInCluster(ctx, &p, c, h.Keys[0]); err != nil {
			return err
		}
	}
	s.Places = append(s.Places, p)
	if c.ClusterCertificate != "" {
		n := slices.IndexFunc(directories, func(d cloudhsm.HsmDirectory) bool { return d.HsmID == h.HsmID && !d.Retired })
		dir := cloudhsm.HsmDirectory{HsmID: h.HsmID}
		if n >= 0 {
			dir = directories[n]
		}
		s.inHsmFiles(ctx, dir, p.Finding == Has)
	}
	return nil
}

// untilDeletedInCluster sets the end of an HSM's place. KMS deletes material only in the cluster of the key's store.
func (s *keySearch) untilDeletedInCluster(ctx context.Context, p *KeyPlace, c *cloudhsm.Cluster, k hsmproto.ManifestKey) error {
	kmsKeys, err := s.Clusters.KmsKeys(ctx, c)
	if err != nil {
		return err
	}
	for _, using := range cloudhsm.Using([]hsmproto.ManifestKey{k}, kmsKeys) {
		record, err := s.Keys.Life.Store.Key(ctx, using.Scope, using.ID)
		if errors.Is(err, fault.ErrNotFound) {
			continue
		}
		if err == nil {
			p.untilDeletion(record)
			p.Until += ". Its key store must be connected at that time"
		}
		return err
	}
	if k.Owner == "kmsuser" { // no command, because a newer state of the database may have the KMS key
		p.Until = "you delete it as kmsuser, because no KMS key uses it in this cluster. See docs/troubleshooting/key-material.md"
		return nil
	}
	p.Until = "its owner deletes it"
	p.Command = terminal.Command("keyward", "cloudhsm-cli", "--cluster-id", c.ID, "key", "delete", "--filter", "attr.label="+k.Label, "attr.class="+k.Class)
	return nil
}

// directoryPlace returns the place for the directory of a former HSM. Its log is not shortened any more, so it never Lacks a key.
func directoryPlace(d cloudhsm.HsmDirectory) KeyPlace {
	if d.Path == "" {
		return KeyPlace{
			Kind: PlaceDirectory, Name: "the HSM directories on " + d.Machine, Finding: NotSearched, Detail: d.Problem,
			Until: "the host is reachable and runs this release, or you erase its disk", Command: "keyward admin hsm-hosts",
		}
	}
	p := found(PlaceDirectory, d.Path, "the former HSM's directory "+d.Path+onMachine(d), cloudhsm.Holding{Keys: d.Keys})
	switch {
	case p.Finding == Has:
	case d.ClusterID == "":
		p.Finding, p.Detail = NotSearched, "its host has not read the directory"
	default:
		p.Finding, p.Detail = MayHave, "its log retains keys that were deleted shortly before the HSM stopped"
	}
	p.Until = "its cluster runs without it and its keys exist elsewhere; keys with no other copy are saved in a fork"
	if d.Problem != "" {
		p.Until = "you remove it. It may contain the last copies of other keys, and keyward does not remove it: " + d.Problem
		p.Command = terminal.Command("rm", "-r", d.Path)
	}
	return p
}

// backupPlace returns the place for a backup of any kind.
func backupPlace(h cloudhsm.BackupHolding) KeyPlace {
	b := h.Backup
	kind := cmp.Or(string(b.Kind), "backup")
	p := found(PlaceBackup, b.ID, fmt.Sprintf("%s %s of %s", kind, b.ARN(), terminal.Minute(b.Created)), h.Holding)
	switch {
	case p.Finding == Lacks:
	case b.State == types.BackupStateDeleted:
		p.Until = "keyward has removed the contents of this deleted backup, within a minute"
	case b.State == types.BackupStatePendingDeletion:
		p.Date, p.Until = &h.Ends, terminal.Minute(h.Ends)+", when its pending deletion ends"
	case b.Kind == cloudhsm.Checkpoint:
		p.Until = "the next checkpoint, within three minutes of a change to the running cluster. " +
			"A checkpoint that contains the last copy of a KMS key's material becomes a backup"
	case b.Kind == cloudhsm.Directory:
		p.Until = "its cluster is running and its keys exist elsewhere. Otherwise it becomes a fork or a backup"
	case b.State == types.BackupStateReady:
		p.Until = "seven days after you delete it"
		p.Command = terminal.Command("aws", "cloudhsmv2", "delete-backup", "--region", b.Scope.Region, "--backup-id", b.ID)
		if !h.Ends.IsZero() {
			by := " by the retention policy"
			if h.Newest {
				by += " if the cluster gets a newer backup"
			}
			p.Date, p.Until = &h.Ends, terminal.Minute(h.Ends)+by+", or "+p.Until
		}
		p.Until += ". It may contain the last copies of other keys"
	}
	return p
}
