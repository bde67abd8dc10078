package sts

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/signin"
)

// A revocation deletes sessions, and stores which tokens must open no more. It compares no dates of sessions, so the nodes' clocks do not
// matter. A session that is being opened cannot escape it: its transaction checks the token or the calling session again.

// Selection selects the sessions of a role, of a person or of a provider, and all sessions that these have opened.
type Selection struct {
	Account  string
	RoleID   string // excludes the following fields
	Provider string // an ARN; may be empty with Person
	Person   string // an address or another name, or a subject; case is ignored
	// Unregistered is set if the provider was removed. Otherwise an unknown provider is taken for a typing error.
	Unregistered bool
	// Everywhere also ends sessions of other accounts whose incomplete lineage may begin with the selected ones. It is only for those who
	// run the installation.
	Everywhere bool
}

// Revoked is the result of a revocation.
type Revoked struct {
	// Sessions counts the sessions that were open. Suspects of them have an incomplete lineage, and may have had another origin.
	Sessions, Suspects int
	// Spared is set if suspects remain in other accounts.
	Spared bool
	// Unnamed has the names of remaining sessions whose address is unknown, so that they may be the person's.
	Unnamed []string
	// SourceIdentities are the names of the person's sessions in the audit trail. Sessions that expired long ago are no longer known.
	SourceIdentities []string
	// Until is the time up to which tokens are refused.
	Until time.Time
}

// maxNames limits each list of names in Revoked.
const maxNames = 20

// firstNames returns up to maxNames different names in order.
func firstNames(names []string) []string {
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxNames)]
}

// Revoke ends sessions and stored sign-ins, and refuses the tokens that exist. A person's later tokens are refused too, until Readmit.
func (s *SignIn) Revoke(ctx context.Context, event *audit.Event, q Selection) (result Revoked, err error) {
	err = s.sessions.Change(ctx, event, func(tx identity.Tx) error {
		all, err := tx.LockSessions()
		if err != nil {
			return err
		}
		if err := q.checkProvider(ctx, tx); err != nil {
			return err
		}
		signIns, err := tx.SignIns(nil)
		if err != nil {
			return err
		}
		now, renewals := s.sessions.Now(), nextSessions(signIns)
		m := newMatcher(q, slices.Concat(all, renewals))
		if err := m.endSignIns(tx, renewals); err != nil {
			return err
		}
		var ids []string
		ids, result = m.choose(all, now)
		result.Until = now.Add(tokenLeeway).Truncate(time.Second) // the provider's clock may be ahead
		for _, r := range m.revocations() {
			r.Account, r.Person, r.Created, r.Until, r.Barred = q.Account, strings.ToLower(q.Person), now, result.Until, q.Person != ""
			if err := tx.PutRevocation(&r); err != nil {
				return err
			}
		}
		event.Response.Add("sessions", result.Sessions)
		return tx.DeleteSessions(ids)
	})
	return result, err
}

func (q Selection) checkProvider(ctx context.Context, from identity.Reader) error {
	if q.Provider == "" || q.Unregistered {
		return nil
	}
	all, err := from.Providers(ctx, q.Account)
	if err == nil && !slices.ContainsFunc(all, func(p *identity.Provider) bool { return strings.EqualFold(p.ARN(), q.Provider) }) {
		return fault.New("NotFoundException", "There is no identity provider %s.", q.Provider)
	}
	return err
}

// matcher decides which sessions a Selection includes.
type matcher struct {
	Selection
	names      []string                     // of the person, as sessions may have them
	identities map[string]bool              // source identities of the person's sessions, in lower case
	subjects   map[identity.Revocation]bool // of the person's sessions, because addresses change
}

