package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// rootKeyInterval is the time between two looks at the stored root key. Commands change root.key without notifying the server.
const rootKeyInterval = 2 * time.Second

// rootKey rotates the root key, and records changes of its seals. It implements operator.RootKey.
type rootKey struct {
	*core
	changed chan struct{}          // capacity 1
	problem atomic.Pointer[string] // of the last attempt in this process, or nil
}

func (i *core) openRootKey(ctx context.Context) error {
	i.rootKey = &rootKey{core: i, changed: make(chan struct{}, 1)}
	i.alone("root", i.work.whileOpen(i.rootKey.run))
	if i.data.Node == nil {
		return nil
	}
	return i.data.Node.NoteSeal(ctx, i.data.Root.Opener())
}

func (k *rootKey) wake() { delay.Wake(k.changed) }

func (k *rootKey) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := k.catchUp(ctx); err == nil || ctx.Err() != nil {
			k.problem.Store(nil)
		} else if last := k.problem.Swap(new(err.Error())); last == nil || *last != err.Error() {
			k.common.Log.Error("following changes of the root key failed", "error", err)
		}
		select {
		case <-k.changed:
		case <-time.After(rootKeyInterval):
		case <-ctx.Done():
		}
	}
}

func (k *rootKey) catchUp(ctx context.Context) error {
	seals, err := k.data.CurrentSeals(ctx)
	if err != nil {
		return err
	}
	k.sealWatch.look(ctx)
	if err := k.data.KeepSpare(ctx, seals); err != nil {
		return err
	}
	return errors.Join(k.data.RecordSeals(ctx, seals), k.data.ContinueRotation(ctx, seals))
}

// Rotate implements operator.RootKey.
func (k *rootKey) Rotate(ctx context.Context, adopt bool) (*rootkey.Seals, error) {
	seals, err := k.data.RotateRootKey(ctx, adopt)
	for cause, remedy := range map[error]string{
		rootkey.ErrNoPublicKey:         "Repeat the command with each of these seals (--seal-key, --seal-passphrase-file or --seal), or remove them.",
		rootkey.ErrSealRemoved:         "Restart keyward with one of its seals, and try again.",
		rootkey.ErrLacksSecret:         "Run keyward admin restore-root-key, or restart the nodes after a restore of their database.",
		installation.ErrEarlierNodes:   "Upgrade all nodes, and try again.",
		installation.ErrUnprovingNodes: "Upgrade all nodes, and try again.",
		installation.ErrUnsealedNodes:  "Restart it with one of the seals, and try again.",
	} {
		if errors.Is(err, cause) {
			return nil, fault.New("InvalidStateException", "The root key was not changed: %v. %s", err, remedy)
		}
	}
	k.wake()
	return seals, err
}

// Progress implements operator.RootKey.
func (k *rootKey) Progress(ctx context.Context) (finished int, problem *string, err error) {
	r, err := k.data.DB.Rotation(ctx)
	return r.Finished, k.problem.Load(), err
}

// State implements operator.RootKey.
func (k *rootKey) State(ctx context.Context) (state operator.SealState, err error) {
	seals, err := k.data.CurrentSeals(ctx)
	if err != nil {
		return state, err
	}
	added, err := k.data.SealDates(ctx)
	if err != nil {
		return state, err
	}
	r, err := k.data.DB.Rotation(ctx)
	return operator.SealState{
		Seals: seals.List(), Added: added, Risk: installation.SealRisk(seals.List()),
		Newest: seals.Goal(), Finished: r.Finished, Rotated: r.Ended, Problem: k.problem.Load(),
	}, err
}

// followRootKey reads each new secret at once, while this node's seal is still in the list. It stops a node that is too late for that.
func (n *node) followRootKey(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		// After other errors, the root key reads the secret when it is needed.
		if _, err := n.data.CurrentSeals(ctx); errors.Is(err, rootkey.ErrSealRemoved) || errors.Is(err, rootkey.ErrLacksSecret) {
			n.fail(err)
		}
		n.sealWatch.look(ctx)
		n.rootKey.wake()
	}
}
