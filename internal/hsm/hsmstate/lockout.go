package hsmstate

import (
	"cmp"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// lockedOn reports whether the user is locked on an HSM, given by its id or incarnation.
func (u *user) lockedOn(hsm string) bool { return u.Failures[hsm] >= hsmproto.MaxWrongPasswords }

func (c *LoginFailed) apply(m *Machine) Result {
	u := m.users[NormalName(c.User)]
	switch {
	case u == nil || u.Version != c.PasswordVersion:
		return refuse(CodeStale, "")
	case u.lockedOn(c.Hsm) || u.lockedOn(c.IncarnationID):
		return refuse(hsmproto.CodeLocked, "")
	}
	if u.Failures == nil {
		u.Failures = make(map[string]int)
	}
	u.Failures[cmp.Or(c.Hsm, c.IncarnationID)]++
	return Result{}
}

// IsLastAttempt reports whether a wrong password in this login would lock the user.
func (m *Machine) IsLastAttempt(c *OpenSession) bool {
	u := m.findUser(c.User, c.Role)
	if u == nil {
		return false
	}

	failures := max(u.Failures[c.Hsm], u.Failures[c.IncarnationID])
	return failures+1 >= hsmproto.MaxWrongPasswords
}

func (u *user) locks() []string {
	hsms := []string{}
	for hsm := range u.Failures {
		if u.lockedOn(hsm) {
			hsms = append(hsms, hsm)
		}
	}
	slices.Sort(hsms)
	return hsms
}

// WrongPasswords returns each user's number of consecutive wrong passwords. If it differs between HSMs, the highest counts.
func (m *Machine) WrongPasswords() map[string]int {
	counts := make(map[string]int)
	for _, u := range m.users {
		for _, n := range u.Failures {
			counts[u.Name] = max(counts[u.Name], n)
		}
	}
	return counts
}

// moveFailures moves counts of earlier releases from an incarnation to its HSM, and drops the counts of HSMs that left the
// cluster.
func (c *FollowHsms) moveFailures(u *user) {
	for counter, failures := range u.Failures {
		hsm := c.hsm(counter)
		if hsm == counter {
			continue
		}
		delete(u.Failures, counter)
		if hsm != "" {
			u.Failures[hsm] = min(u.Failures[hsm]+failures, hsmproto.MaxWrongPasswords)
		}
	}
}
