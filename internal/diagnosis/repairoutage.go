package diagnosis

import "keyward/internal/base/terminal"

// inService reports whether the store serves requests, or may do so again without reconnecting.
// A repair must not leave such a store disconnected.
func (c *chain) inService() bool {
	clusterDeleted := c.Cluster.Known() && c.cluster() == nil
	return c.connected() && !clusterDeleted
}

// whileDisconnected lets a step disconnect the store and do some work.
//
// If the store is in service, the same step reconnects it, even if the work fails. The script then
// runs cleanup first, which may be nil, and ends with a nonzero status. Any other store stays
// disconnected, because a futile attempt to connect counts toward the lockout of kmsuser.
func (p *planner) whileDisconnected(s Step, work, cleanup func(Step) Step) Step {
	if !p.inService() {
		return work(p.disconnect(s))
	}

	disconnect := AWSCall("kms", "DisconnectCustomKeyStore", "CustomKeyStoreId", p.id())
	connect := AWSCall("kms", "ConnectCustomKeyStore", "CustomKeyStoreId", p.id())

	s.Calls = append(s.Calls, disconnect)
	s = s.block(disconnect.command+" && {", func(s Step) Step {
		s = work(s.line(p.awaitDisconnected())).always("RESULT=$?")
		if cleanup != nil {
			s = s.always(Step{}.block("if test $RESULT != 0; then", cleanup, "fi").Command)
		}
		return s.always(connect.command)
	}, "} && "+p.awaitConnected()+" && test $RESULT = 0")
	s.Calls = append(s.Calls, connect)

	return s.costs("The step reconnects the key store, even if one of its commands fails.")
}

// verifyAdmin lets a step test the administrator's login, so that a wrong password stops the step
// before it disconnects the store.
func (p *planner) verifyAdmin(s Step) Step {
	switch {
	case !p.needsShell(userService):
		return s.line(p.tryLogin(terminal.Shell(p.asAdmin())))
	case !p.inService():
		return s
	case !p.admin().MFA:
		return s.line(p.readAdminPassword()).line(p.tryLogin(terminal.Shell(p.asAdmin())))
	}

	// MFA requires the interactive shell, whose exit status does not reflect the login.
	return s.line("echo Test your login first, then type quit:").
		line("echo " + p.shellLogin()).
		line(terminal.Commandf("%s interactive --cluster-id %s", p.tool(), p.target)).
		line(`printf 'Did the login succeed? [y/N] ' && read -r ANSWER && test "$ANSWER" = y`)
}

// tryLogin returns a command that succeeds if the HSMs accept a login.
func (p *planner) tryLogin(login terminal.Shell) string {
	return terminal.Commandf("%s key list --cluster-id %s --max-items 1", login+p.tool(), p.target)
}
