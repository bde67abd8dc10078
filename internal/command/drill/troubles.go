package drill

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/diagnosis"
)

// troubles returns the situations that package diagnosis describes.
func troubles() (all []*Situation) {
	for _, t := range diagnosis.Troubles {
		one := &Situation{
			Name: t.ID, Page: t.Manual(), Pager: pagerDecrypt, Code: t.Code, effect: closes, part: users,
			Hints: append([]string{"The key store is FAILED. Check its ConnectionErrorCode."}, t.Hints...),
			cause: func(ctx context.Context, s *Site) error { return s.bring(ctx, t) },
		}
		if t.Code == "" {
			one.effect, one.Hints[0] = cuts, "The key store is CONNECTED. Check the failing call's error message."
		}
		if t.Link == diagnosis.LinkNetwork {
			one.part = network
		}
		if t.Keyless {
			one.Keyless, one.alone, one.chosenOnly, one.Pager = true, true, true, "The key store cannot be used"
		}
		all = append(all, one)
	}
	return all
}

// bring causes a trouble. If the key store stays connected, it waits until KMS has noticed.
func (s *Site) bring(ctx context.Context, t diagnosis.Trouble) error {
	var calls []call
	for _, c := range t.Cause {
		one := call{Operation: c.Operation}
		if err := json.Unmarshal(c.Input, &one.Input); err != nil {
			return err
		}
		calls = append(calls, one)
	}
	if err := s.follow(ctx, calls...); err != nil || t.Message == "" {
		return err
	}
	return await(ctx, "KMS to detect the failure", stateTimeout, func() (bool, error) {
		err := s.use(ctx)
		return err != nil && strings.Contains(err.Error(), t.Message), ctx.Err()
	})
}

// logIn leaves a shell behind in which kmsuser is logged in. With a wrong password, it tries others until the HSM, or each, locks the user.
func logIn(ctx context.Context, r *repair, in input) error {
	if in.Password == "$NEW" {
		return r.cli.forgetShell(ctx, in.ClusterId, loginKmsuser(r.password))
	}
	if !in.EveryHsm {
		return r.cli.lock(ctx, in.ClusterId, "")
	}
	for _, h := range activeHSMs(r.before) {
		if err := r.cli.lock(ctx, in.ClusterId, aws.ToString(h.EniIp)); err != nil {
			return err
		}
	}
	return nil
}
