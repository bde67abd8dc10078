package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
)

// Repair makes the key store work as before, whatever an operator has changed since. It reports every command, even if an
// operator would not have needed it. After an interruption it can be repeated.
func (s *Site) Repair(ctx context.Context, situations ...*Situation) error {
	if err := s.EndProcesses(); err != nil {
		return err
	}
	steps := []func(context.Context) error{
		s.repairKey, s.repairBackup, s.RestoreNetwork,
		s.deleteSpareClusters, // their HSMs count for the account's quota
		s.deleteBrokenHSMs,
		func(ctx context.Context) error {
			return s.heal(ctx, slices.ContainsFunc(situations, func(one *Situation) bool { return one.Name == "orphans" }))
		},
		s.deleteSpareClusters, s.deleteSpareHSMs,
		func(ctx context.Context) error { return s.Undo(ctx, situations...) },
	}
	if s.Before.External {
		steps = []func(context.Context) error{s.repairExternal}
	} else if s.noAdmin != nil {
		return s.noAdmin
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if lost, err := s.LostKeys(ctx); lost != "" || err != nil {
		s.report("# %s", terminal.Shell(lost)) // an operator deleted or disabled them
		return err
	}
	return nil
}

// Undo removes what situations leave behind in a key store that works again.
func (s *Site) Undo(ctx context.Context, situations ...*Situation) (err error) {
	for _, one := range situations {
		if one.undo != nil {
			err = errors.Join(err, one.undo(ctx, s))
		}
	}
	return err
}

// EndProcesses ends the background processes of a drill. It does not need a running installation.
func (s *Site) EndProcesses() error {
	return errors.Join(s.endBackground(load), s.endBackground(forgottenShell))
}

// repairKey enables the drill's key if it is disabled or pending deletion.
func (s *Site) repairKey(ctx context.Context) error {
	if s.Before.KeyARN == "" {
		return nil
	}
	found, err := s.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &s.Before.KeyARN})
	if _, deleted := errors.AsType[*types.NotFoundException](err); deleted {
		s.Before.KeyARN = "" // nothing can decrypt the ciphertext again
		return nil
	}
	if err != nil {
		return err
	}
	if found.KeyMetadata.KeyState == types.KeyStatePendingDeletion {
		if err := s.do(ctx, diagnosis.AWSCall("kms", "CancelKeyDeletion", "KeyId", s.Before.KeyARN)); err != nil {
			return err
		}
	} else if found.KeyMetadata.KeyState != types.KeyStateDisabled {
		return nil
	}
	return s.do(ctx, diagnosis.AWSCall("kms", "EnableKey", "KeyId", s.Before.KeyARN))
}

// heal does what the doctor says until the key store works and nothing is left to do. If a plan fails or does not help, it replaces the
// cluster, with the newest backup and at last with the one from before the drill. It deletes the material of deleted keys only on demand.
func (s *Site) heal(ctx context.Context, deleteOrphans bool) error {
	resorts := []func(context.Context) error{s.replaceCluster, s.restoreCluster}
	done := make(map[string]bool)
	var failed error // the latest attempt
	for {
		plan, err := s.awaitPlan(ctx, deleteOrphans)
		if err != nil {
			return err
		}
		text := fmt.Sprint(plan)
		if slices.ContainsFunc(plan, func(c call) bool { return c.Operation == "CreateCluster" }) {
			text = "a cluster from a backup" // if it lacks a key too, its own backups would be tried without end
		}
		if len(plan) > 0 && !done[text] {
			done[text] = true
			if failed = s.follow(ctx, plan...); failed == nil || errors.Is(failed, errProcedure) {
				continue // a failed connection may have revealed another fault
			}
		} else if problem, err := s.recover(ctx); problem == "" || err != nil {
			return err
		}
		if len(resorts) == 0 {
			return errors.Join(errors.New("the key store cannot be repaired"), failed)
		}
		failed, resorts = resorts[0](ctx), resorts[1:]
	}
}

// awaitPlan returns the doctor's plan. If HSMs are missing, it waits for one, because the doctor has no call to offer while a cluster elects a leader.
func (s *Site) awaitPlan(ctx context.Context, deleteOrphans bool) (plan []call, err error) {
	err = await(ctx, "the doctor's next step", recoveryTimeout, func() (bool, error) {
		if plan, err = s.plan(ctx, deleteOrphans); len(plan) > 0 || err != nil {
			return true, err
		}
		problem, err := s.lacksHSMs(ctx)
		return problem == "", err
	})
	if errors.Is(err, performer.ErrLate) {
		err = nil
	}
	return plan, err
}

// recoveryTimeout is how long a connected key store may need to reach its HSMs again.
const recoveryTimeout = 10 * time.Second

// recover waits until the key store can be used. It returns what does not work.
func (s *Site) recover(ctx context.Context) (problem string, err error) {
	err = await(ctx, "the key store to recover", recoveryTimeout, func() (bool, error) {
		problem, err = s.fails(ctx)
		return problem == "", err
	})
	if errors.Is(err, performer.ErrLate) {
		err = nil
	}
	return problem, err
}
