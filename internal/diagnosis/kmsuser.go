package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// kmsuser returns the crypto user as which KMS logs in, or nil.
func (c *chain) kmsuser() *User {
	at := slices.IndexFunc(c.Users.Value, func(u User) bool { return u.Name == "kmsuser" && u.Role == "crypto-user" })
	if at < 0 {
		return nil
	}
	return &c.Users.Value[at]
}

const (
	lockedNowhere = "false"
	lockedOnAll   = "true"
	fullCoverage  = "full"
)

// lastEntry returns the successful entry of the audit logs with the opcode and the latest time, or nil. It is only good for evidence.
func (c *chain) lastEntry(opcode hsmproto.AuditOpcode) (last *LogEntry) {
	for _, e := range c.Log.Value {
		if e.Opcode == opcode && e.Failed == 0 && (last == nil || !e.Time.Before(last.Time)) {
			last = &e
		}
	}
	return last
}

func (c *chain) logEvidence(e *LogEntry, text string) Evidence {
	return newEvidence("audit log of "+e.HsmId, e.Time, text)
}

// openSession returns a login that has not ended, or nil.
func (c *chain) openSession() *LogEntry {
	ended := make(map[string]bool)
	for _, e := range slices.Backward(c.Log.Value) {
		switch session := e.HsmId + e.Session; {
		case e.Failed > 0:
		case e.Opcode == hsmproto.AuditLogin && !ended[session]:
			return &e
		case e.Opcode == hsmproto.AuditLogout, e.Opcode == hsmproto.AuditFinalize, e.Opcode == hsmproto.AuditCloseSession:
			ended[session] = true
		}
	}
	return nil
}

// warnFailures is how many failed logins in a row are reported.
const warnFailures = 3

func nearLockOut(c *chain) []found {
	all := otherClient(c)

	switch {
	case c.HasLockout():
		f := found{
			sentence: "kmsuser is locked out on some HSMs. KMS can log in only to the remaining HSMs.",
			evidence: []Evidence{c.Users.evidence("kmsuser is locked: " + c.kmsuser().Locked)},
			needs:    needs{reconnect: true, password: true},
		}
		if c.connected() && c.hasProcedures() {
			f.needs = needs{unlock: true}
		}
		return append(all, f)

	case c.FailedLogins >= warnFailures && c.Log.Known() && (!c.connected() || c.Use.Value != nil):
		// KMS's next login resets the count. A working store is logged in, so no more failures are counted.
		return append(all, found{
			sentence: fmt.Sprintf("%d consecutive kmsuser logins have failed. The HSM locks the user after %d.",
				c.FailedLogins, hsmproto.MaxWrongPasswords),
			evidence: []Evidence{c.Log.evidence(fmt.Sprint("KmsuserFailedLogins ", c.FailedLogins))},
			needs:    needs{reconnect: !c.connected()},
		})

	default:
		return all
	}
}

// retryWindow is how long after its last failed login a client is assumed to be still retrying.
const retryWindow = 2 * time.Minute

// otherClient finds a client that keeps trying to log in as kmsuser while KMS is logged in. The HSMs
// log these attempts, but count them only once KMS has logged out.
func otherClient(c *chain) []found {
	if !c.connected() || c.Use.Value != nil {
		return nil
	}

	// An HSM on which kmsuser is locked never logs a success, so the others' logins count for it.
	since := c.Log.At.Add(-retryWindow)
	if login := c.lastEntry(hsmproto.AuditLogin); login != nil && login.Time.After(since) {
		since = login.Time
	}

	var last LogEntry
	attempts := 0
	for _, e := range c.Log.Value {
		if e.Opcode == hsmproto.AuditLogin && e.Failed > 0 && e.Time.After(since) {
			attempts += e.Failed
			last = e
		}
	}
	if attempts < warnFailures {
		return nil
	}

	return []found{{
		sentence: "Another client has repeatedly tried to log in as kmsuser in the last two minutes. " +
			"It can lock the user as soon as KMS logs out.",
		evidence: []Evidence{c.logEvidence(&last, "the login was rejected, but not counted")},
		needs: needs{advice: []string{
			"Stop the client that logs in as kmsuser. Until then, do not disconnect the key store or restart keyward.",
		}},
	}}
}
