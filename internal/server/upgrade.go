package server

import "context"

// finishUpgrade turns on this release's formats and features once no older node may serve.
func (n *node) finishUpgrade(ctx context.Context) error {
	finished, err := n.data.Node.FinishUpgrade(ctx)
	if finished {
		n.config.Log.Info("older versions can no longer use the database; " +
			"upgrade any stopped node, such as that of a disaster recovery site")
	}
	return err
}

// olderNodes reports whether nodes of the last release may still use the database.
func (i *core) olderNodes(ctx context.Context) (bool, error) {
	if i.data.Node == nil {
		return false, nil
	}

	finished, err := i.data.DB.UpgradeFinished(ctx)
	return !finished, err
}
