package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// checkKeys names the KMS keys that the move would make unusable. Unless that is allowed, it fails if
// there are any, or if it cannot tell.
func (m *mover) checkKeys(ctx context.Context) error {
	missing, err := m.findMissingKeys(ctx)
	if errors.Is(err, errUnsupported) {
		missing, err = m.estimateMissingKeys(ctx)
	}

	for _, name := range keyNames(missing) {
		m.warnOnce("after the move, %s would have no usable key material.", name)
	}
	m.leavesKeys = err != nil || !missing.Empty()

	switch allowed := m.AllowMissingKeys || m.isBestCopy(); {
	case !allowed && !missing.Empty():
		return m.reject("these keys would stop working", "use a newer backup")
	case !allowed && err != nil:
		return m.reject(fmt.Sprint("its keys could not be checked: ", err), "fix the cause")
	case err != nil:
		m.warnOnce("the key store's keys could not be checked: %v", err)
	}
	return nil
}

// protectKeys is checkKeys, but also backs up the keys that are left behind, so that they can be
// restored to the new cluster.
func (m *mover) protectKeys(ctx context.Context) error {
	if err := m.checkKeys(ctx); err != nil {
		return err
	}

	old := m.store.Cluster.Value
	if !m.leavesKeys || m.backupFailed || old == nil || len(activeZones(old)) == 0 {
		return nil
	}
	if _, err := m.backUp(ctx, m.store, nil); err != nil {
		m.backupFailed = true
		m.warnOnce("keep the old cluster, which may have the only copy of some keys: %v", err)
	}
	return nil
}

func (m *mover) findMissingKeys(ctx context.Context) (missing diagnosis.KeySet, err error) {
	in := struct {
		CustomKeyStoreId    string
		ClusterId, BackupId *string
		DisabledLabels      []string
	}{CustomKeyStoreId: m.store.id()}

	if m.Cluster != "" {
		in.ClusterId = &m.Cluster
	} else {
		in.BackupId = &m.Backup
	}
	for label, usable := range m.labels {
		if !usable && strings.HasPrefix(label, "arn:") { // applications may have thousands of others
			in.DisabledLabels = append(in.DisabledLabels, label)
		}
	}

	err = m.call(ctx, "CompareKeyMaterial", &in, &missing)
	return missing, err
}

// estimateMissingKeys relies on labels or dates, for a server that cannot compare key material.
func (m *mover) estimateMissingKeys(ctx context.Context) (missing diagnosis.KeySet, err error) {
	if m.Cluster != "" && !m.KeepPassword && m.admin == nil {
		m.warnOnce("the keys in %s can be checked only after the login.", m.Cluster)
		return missing, nil
	}

	keys, hidden, err := gather.StoreKeys(ctx, m.AWS, m.store.id())
	for _, key := range keys {
		// After the disconnection, all keys are Unavailable.
		if m.store.is(connected) && !m.owned && key.KeyState == types.KeyStateUnavailable {
			m.alreadyLost[*key.Arn] = true
		}
		if !m.alreadyLost[*key.Arn] && m.lacks(key) {
			missing.Keys = append(missing.Keys, diagnosis.NamedKey{KeyArn: *key.Arn})
		}
	}

	if hidden > 0 {
		err = fmt.Errorf("%d of the account's KMS keys could not be described", hidden)
	}
	return missing, err
}

func (m *mover) lacks(key types.KeyMetadata) bool {
	if m.labels != nil {
		return !m.labels[*key.Arn]
	}
	return m.source == nil || aws.ToTime(key.CreationDate).After(aws.ToTime(m.source.CreateTimestamp))
}

// isBestCopy reports whether the old cluster is deleted, and no backup is newer than the restored one.
func (m *mover) isBestCopy() bool {
	deleted := m.store.Cluster.Known() && m.store.Cluster.Value == nil
	backups := m.store.Backups.Value
	return deleted && m.source != nil && len(backups) > 0 && *m.source.BackupId == *backups[0].BackupId
}

func (m *mover) warnOnce(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !m.warned[text] {
		m.warned[text] = true
		m.say("Warning: %s", text)
	}
}

func (m *mover) reject(reason, advice string) error {
	flags := []string{"--cluster", m.Cluster, "--allow-missing-keys"}
	if m.Cluster == "" {
		flags = []string{"--backup", m.Backup, "--allow-missing-keys"}
	}

	return &Error{
		Reason: "the key store was not moved, because " + reason,
		Hint:   advice + "; or to move anyway: " + m.store.command(diagnosis.ProcedureMove, flags...),
	}
}
