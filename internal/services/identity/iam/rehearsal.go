package iam

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/api/wire/validation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// Step is a call of an IAM operation.
type Step struct {
	Operation *string
	Input     *string // its request members, as a JSON object
}

// Rehearse performs steps as the caller, and discards their changes. It returns the error of the first
// step that fails. If a step creates an access key, it returns that key's principal after the last step.
func Rehearse(
	ctx context.Context, s *identity.Service, c *operation.Call, steps []Step,
) (created *policy.Principal, err error) {
	if err := admitToIAM(c, ""); err != nil {
		return nil, err
	}

	// A caller without permission must not be able to occupy the database.
	if _, _, err := newRehearsal(s, c).authorize(ctx, c, steps[0]); err != nil {
		return nil, err
	}

	err = s.Rehearse(ctx, func(scratch *identity.Service) (err error) {
		created, err = newRehearsal(scratch, c).run(ctx, steps)
		return err
	})
	return created, err
}

type rehearsal struct {
	*identity.Service
	original *operation.Call
	rows     []operation.Row
}

// newRehearsal offers only operations whose whole effect is in the database.
func newRehearsal(i *identity.Service, c *operation.Call) rehearsal {
	s := service{i}
	e, p := entities{s}, policies{s}

	return rehearsal{i, c, slices.Concat(
		e.userRows(), e.groupRows(), e.roleRows(), credentials{s}.accessKeyRows(),
		p.inlineRows(), p.attachmentRows(), p.policyRows(),
	)}
}

func (r rehearsal) run(ctx context.Context, steps []Step) (*policy.Principal, error) {
	var newKey *string

	for _, step := range steps {
		out, err := r.perform(ctx, step)
		if err != nil {
			return nil, err
		}
		if created, ok := out.(*iam.CreateAccessKeyOutput); ok {
			newKey = created.AccessKey.AccessKeyId
		}
	}

	if newKey == nil {
		return nil, nil
	}
	return r.Principal(ctx, *newKey)
}

// perform runs a step with the credentials and permissions that the earlier steps have left the caller.
func (r rehearsal) perform(ctx context.Context, step Step) (any, error) {
	principal, err := r.Principal(ctx, r.original.Caller.AccessKeyID)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, lockedOut(step)
	}
	if err != nil {
		return nil, err
	}

	c := *r.original
	c.Principal = principal
	c.Event = &audit.Event{ // handlers must not add to the real event
		Name: *step.Operation, Caller: c.Caller, SourceIP: c.Event.SourceIP, UserAgent: c.Event.UserAgent, TLS: c.Event.TLS,
	}

	row, in, err := r.authorize(ctx, &c, step)
	if err == nil {
		return row.Invoke(ctx, &c, in)
	}
	if !fault.Is(err, "AccessDenied") {
		return nil, err
	}

	c.Principal = r.original.Principal
	if _, _, before := r.authorize(ctx, &c, step); before != nil {
		return nil, before
	}
	return nil, lockedOut(step)
}

// authorize decodes, validates and authorizes a step.
func (r rehearsal) authorize(ctx context.Context, c *operation.Call, step Step) (*operation.Row, any, error) {
	i := slices.IndexFunc(r.rows, func(row operation.Row) bool { return row.Name == *step.Operation })
	if i < 0 || r.rows[i].ReadOnly {
		return nil, nil, ValidationError("The operation %q cannot be rehearsed.", *step.Operation)
	}
	row := &r.rows[i]

	in := row.NewInput()
	if err := json.Unmarshal([]byte(*step.Input), in); err != nil {
		return nil, nil, ValidationError("The input of %s is not a JSON object with its request members.", row.Name)
	}

	validator, err := validation.For("iam", row.Name, in)
	if err != nil {
		return nil, nil, err
	}
	if err := validator.Validate(in, nil); err != nil {
		return nil, nil, err
	}

	denied := func(message string) *fault.Error { return AccessDenied("%s", message) }
	return row, in, row.Authorize(ctx, c, "iam:"+row.Name, in, r.Log, denied)
}

func lockedOut(step Step) error {
	return fault.New("LockoutException", "This change would remove your own access before its step %s, and "+
		"you could not finish it. Ask another administrator to make the change.", *step.Operation)
}
