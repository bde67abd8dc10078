package setup

import (
	"context"
	"os"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// pendingLimitFile exists from before setup creates an installation until it has limited its
// backups. An interrupted run would otherwise leave an installation that looks like an older one.
const pendingLimitFile = "/etc/keyward/new-installation"

// limitsBackups reports whether the installation is new. Others keep their retention.
func (h *host) limitsBackups() bool {
	return h.Restore == "" && (!h.existing || exists(pendingLimitFile))
}

func (h *host) noteNewInstallation() error {
	if !h.limitsBackups() {
		return os.RemoveAll(pendingLimitFile)
	}
	return h.writeConfig(pendingLimitFile, 0o644, nil)
}

func describeBackupLimit() string {
	return "backups keep the newest " + diagnosis.Size(diagnosis.UsualBackupLimit) + " of audit events"
}

func (h *host) limitBackups(ctx context.Context) (change string, err error) {
	owner, _, err := h.connect(ctx)
	if err != nil {
		return "", err
	}
	client := operatorclient.New(owner)

	var current operator.GetTrailRetentionOutput
	if err := client.Call(ctx, "GetTrailRetention", &operator.GetTrailRetentionInput{}, &current); err != nil {
		return "", err
	}

	if current.ChangedTime == nil {
		in := operator.PutTrailRetentionInput{BackupBytes: new(int64(diagnosis.UsualBackupLimit))}
		if err := client.Call(ctx, "PutTrailRetention", &in, nil); err != nil {
			return "", err
		}
		change = describeBackupLimit()
	}
	return change, os.RemoveAll(pendingLimitFile)
}
