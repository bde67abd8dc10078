package installation

import (
	"context"
	"errors"

	"keyward/internal/base/rootkey"
)

// SealInUse reports whether a running server, or any running node, started with a seal.
func (c Config) SealInUse(ctx context.Context, seals *rootkey.Seals, id int) (bool, error) {
	if c.Database != "" {
		return c.sealInUseByNodes(ctx, seals, id)
	}

	request, err := seals.Key().Seal(forOpener, nil)
	if err != nil {
		return false, err
	}

	reply, err := ask(ctx, Dir(c.Data), request)
	if errors.Is(err, ErrNoListener) || errors.Is(err, errUnanswered) {
		return false, nil
	}
	return reply.Opener == id, err
}

func (c Config) sealInUseByNodes(ctx context.Context, seals *rootkey.Seals, id int) (bool, error) {
	others := []int{} // includes removed seals, with which a node may still be running
	for other := 1; other <= seals.Last(); other++ {
		if other != id {
			others = append(others, other)
		}
	}

	node, err := shared{Config: c}.join(ctx)
	if err != nil {
		return false, err
	}
	users, err := node.NodesWithOtherSeals(ctx, others)
	return users > 0, errors.Join(err, node.Close())
}
