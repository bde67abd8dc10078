package installation

import (
	"context"

	"keyward/internal/diagnosis"
)

// rollout describes the nodes' rolling upgrade. It returns nil if that is finished.
func (i *Installation) rollout(ctx context.Context) (*diagnosis.Rollout, error) {
	if finished, err := i.DB.UpgradeFinished(ctx); finished || err != nil {
		return nil, err
	}

	nodes, err := i.Node.OlderNodes(ctx)
	if err != nil {
		return nil, err
	}

	rollout := new(diagnosis.Rollout)
	for _, node := range nodes {
		rollout.Older = append(rollout.Older, diagnosis.OlderNode(node))
	}
	return rollout, nil
}
