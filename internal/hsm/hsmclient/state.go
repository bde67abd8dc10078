package hsmclient

// HsmState is the state of one HSM's connection, for diagnosis.
type HsmState struct {
	Address   string // host:port
	Connected bool
	LoggedIn  bool
	// Err is why the HSM is not connected or not logged in. It is nil if all is well or no login is wanted. Compare it
	// with ErrUntrusted and codes of *hsmproto.Error.
	Err error
}

// State returns the state of every HSM, ordered by address.
func (c *Cluster) State() []HsmState {
	c.mu.Lock()
	defer c.mu.Unlock()
	members := c.sortedLocked()
	states := make([]HsmState, len(members))
	for i, m := range members {
		states[i] = HsmState{
			Address:   m.address,
			Connected: m.link != nil,
			LoggedIn:  m.loggedIn,
			Err:       m.errorLocked(),
		}
	}
	return states
}

func (m *member) errorLocked() error {
	switch {
	case m.link == nil:
		return m.err
	case m.loggedIn || m.cluster.login == nil:
		return nil
	case m.loginErr == nil:
		return m.cluster.login.refused
	default:
		return m.loginErr
	}
}
