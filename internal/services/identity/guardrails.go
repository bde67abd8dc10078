package identity

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
)

// ControlPolicy is a service control policy (SCP) or a resource control policy (RCP).
type ControlPolicy struct {
	ID          string      // "p-…"
	Kind        policy.Kind // policy.ServiceControl or policy.ResourceControl
	Name        string
	Description string
	Document    string
	Tags        []Tag
}

// The control policies that AWS manages. They are not stored.
var (
	FullAWSAccess = &ControlPolicy{
		ID: "p-FullAWSAccess", Kind: policy.ServiceControl, Name: "FullAWSAccess",
		Description: "Allows access to every operation",
		Document:    `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`,
	}
	RCPFullAWSAccess = &ControlPolicy{
		ID: "p-RCPFullAWSAccess", Kind: policy.ResourceControl, Name: "RCPFullAWSAccess",
		Description: "Allows access to every resource",
		Document: `{"Version":"2012-10-17","Statement":[` +
			`{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}]}`,
	}
)

// AWSManaged reports whether the policy is FullAWSAccess or RCPFullAWSAccess.
func (p *ControlPolicy) AWSManaged() bool { return p == FullAWSAccess || p == RCPFullAWSAccess }

// ARN returns the policy's ARN. organization is a result of Reader.Organization.
func (p *ControlPolicy) ARN(management, organization string) string {
	kind := "service_control_policy/"
	if p.Kind == policy.ResourceControl {
		kind = "resource_control_policy/"
	}

	if p.AWSManaged() {
		return "arn:aws:organizations::aws:policy/" + kind + p.ID
	}
	id, _, _ := strings.Cut(organization, "/")
	return "arn:aws:organizations::" + management + ":policy/" + id + "/" + kind + p.ID
}

// RootTarget is the Target.ID of the organization's root, whose own ID can change.
const RootTarget = "root"

// DefaultAccessRole is the usual Target.AccessRole.
const DefaultAccessRole = "OrganizationAccountAccessRole"

// Target is what the organization knows about an account or its root. It lists its own policies, so that
// a corrupted or deleted policy fails closed, and only where it is attached.
type Target struct {
	ID   string // an account's, or RootTarget
	SCPs []string
	RCPs []string
	Tags []Tag

	Email string
	// AccessRole is the name of the role through which the management account administers the account.
	AccessRole string
	Closed     time.Time // zero while the account is open
	Reopened   time.Time
}

// NewTarget returns the state of an account or root that has no record.
func NewTarget(id string) *Target {
	return &Target{ID: id, SCPs: []string{FullAWSAccess.ID}, RCPs: []string{RCPFullAWSAccess.ID}}
}

// ReopeningHold is the time that a reopened account has to cancel the deletions that became due meanwhile.
const ReopeningHold = 7 * 24 * time.Hour

// HoldsDeletions reports whether the account's keys and cluster backups must not be deleted.
func (t *Target) HoldsDeletions(now time.Time) bool {
	return !t.Closed.IsZero() || now.Before(t.Reopened.Add(ReopeningHold))
}

// DeletionTime returns when a deletion that is due at a time can happen, or zero if the account is closed.
func (t *Target) DeletionTime(due time.Time) time.Time {
	if due.IsZero() || !t.Closed.IsZero() {
		return time.Time{}
	}
	if resumes := t.Reopened.Add(ReopeningHold); resumes.After(due) {
		return resumes
	}
	return due
}

// Attached returns the list of IDs for a kind of policy.
func (t *Target) Attached(kind policy.Kind) *[]string {
	if kind == policy.ResourceControl {
		return &t.RCPs
	}
	return &t.SCPs
}

// NeedsPowerToAssume reports whether a principal of an account needs an installation-wide permission for a
// role. Every new account's access role trusts the whole management account, so PowerUserAccess there
// would otherwise reach every team.
func (s *Service) NeedsPowerToAssume(ctx context.Context, account string, role *Entity) (bool, error) {
	if !s.IsFirstAccount(account) || role.Account == account {
		return false, nil
	}

	target, err := s.Target(ctx, role.Account)
	return err == nil && strings.EqualFold(target.AccessRole, role.Name), err
}

// Guardrails returns the organization's current guardrails, or nil if it has none.
func (s *Service) Guardrails(ctx context.Context) (*policy.Guardrails, error) {
	return s.guardrailsFrom(ctx, s.Reader)
}