// newMatcher learns a person's subjects and source identities from the sessions, also from those that have expired.
func newMatcher(q Selection, all []*identity.Session) *matcher {
	m := &matcher{Selection: q, identities: map[string]bool{}, subjects: map[identity.Revocation]bool{}}
	if q.Person == "" {
		return m
	}
	m.names = []string{q.Person, signin.SessionName(q.Person), signin.SessionName(strings.ToLower(q.Person)), signin.SubjectName(q.Person)}
	for _, name := range m.names {
		m.identities[strings.ToLower(name)] = true
	}
	for _, t := range all {
		if h := t.Origin().Holder; m.hasProvider(h) && m.isNamed(h) {
			m.subjects[subjectOf(h)] = true
		}
	}
	for _, t := range all {
		if h := t.Origin().Holder; h != nil && m.subjects[subjectOf(h)] && t.Provider != "" && t.SourceIdentity != "" {
			m.identities[strings.ToLower(t.SourceIdentity)] = true
		}
	}
	return m
}

// subjectOf returns the revocation for a holder's subject.
func subjectOf(h *identity.Holder) identity.Revocation {
	return identity.Revocation{Name: strings.ToLower(h.Subject), Target: strings.ToLower(h.Provider)}
}

// hasProvider reports whether a holder, which may be nil, has a token of a selected provider.
func (m *matcher) hasProvider(h *identity.Holder) bool {
	if h == nil {
		return false
	}
	anyOfAccount := m.Provider == "" && strings.HasPrefix(h.Provider, arn.IAM(m.Account, ""))
	return anyOfAccount || strings.EqualFold(h.Provider, m.Provider)
}

// isNamed reports whether a holder has one of the person's names.
func (m *matcher) isNamed(h *identity.Holder) bool {
	has := namesOf(h)
	return slices.ContainsFunc(m.names, func(name string) bool { return slices.Contains(has, strings.ToLower(name)) })
}

