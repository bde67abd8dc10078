package server

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/installation"
	"keyward/internal/installation/losses"
	"keyward/internal/nodes/follow"
	"keyward/internal/storage/sqlstore"
)

// firstPollTimeout limits how long a start waits until the caches can be used.
const firstPollTimeout = 10 * time.Second

// openWitness must be called before the first poll.
func (n *node) openWitness(ctx context.Context) error {
	w, err := losses.OpenWitness(ctx, n.data, n.config.OutageDir, n.config.Log)
	if err != nil {
		return err
	}
	n.onClose(w.Close)
	n.background(w.Run)
	return nil
}

// openFollower keeps the caches up to date with the changes of other nodes.
func (n *node) openFollower(ctx context.Context) error {
	moved := n.whenSet(installation.OffsetSetting, n.followClock)
	restored := n.whenSet(installation.RestoredKeysSetting, func(context.Context) { n.stores.StartInventories() })
	sealed := n.whenSet(installation.RootKeySetting, func(ctx context.Context) { n.rootKey.Follow(ctx, n.fail) })
	closed := settingCache{installation.ClosedSetting, make(chan struct{}, 1)}
	checked := settingCache{installation.CheckRoundSetting, n.selfCheck.Changed}
	replaced := settingCache{sqlstore.ReplacementSetting, n.replacer.changed}
	caches := []follow.Cache{n.identity, n.keys, n.enclaves, moved, closed, restored, sealed, checked, replaced, n.fleet, watchers{n}}
	if n.loader != nil {
		caches = append(caches, n.loader)
	}
	n.data.Node.SetGrace(n.config.OutageGrace)
	n.follower = follow.New(follow.Config{
		Log: n.data.Node.ChangeLog(), Caches: caches,
		Changed: n.noteAll, Nodes: n.countNodes, Removed: n.fail, Grace: n.config.OutageGrace, Logger: n.config.Log,
	})
	n.caches = n.follower
	close(n.following)
	n.background(n.follower.Run)
	n.background(func(ctx context.Context) { n.followClosing(ctx, closed.changed) })
	ctx, cancel := context.WithTimeout(ctx, firstPollTimeout)
	defer cancel()
	for {
		err := n.follower.Fresh(ctx)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && err != nil {
			return follow.ErrStale
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// settingCache is the follow.Cache of a setting that changes while nodes run.
type settingCache struct {
	name    string
	changed chan struct{} // capacity 1
}

// Forget implements follow.Cache.
func (c settingCache) Forget(kind, ref string) bool {
	if kind == sqlstore.SettingKind && ref == c.name {
		delay.Wake(c.changed)
	}
	return kind == sqlstore.SettingKind
}

// ForgetAll implements follow.Cache.
func (c settingCache) ForgetAll() { delay.Wake(c.changed) }

// whenSet returns a cache that calls run in the background after each change of a setting.
func (n *node) whenSet(name string, run func(context.Context)) settingCache {
	c := settingCache{name, make(chan struct{}, 1)}
	n.background(func(ctx context.Context) {
		for {
			select {
			case <-c.changed:
				run(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
	return c
}

// awaitFresh is Follower.Fresh for key stores, which connect in the background before the follower has opened.
func (n *node) awaitFresh(ctx context.Context) error {
	select {
	case <-n.following:
		return n.follower.Fresh(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// storesGrace implements keystore.Grace. There is no grace before the follower has opened.
type storesGrace struct{ n *node }

// InGrace implements keystore.Grace.
func (g storesGrace) InGrace() bool { return g.GraceLeft() > 0 && g.n.follower.InGrace() }

// GraceLeft implements keystore.Grace.
func (g storesGrace) GraceLeft() time.Duration {
	select {
	case <-g.n.following:
		return g.n.follower.GraceLeft()
	default:
		return 0
	}
}
