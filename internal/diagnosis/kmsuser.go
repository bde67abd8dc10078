package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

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
	f := found{needs: needs{reconnect: true}}
	if user := c.kmsuser(); user != nil && user.Locked != lockedNowhere {
		f.sentence = "kmsuser is locked out on some HSMs. KMS can log in only to the remaining HSMs."
		f.evidence = []Evidence{c.Users.evidence("kmsuser is locked: " + user.Locked)}
		f.needs.password = true
		return []found{f}
	}
	if c.failed(kmstypes.ConnectionErrorCodeTypeUserLoggedIn) {
		return nil // the attempts of KMS failed, but not because of a wrong password
	}
	failures := make(map[string]LogEntry) // by HSM: the last failure, with the sum since the last success
	for _, e := range c.Log.Value {
		switch {
		case e.Failed > 0:
			e.Failed += failures[e.HsmId].Failed
			failures[e.HsmId] = e
		case e.Opcode == hsmproto.AuditLogin || e.Opcode == hsmproto.AuditChangePswd:
			delete(failures, e.HsmId)
		}
	}
	var worst LogEntry
	for _, id := range slices.Sorted(maps.Keys(failures)) {
		if failures[id].Failed > worst.Failed {
			worst = failures[id]
		}
	}
	if worst.Failed < warnFailures {
		return nil
	}
	f.sentence = fmt.Sprintf("%d consecutive kmsuser logins have failed. The HSM locks the user after %d.",
		worst.Failed, hsmproto.MaxWrongPasswords)
	f.evidence = []Evidence{c.logEvidence(&worst, "the login failed")}
	return []found{f}
}
