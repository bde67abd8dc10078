package identity

import (
	"context"
	"strings"

	"keyward/internal/api/policy"
)

// Snapshot is a Reader for questions about many principals of one account. It reads the account's entities at once, and each managed policy
// only once. It is for one goroutine, and its records must not be changed.
type Snapshot struct {
	Reader
	Of         map[Kind][]*Entity
	Guardrails *policy.Guardrails

	organization string
	byName       map[recordName]*Entity
	byID         map[string]*Entity
	policies     map[recordName]*ManagedPolicy
	compiled     compiledPolicies // its own, so that it does not displace the policies of callers
}

type recordName struct {
	account string
	kind    Kind
	name    string // in lower case
}

// Source is a Reader that also has the guardrails, such as a Service.
type Source interface {
	Reader
	Guardrails(ctx context.Context) (*policy.Guardrails, error)
}

// NewSnapshot reads the users, groups and roles of an account.
func NewSnapshot(ctx context.Context, r Source, account string) (s *Snapshot, err error) {
	s = &Snapshot{Reader: r, Of: map[Kind][]*Entity{}, byName: map[recordName]*Entity{}, byID: map[string]*Entity{}, policies: map[recordName]*ManagedPolicy{}}
	for _, kind := range []Kind{User, Group, Role} {
		if s.Of[kind], err = r.Entities(ctx, account, kind); err != nil {
			return nil, err
		}
		for _, e := range s.Of[kind] {
			s.byName[recordName{account, kind, strings.ToLower(e.Name)}], s.byID[e.ID] = e, e
		}
	}
	if s.organization, err = r.Organization(ctx); err != nil {
		return nil, err
	}
	s.Guardrails, err = r.Guardrails(ctx)
	return s, err
}

func (s *Snapshot) principals() principals {
	return principals{s, &s.compiled, func(context.Context) (*policy.Guardrails, error) { return s.Guardrails, nil }}
}

// Organization implements Reader.
func (s *Snapshot) Organization(context.Context) (string, error) { return s.organization, nil }

// Entity implements Reader.
func (s *Snapshot) Entity(ctx context.Context, account string, kind Kind, name string) (*Entity, error) {
	if e := s.byName[recordName{account, kind, strings.ToLower(name)}]; e != nil {
		return e, nil
	}
	return s.Reader.Entity(ctx, account, kind, name)
}

// EntityByID implements Reader.
func (s *Snapshot) EntityByID(ctx context.Context, id string) (*Entity, error) {
	if e := s.byID[id]; e != nil {
		return e, nil
	}
	return s.Reader.EntityByID(ctx, id)
}

// Policy implements Reader.
func (s *Snapshot) Policy(ctx context.Context, account, name string) (p *ManagedPolicy, err error) {
	key := recordName{account: account, name: strings.ToLower(name)}
	if p = s.policies[key]; p == nil {
		p, err = s.Reader.Policy(ctx, account, name)
		s.policies[key] = p
	}
	return p, err
}

// PrincipalNamed is like Service.PrincipalNamed.
func (s *Snapshot) PrincipalNamed(ctx context.Context, name string) (*policy.Principal, error) {
	return s.principals().named(ctx, name)
}

// PoliciesOf returns the identity policies of an entity, without its groups' policies.
func (s *Snapshot) PoliciesOf(ctx context.Context, e *Entity) ([]*policy.Policy, error) {
	var p policy.Principal
	err := s.principals().addIdentity(ctx, &p, e)
	return p.Identity, err
}
