package setup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/installation"
	"keyward/internal/systemd"
)

const nodesTimeout = time.Minute

// checkFormerNodes keeps a restore on a former node from losing the nodes' changes, and from
// becoming a second live installation beside them.
func (h *host) checkFormerNodes(ctx context.Context) error {
	if h.Restore == "" || !HasMoved(string(h.data)) {
		return nil
	}

	closed, err := h.nodesClosedSince(ctx)
	override := "; to accept the loss instead, stop all nodes and run: rm " + h.data.Path(installation.NodeEnvFile)

	switch {
	case err != nil: // a lost database is a reason to restore
		h.warn("Stop all other nodes. This backup may lack their changes, but their database cannot be read: %v", err)
	case closed == "":
		return &Error{
			errors.New("the nodes' installation is still open, so this backup may lack its newest keys"),
			"start a node, and follow \"Go back\" in " + nodeGuide + override,
		}
	case closed != h.restore.report.ClosedAt:
		return &Error{
			fmt.Errorf("%s is not the final backup of the nodes, which were closed at %s", h.restore.file, closed),
			"specify the file that keyward admin backup --close wrote then" + override,
		}
	}
	return nil
}

func (h *host) nodesClosedSince(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nodesTimeout)
	defer cancel()

	node, err := systemd.Find(ctx, h.Schema, systemd.Node)
	if err != nil {
		return "", err
	}
	return closedSince(ctx, node)
}
