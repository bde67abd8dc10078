package installation

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

// version identifies everything in an installation that is worth a backup. All nodes compute the
// same one.
type version struct {
	Records sqlstore.Fingerprint // see Installation.RecordsFingerprint
	Others  sqlstore.Fingerprint // the root key, the clusters, and the users and keys in HSMs
}

// RecordsFingerprint covers the records of KMS, IAM, key stores and networks, and the settings that
// are worth a backup. It also works on a backup's copy of the database.
func (i *Installation) RecordsFingerprint(ctx context.Context) (sqlstore.Fingerprint, error) {
	keys, err := i.DB.KeysFingerprint(ctx)
	if err != nil {
		return 0, err
	}

	state, err := i.DB.StateFingerprint(ctx, isConfiguration)
	return keys + state, err
}

// isConfiguration reports whether a change of a setting is worth a backup.
func isConfiguration(setting string) bool {
	return sealedsetting.Is(setting) || setting == EnclaveRootsSetting ||
		setting == sqlstore.ReplacementSetting || setting == cloudtrail.LimitsSetting ||
		setting == sqlstore.TestMarkSetting
}

// readVersion scans the database. manifests are those of the running clusters.
func (i *Installation) readVersion(ctx context.Context, manifests []*hsmproto.Manifest) (version, error) {
	records, recordsErr := i.RecordsFingerprint(ctx)
	rootKey, rootKeyErr := i.rootKeyFingerprint(ctx)
	clusters, clustersErr := i.clustersFingerprint(ctx)

	v := version{Records: records, Others: rootKey + clusters + sumOfDigests(manifests)}
	return v, errors.Join(recordsErr, rootKeyErr, clustersErr)
}

func (i *Installation) rootKeyFingerprint(ctx context.Context) (sqlstore.Fingerprint, error) {
	seals, err := i.storedSeals(ctx)
	if err != nil {
		return 0, err
	}

	rotation, err := i.DB.Rotation(ctx)
	return sqlstore.FingerprintOf(seals, int64(rotation.Finished)), err
}

// clustersFingerprint covers only the fields that users control, because backups modify the
// records of clusters and cluster backups themselves.
func (i *Installation) clustersFingerprint(ctx context.Context) (sqlstore.Fingerprint, error) {
	clusters, err := fault.SkipCorrupted(i.DB.CloudHSM().AllClusters(ctx))
	if err != nil {
		return 0, err
	}
	backups, err := fault.SkipCorrupted(i.DB.CloudHSM().AllBackups(ctx))
	if err != nil {
		return 0, err
	}

	var configured []any
	for _, c := range clusters {
		configured = append(configured, c.ID, c.Serving(), c.ClusterCertificate, c.RetentionDays, c.Tags)
		for _, h := range c.Hsms {
			configured = append(configured, h.ID)
		}
	}
	for _, b := range backups {
		// A restore that lacked a RestoreBackup would go on to delete the cluster backup.
		pending := b.State == types.BackupStatePendingDeletion
		if pending || b.NeverExpires || b.Policy != "" || len(b.Tags) > 0 || b.SourceBackup != "" {
			configured = append(configured, b.ID, b.State, b.NeverExpires, b.Policy, b.Tags)
		}
	}

	text, err := json.Marshal(configured)
	return sqlstore.FingerprintOf(text), err
}

func sumOfDigests(manifests []*hsmproto.Manifest) (sum sqlstore.Fingerprint) {
	for _, m := range manifests {
		sum += sqlstore.FingerprintOf(m.Digest)
	}
	return sum
}
