package installation

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/operator"
)

// RootKeyInterval is the time between two looks at the stored root key. Commands change root.key without notifying the server.
const RootKeyInterval = 2 * time.Second

// RootKeeper rotates the root key, and records changes of its seals. It implements operator.RootKey.
type RootKeeper struct {
	data    *Installation
	watch   *sealWatch
	changed chan struct{}          // capacity 1
	problem atomic.Pointer[string] // of the last attempt in this process, or nil
}

// OpenRootKeeper looks at the seals for the first time. dir is for KnownSealsFile, and may be empty.
func (i *Installation) OpenRootKeeper(ctx context.Context, dir Dir) (*RootKeeper, error) {
	watch, err := i.watchSeals(ctx, dir)
	return &RootKeeper{data: i, watch: watch, changed: make(chan struct{}, 1)}, err
}

// Run continues rotations and records changes of seals, until ctx ends. Only one process may call it at a time.
func (k *RootKeeper) Run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := k.catchUp(ctx); err == nil || ctx.Err() != nil {
			k.problem.Store(nil)
		} else if last := k.problem.Swap(new(err.Error())); last == nil || *last != err.Error() {
			k.data.config.Log.Error("following changes of the root key failed", "error", err)
		}
		select {
		case <-k.changed:
		case <-time.After(RootKeyInterval):
		case <-ctx.Done():
		}
	}
}

func (k *RootKeeper) catchUp(ctx context.Context) error {
	seals, err := k.data.CurrentSeals(ctx)
	if err != nil {
		return err
	}
	k.watch.look(ctx)
	if err := k.data.KeepSpare(ctx, seals); err != nil {
		return err
	}
	return errors.Join(k.data.RecordSeals(ctx, seals), k.data.ContinueRotation(ctx, seals))
}

// Rotate implements operator.RootKey.
func (k *RootKeeper) Rotate(ctx context.Context, adopt bool) (*rootkey.Seals, error) {
	seals, err := k.data.RotateRootKey(ctx, adopt)
	for cause, remedy := range map[error]string{
		rootkey.ErrNoPublicKey: "Repeat the command with each of these seals (--seal-key, --seal-passphrase-file or --seal), or remove them.",
		rootkey.ErrSealRemoved: "Restart keyward with one of its seals, and try again.",
		rootkey.ErrLacksSecret: "Run keyward admin restore-root-key, or restart the nodes after a restore of their database.",
		ErrUnsealedNodes:       "Restart it with one of the seals, and try again.",
	} {
		if errors.Is(err, cause) {
			return nil, fault.New("InvalidStateException", "The root key was not changed: %v. %s", err, remedy)
		}
	}
	delay.Wake(k.changed)
	return seals, err
}

// Progress implements operator.RootKey.
func (k *RootKeeper) Progress(ctx context.Context) (finished int, problem *string, err error) {
	r, err := k.data.DB.Rotation(ctx)
	return r.Finished, k.problem.Load(), err
}

// State implements operator.RootKey.
func (k *RootKeeper) State(ctx context.Context) (state operator.SealState, err error) {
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
		Seals: seals.List(), Added: added, Risk: SealRisk(seals.List()),
		Newest: seals.Goal(), Finished: r.Finished, Rotated: r.Ended, Problem: k.problem.Load(),
	}, err
}

// Follow reads a new secret at once, while this node's seal is still in the list. It calls stop if the node is too late for that.
func (k *RootKeeper) Follow(ctx context.Context, stop func(error)) {
	// After other errors, the root key reads the secret when it is needed.
	if _, err := k.data.CurrentSeals(ctx); errors.Is(err, rootkey.ErrSealRemoved) || errors.Is(err, rootkey.ErrLacksSecret) {
		stop(err)
	}
	k.watch.look(ctx)
	delay.Wake(k.changed)
}
