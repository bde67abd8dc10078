package sqlstore

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// guardrailMigration added the tables of this file.
const guardrailMigration = 46

var controlPolicyTable = describe(layout{name: "org_policy", key: 1, since: guardrailMigration},
	func(p *identity.ControlPolicy) []field {
		return []field{
			{"id", &p.ID}, {"kind", &p.Kind}, {"name", &p.Name}, {"description", &p.Description},
			{"document", &p.Document}, {"tags", asJSON(&p.Tags)},
		}
	})

var targetTable = describe(layout{name: "org_target", key: 1, since: guardrailMigration},
	func(t *identity.Target) []field {
		return []field{
			{"id", &t.ID}, {"scps", asJSON(&t.SCPs)}, {"rcps", asJSON(&t.RCPs)}, {"tags", asJSON(&t.Tags)},
			{"email", &t.Email}, {"access_role", &t.AccessRole},
			{"closed_ms", asMillis(&t.Closed)}, {"reopened_ms", asMillis(&t.Reopened)},
		}
	})

func (r identityReader) ControlPolicies(ctx context.Context) ([]*identity.ControlPolicy, error) {
	return controlPolicyTable.by("", ` ORDER BY id`).all(ctx, r.q)
}

func (r identityReader) ControlPolicy(ctx context.Context, id string) (*identity.ControlPolicy, error) {
	return controlPolicyTable.by("id", "").one(ctx, r.q, id)
}

func (r identityReader) Targets(ctx context.Context) ([]*identity.Target, error) {
	return targetTable.by("", ` ORDER BY id`).all(ctx, r.q)
}

func (r identityReader) Target(ctx context.Context, id string) (*identity.Target, error) {
	found, err := targetTable.by("id", "").all(ctx, r.q, id)
	if err != nil || len(found) == 0 {
		return identity.NewTarget(id), err
	}
	return found[0], nil
}

func (t identityTx) PutControlPolicy(p *identity.ControlPolicy) error {
	return controlPolicyTable.put(t.transaction, p)
}

func (t identityTx) DeleteControlPolicy(id string) error {
	return t.modify(`DELETE FROM org_policy WHERE id = ?`, id)
}

func (t identityTx) PutTarget(target *identity.Target) error {
	return targetTable.put(t.transaction, target)
}

// holdingAccounts keeps the deletions that HoldsDeletions would reject from displacing other due work.
const holdingAccounts = `SELECT id FROM org_target WHERE closed_ms > 0 OR reopened_ms > ?`

// HoldsDeletions implements keys.Tx and cloudhsm.Tx.
func (t transaction) HoldsDeletions(account string, now time.Time) (bool, error) {
	found, err := targetTable.by("id", "").all(t.ctx, t, account)
	return len(found) > 0 && found[0].HoldsDeletions(now), err
}

// closeAccount replaces a removed record. The account may have been closed or frozen, with deletions
// that are overdue, so only an operator may put it back into service.
func (t transaction) closeAccount(id string) error {
	_, err := accountTable.by("id", "").one(t.ctx, t, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}

	target := identity.NewTarget(id)
	target.AccessRole = identity.DefaultAccessRole
	target.Closed = time.Now()
	return errors.Join(fault.UnlessNoProof(err), targetTable.put(t, target))
}

// holdDeletions follows the acceptance of a record, from which a closure may be missing.
func (t transaction) holdDeletions(id string, until time.Time) error {
	target, err := targetTable.by("id", "").one(t.ctx, t, id)
	if err != nil {
		return err
	}

	target.Reopened = until.Add(-identity.ReopeningHold)
	return targetTable.put(t, target)
}

// The state and the parts of a TargetResource.
const (
	ClosedState = "closed"
	SCPsPart    = "service control policies"
	RCPsPart    = "resource control policies"
)

var guardrailKinds = []resourceKind{
	{GuardrailResource, `SELECT id, name, '', 0, 0, document FROM org_policy`, []string{"policy"}},
	{TargetResource, `SELECT CASE WHEN id = 'root' THEN id ELSE 'account ' || id END,
		coalesce((SELECT a.name FROM account a WHERE a.id = t.id), ''),
		CASE WHEN closed_ms > 0 THEN '` + ClosedState + `' ELSE 'open' END, 0, 0, scps, rcps
		FROM org_target t`, []string{SCPsPart, RCPsPart}},
}