// namesOf returns all names of a holder in lower case.
func namesOf(h *identity.Holder) (names []string) {
	for _, name := range append([]string{h.Subject, signin.SubjectName(h.Subject)}, h.Names...) {
		names = append(names, strings.ToLower(name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// includes reports whether a session's lineage proves that it is selected.
func (m *matcher) includes(t *identity.Session, origin identity.Lineage) bool {
	if m.RoleID != "" {
		return t.PrincipalID == m.RoleID || slices.Contains(origin.Roles, m.RoleID)
	}
	if !m.hasProvider(origin.Holder) {
		return false
	}
	return m.Person == "" || m.subjects[subjectOf(origin.Holder)]
}

// nextSessions returns the lineage and role of the sessions that stored sign-ins would open.
func nextSessions(all []*identity.SignIn) (next []*identity.Session) {
	for _, in := range all {
		lineage := &identity.Lineage{Holder: &in.Holder, SignIn: in.ID}
		next = append(next, &identity.Session{PrincipalID: in.RoleID, SessionFacts: identity.SessionFacts{Lineage: lineage}})
	}
	return next
}

// endSignIns deletes the sign-ins whose next sessions are selected.
func (m *matcher) endSignIns(tx identity.Tx, next []*identity.Session) error {
	var ids []string
	for _, t := range next {
		if m.includes(t, t.Origin()) {
			ids = append(ids, t.Origin().SignIn)
		}
	}
	return tx.DeleteSignIns(ids...)
}

// choose returns the IDs of the sessions that must end.
func (m *matcher) choose(all []*identity.Session, now time.Time) (ids []string, r Revoked) {
	for _, t := range all {
		origin, open := t.Origin(), now.Before(t.Expires)
		proven := m.includes(t, origin)
		nameFits := m.Person == "" || m.identities[strings.ToLower(t.SourceIdentity)]
		suspect := origin.Incomplete && nameFits
		inReach := m.Everywhere || t.Account == m.Account
		switch {
		case proven, suspect && inReach:
			ids = append(ids, t.AccessKeyID)
			if open {
				r.Sessions++
			}
			if open && !proven && m.Person == "" {
				r.Suspects++
			}
			if m.Person != "" && t.SourceIdentity != "" {
				r.SourceIdentities = append(r.SourceIdentities, t.SourceIdentity)
			}
		case !open:
		case suspect:
			r.Spared = true
		case m.Person == "" || !isSubjectName(t.SourceIdentity):
		case origin.Incomplete && inReach, m.hasProvider(origin.Holder) && isUnnamed(origin.Holder):
			r.Unnamed = append(r.Unnamed, t.SourceIdentity)
		}
	}
	r.Unnamed, r.SourceIdentities = firstNames(r.Unnamed), firstNames(r.SourceIdentities)
	return ids, r
}

func isSubjectName(name string) bool { return strings.HasPrefix(name, signin.SubjectPrefix) }

// isUnnamed reports whether only the subject of a holder is known.
func isUnnamed(h *identity.Holder) bool {
	return !slices.ContainsFunc(h.Names, func(name string) bool { return !isSubjectName(name) })
}

// revocations returns the names and targets of the revocations to store.
func (m *matcher) revocations() []identity.Revocation {
	if m.RoleID != "" {
		return []identity.Revocation{{Target: m.RoleID}}
	}
	all := []identity.Revocation{{Name: strings.ToLower(m.Person), Target: strings.ToLower(m.Provider)}}
	return slices.AppendSeq(all, maps.Keys(m.subjects))
}

// Readmit accepts the tokens that a revoked person gets from now on. It returns the time up to which tokens remain refused.
func (s *SignIn) Readmit(ctx context.Context, event *audit.Event, account, person string) (until time.Time, err error) {
	err = s.sessions.Change(ctx, event, func(tx identity.Tx) error {
		all, err := tx.Barred(ctx, account)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(r *identity.Revocation) bool { return r.Person != strings.ToLower(person) })
		if len(all) == 0 {
			return fault.New("NotFoundException", "No revocation exists for %q.", person)
		}
		until = s.sessions.Now().Truncate(time.Second)
		for _, r := range all {
			if r.Until.After(until) {
				until = r.Until
			}
		}
		for _, r := range all {
			r.Barred, r.Until = false, until
			if err := tx.PutRevocation(r); err != nil {
				return err
			}
		}
		return nil
	})
	return until, err
}

// checkRevocations returns an error if a token is revoked. roleID may be empty.
func (c *claims) checkRevocations(ctx context.Context, from identity.Reader, p *identity.Provider, roleID string) error {
	var until time.Time
	for _, name := range append(namesOf(c.holder(p)), "") {
		all, err := from.Revocations(ctx, p.Account, name)
		if err != nil {
			return err
		}
		for _, r := range all {
			switch {
			case r.Target != "" && r.Target != roleID && r.Target != strings.ToLower(p.ARN()):
			case r.Barred:
				return iam.AccessDenied("An administrator has revoked the sign-in of %q.", r.Person)
			case r.Until.After(until):
				until = r.Until
			}
		}
	}
	if !until.IsZero() && !c.IssuedAt.Time().After(until) {
		return iam.AccessDenied("An administrator has revoked the tokens that were issued up to %s. Sign in again after that time.",
			until.UTC().Format(time.RFC3339))
	}
	return nil
}

// holder returns the token's holder. An unverified address counts, because it can only make a revocation include the holder.
func (c *claims) holder(p *identity.Provider) *identity.Holder {
	names := []string{c.session.trust["email"], c.session.sourceIdentity}
	if c.person != nil && c.person.Name != "" {
		names = append(names, c.person.Name, c.person.SessionName)
	}
	if c.session.name != nil {
		names = append(names, *c.session.name)
	}
	// No revocation has a name with U+0000, and PostgreSQL cannot compare one.
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || strings.ContainsRune(name, 0) })
	slices.Sort(names)
	return &identity.Holder{Provider: p.ARN(), Subject: strings.ReplaceAll(c.Subject, "\x00", "\uFFFD"), Names: slices.Compact(names)}
}