// guardrailsFrom is Guardrails with the Reader for a cache miss.
func (s *Service) guardrailsFrom(ctx context.Context, from Reader) (*policy.Guardrails, error) {
	now, seen := s.Now(), s.credentials.generation()
	if g, ok := s.credentials.getGuardrails(now); ok {
		return g, nil
	}

	// A policy seems missing if it is detached and deleted between the two queries.
	g, complete, err := s.readGuardrails(ctx, from)
	if err == nil && !complete {
		g, complete, err = s.readGuardrails(ctx, from)
	}
	if err != nil {
		return nil, err
	}

	if !complete {
		s.Log.Error("a guardrail is corrupted or missing, so it denies all requests where it is attached; " +
			"run keyward admin records check")
	}
	s.credentials.putGuardrails(g, now.Add(s.credentials.ageLimit(now)), seen)
	return g, nil
}

// readGuardrails replaces what is corrupted or missing with policies that deny everything.
func (s *Service) readGuardrails(ctx context.Context, from Reader) (_ *policy.Guardrails, complete bool, _ error) {
	targets, err := from.Targets(ctx)
	corrupted := fault.Corrupted(err)
	if err := fault.UnlessNoProof(err); err != nil || len(targets)+len(corrupted) == 0 {
		return nil, true, err
	}

	stored, err := fault.SkipCorrupted(from.ControlPolicies(ctx))
	if err != nil {
		return nil, false, err
	}
	organization, err := from.Organization(ctx)
	if err != nil {
		return nil, false, err
	}

	b := guardrailBuilder{
		Guardrails:   &policy.Guardrails{Accounts: make(map[string]policy.Level)},
		organization: organization,
		stored:       map[string]*ControlPolicy{FullAWSAccess.ID: FullAWSAccess},
		compiled:     make(map[string]*policy.Policy),
	}
	b.Test = s.config.GuardrailTest
	if s.config.FirstAccount != nil {
		b.Management = s.config.FirstAccount()
	}
	for _, p := range stored {
		b.stored[p.ID] = p
	}

	for _, t := range targets {
		b.add(t)
	}
	for _, record := range corrupted {
		id := record.ID()
		if _, err := from.Account(ctx, id); errors.Is(err, fault.ErrNotFound) {
			id = RootTarget // the ID itself may be corrupted
		} else if fault.UnlessNoProof(err) != nil {
			return nil, false, err
		}

		unknown := []string{"the corrupted record of " + id}
		b.add(&Target{ID: id, SCPs: unknown, RCPs: unknown, Closed: s.Now()}) // it may have been closed
	}
	return b.Guardrails, !b.incomplete, nil
}

type guardrailBuilder struct {
	*policy.Guardrails
	organization string
	stored       map[string]*ControlPolicy
	compiled     map[string]*policy.Policy
	incomplete   bool
}

func (b *guardrailBuilder) add(t *Target) {
	level := policy.Level{Closed: !t.Closed.IsZero() && t.ID != b.Management}

	if !slices.Equal(t.SCPs, []string{FullAWSAccess.ID}) {
		for _, id := range t.SCPs {
			level.SCPs = append(level.SCPs, b.compile(policy.ServiceControl, id))
		}
	}
	for _, id := range t.RCPs {
		if id != RCPFullAWSAccess.ID {
			level.RCPs = append(level.RCPs, b.compile(policy.ResourceControl, id))
		}
	}

	if t.ID == RootTarget {
		b.Root = level
	} else {
		b.Accounts[t.ID] = level
	}
}

func (b *guardrailBuilder) compile(kind policy.Kind, id string) *policy.Policy {
	if p := b.compiled[id]; p != nil {
		return p
	}

	if stored := b.stored[id]; stored != nil {
		p, err := policy.Compile(kind, stored.ARN(b.Management, b.organization), []byte(stored.Document), nil)
		if err == nil {
			b.compiled[id] = p
			return p
		}
	}

	b.incomplete = true
	return policy.DeniesEverything(kind, id)
}

// cachedGuardrails is the part of a cache that all principals share.
type cachedGuardrails struct {
	value      *policy.Guardrails
	validUntil time.Time
}

func (c *cache) getGuardrails(now time.Time) (_ *policy.Guardrails, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.guardrails.value, now.Before(c.guardrails.validUntil)
}

// putGuardrails is like put.
func (c *cache) putGuardrails(g *policy.Guardrails, validUntil time.Time, seen int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if seen == c.changes {
		c.guardrails = cachedGuardrails{g, validUntil}
	}
}
