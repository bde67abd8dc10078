package operator

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/terminal"
	"keyward/internal/services/cloudhsm"
)

// Database removes deleted rows from its files.
type Database interface {
	// Remains reports whether the files may have deleted material of the default store, or deleted backups of clusters.
	Remains(ctx context.Context) (material, backups bool, err error)
	// Purge removes them now.
	Purge(ctx context.Context) error
	// LeavesPieces reports whether small pieces of deleted backups of clusters can outlast a purge.
	LeavesPieces() bool
}

// hsmPurgeTime limits a call about the deleted keys in an HSM's files.
const hsmPurgeTime = 10 * time.Second

// inHsmFiles adds the places for the log and snapshots of a running HSM, and for logs that it has set aside. held is true if the HSM has a key
// of the search. It must run after the HSM has listed its keys, or it would miss a key that is deleted in between.
func (s *keySearch) inHsmFiles(ctx context.Context, dir cloudhsm.HsmDirectory, held bool) {
	ctx, cancel := context.WithTimeout(ctx, hsmPurgeTime)
	defer cancel()
	remains, err := s.HSMs.Remains(ctx, dir.HsmID, false)
	p := KeyPlace{Kind: PlaceHsmLog, ID: dir.HsmID, Name: "the log and snapshots of HSM " + dir.HsmID, Finding: MayHave}
	switch {
	case err != nil:
		p.Finding, p.Detail = NotSearched, err.Error()
	case remains.Pending && remains.Failure != "":
		p.Detail, p.Until = "removing deleted keys from them has failed: "+remains.Failure, "a retry succeeds; keyward retries every minute"
	case remains.Pending:
		p.Detail, p.Until = "keys were deleted since their last purge", "ten minutes after the deletion at the latest, or until you add --purge"
	case !held:
		p.Finding = Lacks
	}
	if p.Detail != "" || !held { // otherwise the HSM's own place says all
		s.Places = append(s.Places, p)
	}
	for _, kept := range remains.Kept {
		path := filepath.Join(dir.Path, kept)
		s.Places = append(s.Places, KeyPlace{
			Kind: PlaceHsmLog, ID: path, Name: path + onMachine(dir), Finding: NotSearched, Detail: `"keyward admin accept-loss" has set this damaged log aside`,
			Until: "you remove it. It may contain the last copies of other keys", Command: terminal.Command("rm", "-r", path),
		})
	}
}

func onMachine(d cloudhsm.HsmDirectory) string {
	if d.Machine == "" {
		return ""
	}
	return " on " + d.Machine
}

// inDatabaseFiles adds the place for deleted rows. It must run after the rows were searched, or it would miss one that is deleted in between.
func (s *keySearch) inDatabaseFiles(ctx context.Context) error {
	material, backups, err := s.Database.Remains(ctx)
	if err != nil {
		return err
	}
	p := KeyPlace{
		Kind: PlaceDatabaseFiles, Name: "the database files", Finding: MayHave,
		Until: "21 minutes after the deletion unless a long transaction delays that, or until you add --purge",
	}
	hasRow := func(p KeyPlace) bool {
		inDatabase := p.Kind == PlaceDatabase || p.Kind == PlaceBackup
		return inDatabase && p.Finding == Has
	}
	switch {
	case material && s.mayHaveDeletedMaterial():
		p.Detail = "key material was deleted since their last purge"
	case backups && s.mayBeInClusters():
		p.Detail = "cluster backups or checkpoints were deleted since their last purge"
	case slices.ContainsFunc(s.Places, hasRow):
		return nil // they have the rows that were found
	default:
		p.Finding, p.Until = Lacks, ""
		if s.Database.LeavesPieces() && s.mayBeInClusters() {
			p.Detail = "PostgreSQL's files can retain fragments of deleted cluster backups after a purge " +
				"(docs/keys/key-lifecycle.md#remaining-copies-of-a-deleted-key)"
		}
	}
	s.Places = append(s.Places, p)
	return nil
}

// mayHaveDeletedMaterial reports whether the database may have deleted material of the searched key. Of existing keys, only imported material
// can be deleted.
func (s *keySearch) mayHaveDeletedMaterial() bool {
	if len(s.records) > 0 {
		return s.records[0].Origin == types.OriginTypeExternal
	}
	return s.Query.KmsKeyID != "" && s.past.backingKeyID == ""
}

// PurgeDeletedKeysInput is empty.
type PurgeDeletedKeysInput struct{}

// PurgeDeletedKeysOutput names the places that could not be purged, each with the reason.
type PurgeDeletedKeysOutput struct{ Problems []string }

// purgeDeletedKeys does now what HSMs and the database do within an hour after a deletion.
func (s *KeyService) purgeDeletedKeys(ctx context.Context, _ *operation.Call, _ *PurgeDeletedKeysInput) (*PurgeDeletedKeysOutput, error) {
	clusters, err := s.Clusters.AllClusters(ctx)
	if err != nil {
		return nil, err
	}
	out := &PurgeDeletedKeysOutput{Problems: []string{}}
	for _, c := range clusters {
		for _, h := range c.Hsms {
			if !h.Member || c.ClusterCertificate == "" {
				continue
			}
			if err := s.purgeHsm(ctx, h.ID); err != nil {
				out.Problems = append(out.Problems, fmt.Sprintf("purging the files of HSM %s: %v", h.ID, err))
			}
		}
	}
	if err := s.Database.Purge(ctx); err != nil {
		out.Problems = append(out.Problems, fmt.Sprintf("purging the database files: %v", err))
	}
	return out, ctx.Err()
}

func (s *KeyService) purgeHsm(ctx context.Context, hsmID string) error {
	ctx, cancel := context.WithTimeout(ctx, hsmPurgeTime)
	defer cancel()
	remains, err := s.HSMs.Remains(ctx, hsmID, true)
	if err == nil && remains.Pending && remains.Failure != "" {
		return errors.New(remains.Failure)
	}
	return err
}
