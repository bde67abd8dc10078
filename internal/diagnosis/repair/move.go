package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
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
	labels map[string]bool // of the restored cluster's keys; nil if they are unknown
	exempt map[string]bool // ARNs of the KMS keys whose key material may be missing
}

// Move switches a key store to a restored cluster, and connects it. It does not change the old cluster.
func (r *Runner) Move(ctx context.Context, name string, options Move) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}

	m := &mover{outage: outage{Runner: r, store: s}, Move: options, exempt: make(map[string]bool)}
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

	if _, hidden, err := gather.StoreKeys(ctx, m.AWS, m.store.id()); err != nil {
		m.say("Warning: the key store's keys cannot be checked: %v.", err)
	} else if hidden > 0 {
		m.say("Warning: you may not describe %d of the account's KMS keys, so they cannot be checked.", hidden)
	}

	// Keys may have been added to an existing cluster, so only its HSMs can tell what it lacks.
	if m.Cluster == "" || m.KeepPassword || m.AllowMissingKeys {
		if err := m.checkKeys(ctx, m.store.is(connected)); err != nil {
			return err
		}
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
		m.AllowMissingKeys = m.AllowMissingKeys || m.store.checkReconnect() != nil || m.store.HasLockout()
		err := m.checkKeys(ctx, false)
		if err == nil {
			err = m.update(ctx, &m.Cluster)
		}
		if err != nil {
			m.admin = nil // is not logged in to the old cluster, to which the key store returns
		}
		return err
	})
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
	if err := m.checkKeys(ctx, m.store.is(connected)); err != nil || m.admin == nil {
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
		reasons = append(reasons, target.Doubts...)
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

// checkKeys names the KMS keys that the move would make unavailable, and fails unless that is allowed.
func (m *mover) checkKeys(ctx context.Context, isConnected bool) error {
	allowed := m.AllowMissingKeys || m.isBestCopy()

	keys, _, err := gather.StoreKeys(ctx, m.AWS, m.store.id())
	if err != nil && !allowed {
		return m.missingKeys(fmt.Sprint("listing the key store's keys: ", err))
	}

	missing := false
	for _, key := range keys {
		if m.exempt[*key.Arn] || !m.lacks(key) {
			continue
		}

		m.exempt[*key.Arn] = true
		if alreadyLost := isConnected && key.KeyState == kmstypes.KeyStateUnavailable; !alreadyLost {
			missing = true
			m.say("Warning: after the move, the key material of %s would be missing.", *key.Arn)
		}
	}

	if missing && !allowed {
		return m.missingKeys("the key store was not moved, because these keys would become Unavailable")
	}
	return nil
}

// isBestCopy reports whether the old cluster is deleted, and no backup is newer than the restored one.
func (m *mover) isBestCopy() bool {
	return m.store.Cluster.Value == nil && m.source != nil && *m.source.BackupId == *m.store.Backups.Value[0].BackupId
}

func (m *mover) lacks(key kmstypes.KeyMetadata) bool {
	if m.labels != nil {
		return !m.labels[*key.Arn]
	}
	return m.source == nil || aws.ToTime(key.CreationDate).After(aws.ToTime(m.source.CreateTimestamp))
}

func (m *mover) missingKeys(reason string) error {
	flags := []string{"--cluster", m.Cluster, "--allow-missing-keys"}
	if m.Cluster == "" {
		flags = []string{"--backup", m.Backup, "--allow-missing-keys"}
	}
	return &Error{reason, "use a newer backup; or to move anyway: " + m.store.command(diagnosis.ProcedureMove, flags...)}
}
