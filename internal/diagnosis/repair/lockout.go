package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
)

// replaceLockedHSMs unlocks kmsuser while KMS stays logged in. Each HSM counts failed logins for
// itself, and a new one starts at zero.
func (r *Runner) replaceLockedHSMs(ctx context.Context, s store) error {
	force := "to reset the password with a short outage: " + s.command(diagnosis.ProcedureResetPassword, "--force")

	locked, known := s.LockedHSMs()
	switch {
	case !known:
		reason := "cannot determine on which HSMs kmsuser is locked; that requires responsive HSMs, " +
			"keyward:ListHsmUsers and cloudhsm:DescribeClusters"
		return &Error{reason, force}
	case s.Use.Value != nil:
		return &Error{s.failure(s.Use.Value).Error(), "run keyward doctor to find the cause; or " + force}
	case !s.Use.Known():
		return &Error{ErrUntested.Error(), "allow kms:GenerateRandom and run the command again; or " + force}
	case len(locked) == 0:
		r.say("No problem with the kmsuser login was found. To reset the password anyway, add --force.")
		return r.conclude(ctx, s)
	}

	var steps []string
	for _, hsm := range locked {
		steps = append(steps,
			fmt.Sprintf("Add an HSM in %s.", *hsm.AvailabilityZone),
			fmt.Sprintf("Delete %s, on which kmsuser is locked. The key store stays connected.", *hsm.HsmId))
	}
	if err := r.propose(ctx, s, true, steps...); err != nil {
		return err
	}

	for _, hsm := range locked {
		if err := r.replaceHSM(ctx, s, hsm); err != nil {
			return &Error{fmt.Sprintf("replacing %s: %v", *hsm.HsmId, err), "run the command again; or " + force}
		}
	}

	s, err := r.inspect(ctx, s.id())
	if err != nil {
		return err
	}
	if locked, known := s.LockedHSMs(); !known || len(locked) > 0 {
		return errors.New("the HSMs were replaced, but kmsuser may still be locked on some HSMs")
	}
	return r.verify(ctx, s.id())
}

func (r *Runner) replaceHSM(ctx context.Context, s store, old types.Hsm) error {
	s, locked, err := r.isStillLocked(ctx, s, old)
	if err != nil || !locked {
		return err
	}
	if err := r.addReplacement(ctx, s, old); err != nil {
		return err
	}

	if s, locked, err = r.isStillLocked(ctx, s, old); err != nil || !locked {
		return err
	}

	r.say("Deleting %s.", *old.HsmId)
	in := &cloudhsmv2.DeleteHsmInput{ClusterId: s.Entry.CloudHsmClusterId, HsmId: old.HsmId}
	if _, err := cloudhsmv2.NewFromConfig(r.AWS).DeleteHsm(ctx, in); err != nil {
		return err
	}

	_, err = r.performer().AwaitHSM(ctx, *old.HsmId, types.HsmStateDeleted)
	return err
}

// isStillLocked waits for the HSMs that any run is adding or deleting, and inspects the key store again.
func (r *Runner) isStillLocked(ctx context.Context, s store, hsm types.Hsm) (store, bool, error) {
	if _, err := r.performer().AwaitHSMs(ctx, s.clusterID(), 1); err != nil {
		return s, false, err
	}
	s, err := r.recheck(ctx, s)
	if err != nil {
		return s, false, err
	}

	locked, known := s.LockedHSMs()
	if !known || !s.Use.Known() || s.Use.Value != nil {
		return s, false, fmt.Errorf("the HSMs of %s have stopped responding", s.clusterID())
	}
	return s, slices.ContainsFunc(locked, func(h types.Hsm) bool { return *h.HsmId == *hsm.HsmId }), nil
}

// addReplacement returns once an HSM has an active replacement, which an earlier run may have added.
func (r *Runner) addReplacement(ctx context.Context, s store, old types.Hsm) error {
	mark := replacesMark + *old.HsmId

	for _, hsm := range s.Cluster.Value.Hsms {
		isNeighbor := *hsm.AvailabilityZone == *old.AvailabilityZone && *hsm.HsmId != *old.HsmId
		if !isNeighbor || hsm.State != types.HsmStateActive {
			continue
		}
		if added, err := r.hasMark(ctx, "CreateHsm", *hsm.HsmId, mark); err != nil || added {
			return err
		}
	}
	return r.addHSM(ctx, s.clusterID(), *old.AvailabilityZone, mark)
}

func (r *Runner) addHSM(ctx context.Context, cluster, zone, mark string) error {
	r.say("Adding an HSM in %s.", zone)

	_, err := r.create(ctx, mark, "CreateHsm", "ClusterId", cluster, "AvailabilityZone", zone)
	return err
}

// create creates a cluster or an HSM, waits until it is active, and returns its ID.
func (r *Runner) create(ctx context.Context, mark, operation string, input ...any) (string, error) {
	p := r.performer()
	p.AWS = r.marked(mark)
	p.AWS.RetryMaxAttempts = 1 // after a lost response, a retry would create another one
	return p.Do(ctx, diagnosis.AWSCall("cloudhsmv2", operation, input...), nil)
}
