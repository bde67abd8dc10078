package hsmstate

import "slices"

func (c *FollowMembership) apply(m *Machine) Result {
	m.epoch = max(m.epoch, c.Epoch)
	return Result{}
}

func (c *FollowHsms) apply(m *Machine) Result {
	for id, s := range m.sessions {
		if !c.member(s.IncarnationID) {
			m.endSession(id)
		}
	}
	for _, u := range m.users {
		c.moveFailures(u)
	}
	return Result{}
}

// Changes reports whether the command would change the machine.
func (c *FollowHsms) Changes(m *Machine) bool {
	for _, s := range m.sessions {
		if !c.member(s.IncarnationID) {
			return true
		}
	}
	for _, u := range m.users {
		for counter := range u.Failures {
			if c.hsm(counter) != counter {
				return true
			}
		}
	}
	return false
}

func (c *FollowHsms) member(incarnation string) bool {
	_, ok := c.Members[incarnation]
	return ok
}

// hsm returns the id of the HSM to which a count belongs. It is empty if the HSM left the cluster.
func (c *FollowHsms) hsm(counter string) string {
	if id, ok := c.Members[counter]; ok {
		return id
	}
	if slices.Contains(c.Absent, counter) {
		return counter
	}
	for _, id := range c.Members {
		if id == counter {
			return counter
		}
	}
	return ""
}
