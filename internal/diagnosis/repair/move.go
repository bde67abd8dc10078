package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// Move describes the move of a key store to a restored cluster.
type Move struct {
	// Either Cluster or Backup is set. Subnets are optional, and apply to Backup.
	Cluster, Backup string
	Subnets         []string

	AllowMissingKeys bool
	KeepPassword     bool // KMS's password is valid in the restored cluster
}

// mover is a Move in progress.
type mover struct {
	outage
	Move

	source *types.Backup   // nil if it is unknown
	labels map[string]bool // see Admin.Labels; nil before the login

	warned       map[string]bool // the warnings that were printed
	leavesKeys   bool            // some keys may be missing in the restored cluster
	alreadyLost  map[string]bool // ARNs, for estimateMissingKeys
	backupFailed bool            // of the old cluster; another attempt would prolong the outage
}

// Move switches a key store to a restored cluster, and connects it. It does not change the old cluster.
func (r *Runner) Move(ctx context.Context, name string, options Move) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}

	m := &mover{
		outage:      outage{Runner: r, store: s},
		Move:        options,
		warned:      make(map[string]bool),
		alreadyLost: make(map[string]bool),
	}
	if err := m.findTarget(ctx); err != nil {
		return err
	}

	if m.Cluster == s.clusterID() {
		r.say("The key store already uses %s.", m.Cluster)
		if m.Backup != "" {
			r.say("To restore %s once more, specify other subnets with --subnet.", m.Backup)
		}
		if len(s.LoginFaults) > 0 && !m.KeepPassword {
			return r.ResetPassword(ctx, s.id(), false)
		}
		return r.Connect(ctx, s.id())
	}

	for _, step := range []func(context.Context) error{m.plan, m.restoreCluster, m.switchCluster} {
		if err := step(ctx); err != nil {
			return errors.Join(err, r.undoInterruption(ctx, s))
		}
	}

	r.report("Moved %s to %s.", s.name(), m.Cluster)
	if m.leavesKeys {
		defer r.say("To copy missing key material from other backups: %s", restoreCommand(m.Cluster))
	}
	return r.verify(ctx, s.id())
}

// undoInterruption reconnects a key store that a killed run left disconnected, if this run cannot finish.
func (r *Runner) undoInterruption(ctx context.Context, s store) error {
	if r.DryRun || ctx.Err() != nil || len(s.Obstacles)+len(s.LoginFaults) > 0 {
		return nil
	}
	if interrupted, err := r.wasInterrupted(ctx, s); !interrupted {
		return err
	}
	return r.Connect(ctx, s.id())
}

func (m *mover) plan(ctx context.Context) error {
	if m.KeepPassword && m.store.InService {
		return &Error{"the key store is in service, and its password cannot be tested in advance", "omit --keep-password"}
	}
	if err := m.checkPermissions(ctx); err != nil {
		return err
	}
	if !m.KeepPassword {
		if err := m.checkReach(ctx, m.store); err != nil {
			return err
		}
	}

	steps := []string{fmt.Sprintf("Make sure that %s has HSMs in two zones.", m.Cluster)}
	if m.Cluster == "" {
		steps[0] = fmt.Sprintf("Restore %s to a new cluster in %s.", m.Backup, strings.Join(m.Subnets, ", "))
	}
	if !m.KeepPassword {
		steps = append(steps, "Set a random kmsuser password in that cluster.")
	}
	if m.store.InService {
		steps = append(steps, stepOutage)
	}
	steps = append(steps, "Switch the key store to that cluster.", stepConnect)

	if err := m.checkKeys(ctx); err != nil {
		return err
	}
	return m.propose(ctx, m.store, true, steps...)
}

// switchCluster prepares and tests the restored cluster while the old one is still serving requests.
func (m *mover) switchCluster(ctx context.Context) error {
	if err := m.HSMs.Trust(ctx, m.Cluster, m.store.anchor()); err != nil {
		return err
	}

	if !m.KeepPassword {
		logOut, err := m.logIn(ctx, m.Cluster)
		if err != nil {
			return err
		}
		defer logOut()
	}

	if err := m.prepareTarget(ctx); err != nil {
		return err
	}

	return m.run(ctx, func(ctx context.Context) error {
		// KMS could create keys until now. Without a way back, they must not keep the others down.
		m.AllowMissingKeys = m.AllowMissingKeys || !m.canReturn()
		err := m.protectKeys(ctx)
		if err == nil {
			err = m.update(ctx, &m.Cluster)
		}
		if err != nil {
			m.admin = nil // is not logged in to the old cluster, to which the key store returns
		}
		return err
	})
}

// canReturn reports whether nothing is known to keep KMS from reconnecting to the old cluster.
func (m *mover) canReturn() bool {
	doubtful := m.store.InService && len(m.store.Doubts) > 0
	return len(m.store.Obstacles) == 0 && !doubtful && !m.store.HasLockout()
}

// prepareTarget sets kmsuser's password, once nothing is known to keep KMS from using the cluster.
func (m *mover) prepareTarget(ctx context.Context) (err error) {
	if m.store, err = m.recheck(ctx, m.store); err != nil {
		return err
	}
	if err := errors.Join(m.checkTarget(ctx), m.checkPermissions(ctx)); err != nil {
		return err
	}

	if m.admin != nil {
		if m.labels, err = m.admin.Labels(ctx); err != nil {
			return fmt.Errorf("listing the keys of %s: %w", m.Cluster, err)
		}
	}
	if err := m.protectKeys(ctx); err != nil || m.admin == nil {
		return err
	}

	if err := m.setPassword(ctx, m.Cluster); err != nil {
		return err
	}
	return m.HSMs.TryPassword(ctx, m.Cluster, m.password)
}

func (m *mover) checkTarget(ctx context.Context) error {
	target, err := m.examineTarget(ctx)
	if err != nil {
		return err
	}

	reasons := target.Obstacles
	if state := target.Cluster.Value.State; state != types.ClusterStateActive {
		reasons = append(reasons, fmt.Sprintf("It is %s.", state))
	}
	if len(activeZones(target.Cluster.Value)) < requiredZones {
		reasons = append(reasons, "It does not have active HSMs in two zones.")
	}
	if m.store.InService {
		reasons = slices.Concat(reasons, target.Doubts, target.FailedChecks)
	}
	return refuse("the key store was not moved, because it might not connect to "+m.Cluster, reasons)
}

// examineTarget examines the key store as it would be after the move.
func (m *mover) examineTarget(ctx context.Context) (store, error) {
	moved := m.store.Entry
	moved.CloudHsmClusterId = &m.Cluster
	moved.ConnectionState = disconnected

	target, err := m.examine(ctx, moved)
	if err == nil && target.Cluster.Value == nil {
		err = fmt.Errorf("%s cannot be described", m.Cluster)
	}
	return target, err
}
