package hsmnode

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"unicode/utf8"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

// auditor records the replicated commands in this HSM's audit log, once for each entry of the replication log, even if
// the entry is replayed. For the time before the HSM joined the cluster, it only records the keys that the HSM
// received. A nil auditor records nothing. All methods are called with the state's lock held.
type auditor struct {
	log         *auditLog
	incarnation string
	dir         string // of the replication log
	joined      bool   // this HSM is a voter
}

func (w *auditor) at(index uint64) auditPosition { return auditPosition{w.dir, index} }

// sessionsHere returns the sessions on this HSM that a command may end.
func (w *auditor) sessionsHere(m *hsmstate.Machine, c hsmstate.Command) []hsmstate.Session {
	if w == nil {
		return nil
	}
	switch c.(type) {
	case *hsmstate.OpenSession, *hsmstate.CloseSession, *hsmstate.CloseSessionsOf, *hsmstate.ForgetHsm, *hsmstate.FollowHsms:
	default:
		return nil
	}
	var here []hsmstate.Session
	for _, id := range m.SessionsOf(w.incarnation) {
		if s, err := m.Session(id); err == nil {
			here = append(here, *s)
		}
	}
	return here
}

// applied records a successful command. Refused commands change nothing and are recorded elsewhere.
func (w *auditor) applied(index uint64, m *hsmstate.Machine, c hsmstate.Command, r hsmstate.Result, before []hsmstate.Session) {
	if w == nil || !w.joined || r.Refusal != nil || !w.log.lacks(w.at(index)) {
		return
	}
	records := w.ended(m, c, before)
	record, ok := w.describe(m, c, r)
	for _, u := range r.Approvers {
		records = append(records, hsmproto.AuditRecord{Opcode: hsmproto.AuditApproveToken, Session: record.Session, User: u.User, Role: u.Role})
	}
	if ok {
		records = append(records, record)
	}
	if len(records) > 0 {
		w.log.queue(w.at(index), records...)
	}
}

// ended returns records of the sessions on this HSM that a command ended.
func (w *auditor) ended(m *hsmstate.Machine, c hsmstate.Command, before []hsmstate.Session) (records []hsmproto.AuditRecord) {
	for _, s := range before {
		if _, err := m.Session(s.ID); err == nil {
			continue
		}
		opcode := hsmproto.AuditFinalize
		if _, replaced := c.(*hsmstate.OpenSession); replaced {
			opcode = hsmproto.AuditCloseSession
		}
		if w.log.isLogout(s.ID) {
			opcode = hsmproto.AuditLogout
		}
		records = append(records, aboutUser(opcode, s.ID, s.User, s.Role))
	}
	return records
}

func (w *auditor) describe(m *hsmstate.Machine, c hsmstate.Command, r hsmstate.Result) (record hsmproto.AuditRecord, ok bool) {
	switch c := c.(type) {
	case *hsmstate.OpenSession:
		return aboutUser(hsmproto.AuditLogin, c.ID, r.User.User, r.User.Role), c.IncarnationID == w.incarnation
	case *hsmstate.Activate:
		return aboutUser(hsmproto.AuditChangePswd, "", r.User.User, hsmproto.RoleUnactivatedAdmin), true
	case *hsmstate.CreateUser:
		return aboutNewUser(c.Session, r.User), true
	case *hsmstate.InsertUser:
		return aboutNewUser(c.Session, r.User), true
	case *hsmstate.DeleteUser:
		return aboutUser(hsmproto.AuditDeleteUser, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.ChangePassword:
		return aboutUser(hsmproto.AuditChangePswd, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.RegisterKey:
		return aboutUser(hsmproto.AuditRegisterKey, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.GenerateToken:
		return aboutUser(hsmproto.AuditGetToken, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.DeleteTokens:
		return aboutUser(hsmproto.AuditDeleteToken, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.SetQuorum:
		return aboutUser(hsmproto.AuditSetQuorum, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.SetTimeouts:
		return aboutUser(hsmproto.AuditSetTimeouts, c.Session, r.User.User, r.User.Role), true
	case *hsmstate.GenerateKey:
		return aboutKey(w.keyOpcode(m, c.Session, newKeyOpcode(c.Imported, c.Imported)), c.Session, r.Key.Reference, r.Key.ID), true
	case *hsmstate.AddKeys:
		first := r.Keys[0]
		record = aboutKey(w.keyOpcode(m, c.Session, newKeyOpcode(c.Keys[0].Imported, c.Secondhand)), c.Session, first.Reference, first.ID)
		if len(r.Keys) > 1 {
			record.Public = r.Keys[1].Reference
			record.Opcode = w.keyOpcode(m, c.Session, hsmproto.AuditGeneratePair)
		}
		return record, true
	case *hsmstate.RegisterAnchor:
		return aboutAdmin(m, hsmproto.AuditRegisterAnchor, c.Session), true
	case *hsmstate.DeregisterAnchor:
		return aboutAdmin(m, hsmproto.AuditDeregisterAnchor, c.Session), true
	case *hsmstate.SetEnforcement:
		return aboutAdmin(m, enforcementOpcodes[c.Enforced], c.Session), true
	case *hsmstate.InsertKey:
		return aboutKey(hsmproto.AuditInsertMasked, c.Session, r.Key.Reference, r.Key.ID), true
	case *hsmstate.ChangeKey:
		return aboutKey(hsmproto.AuditModifyObject, c.Session, r.Key.Reference, r.Key.ID), true
	case *hsmstate.ShareKey:
		return aboutKey(hsmproto.AuditShareObject, c.Session, r.Key.Reference, r.Key.ID), true
	case *hsmstate.UseKeys:
		return aboutKey(hsmproto.AuditUseKey, c.Session, c.Uses[len(c.Uses)-1].Reference, nil), true
	case *hsmstate.DeleteKey:
		return aboutKey(hsmproto.AuditDestroyObject, c.Session, r.Key.Reference, r.Key.ID), true
	default:
		return record, false
	}
}

// keyOpcode returns here for a new key on the HSM that made it, and another opcode on the HSMs that received it.
func (w *auditor) keyOpcode(m *hsmstate.Machine, session string, here hsmproto.AuditOpcode) hsmproto.AuditOpcode {
	if s, err := m.Session(session); err != nil || s.IncarnationID != w.incarnation {
		return hsmproto.AuditInsertMasked
	}
	return here
}

func newKeyOpcode(imported, secondhand bool) hsmproto.AuditOpcode {
	switch {
	case !imported && !secondhand:
		return hsmproto.AuditGenerateKey
	case imported && secondhand:
		return hsmproto.AuditUnwrapKey
	default:
		return hsmproto.AuditCreateObject
	}
}

// configured is called for every new set of voters. When this HSM becomes a voter, it records the keys that it has
// received.
func (w *auditor) configured(index uint64, voters []string, m *hsmstate.Machine) {
	if w == nil || w.joined || !slices.Contains(voters, w.incarnation) {
		return
	}
	w.joined = true
	w.recordKeys(index, m)
}

// restored is called when a snapshot replaced the machine. If another HSM sent it, the log lacks the keys that came
// with it.
func (w *auditor) restored(index uint64, voters []string, m *hsmstate.Machine) {
	if w == nil {
		return
	}
	w.joined = w.joined || slices.Contains(voters, w.incarnation)
	if w.joined {
		w.recordKeys(index, m)
	}
}

func (w *auditor) recordKeys(index uint64, m *hsmstate.Machine) {
	if !w.log.lacks(w.at(index)) {
		return
	}
	var records []hsmproto.AuditRecord
	m.EachKey(func(reference uint64, id []byte) {
		records = append(records, aboutKey(hsmproto.AuditInsertMasked, "", reference, bytes.Clone(id)))
	})
	if len(records) > 0 {
		w.log.queue(w.at(index), records...)
	}
}

// flush makes the log durable up to a position that will not be replayed again.
func (w *auditor) flush(index uint64) error {
	if w == nil {
		return nil
	}
	if w.joined && w.log.lacks(w.at(index)) {
		w.log.queue(w.at(index))
	}
	return w.log.sync()
}

func aboutUser(opcode hsmproto.AuditOpcode, session, user string, role hsmproto.Role) hsmproto.AuditRecord {
	return hsmproto.AuditRecord{Opcode: opcode, Session: handleOf(session), User: user, Role: role}
}

func aboutNewUser(session string, u *hsmproto.UserReply) hsmproto.AuditRecord {
	if u.Role == hsmproto.RoleAdmin {
		return aboutUser(hsmproto.AuditCreateCO, session, u.User, u.Role)
	}
	return aboutUser(hsmproto.AuditCreateUser, session, u.User, u.Role)
}

func aboutKey(opcode hsmproto.AuditOpcode, session string, reference uint64, id []byte) hsmproto.AuditRecord {
	return hsmproto.AuditRecord{Opcode: opcode, Session: handleOf(session), Handle: reference, KeyID: id}
}

// handleOf returns the start of a session's id. It is the same on every HSM, so that the logs of all HSMs can be
// correlated.
func handleOf(session string) uint32 {
	id, err := hex.DecodeString(session)
	if err != nil || len(id) < 4 {
		return 0
	}
	return binary.BigEndian.Uint32(id)
}

// openAudit opens the HSM's audit log. A new HSM also records how it was created.
func (n *node) openAudit(dir string) error {
	log, fresh, err := openAuditLog(dir, n.config.HsmID, n.vault.audit, defaultAudit)
	if err != nil {
		return err
	}
	n.audit = log
	if !fresh || n.config.Create == "" {
		n.auditLost, err = log.resumeAt(n.config.Progress.Audit)
		return err
	}
	return log.record(firstRecords(n.config.Create)...)
}

// firstRecords returns the records of an HSM's first start.
func firstRecords(create hsmproto.Create) []hsmproto.AuditRecord {
	initToken, done := hsmproto.AuditRecord{Opcode: hsmproto.AuditInitToken}, hsmproto.AuditRecord{Opcode: hsmproto.AuditInitDone}
	switch create {
	case hsmproto.CreateFirst:
		return []hsmproto.AuditRecord{
			initToken, {Opcode: hsmproto.AuditGenEncKey},
			aboutUser(hsmproto.AuditCreateAU, "", "app_user", hsmproto.RoleAppliance), done,
		}
	case hsmproto.CreateRestore:
		return []hsmproto.AuditRecord{
			initToken, {Opcode: hsmproto.AuditRestoreBegin}, {Opcode: hsmproto.AuditRestoreEnd}, done,
		}
	case hsmproto.CreateJoin:
		return []hsmproto.AuditRecord{initToken, done}
	default:
		return nil
	}
}

// syncAudit returns nil once all events are in the audit log. After an error, no result may be returned to a client.
func (n *node) syncAudit() error { return n.auditError(n.audit.sync()) }

func (n *node) auditError(err error) error {
	if err == nil {
		n.auditFailed.Store(false)
		return nil
	}
	if !n.auditFailed.Swap(true) {
		n.log.Error("management commands are refused until the audit log can be written", "error", err)
	}
	return unavailable("the HSM's audit log cannot be written")
}

// recordLogin calls login and records a failure.
func (c *client) recordLogin(ctx context.Context, q *hsmproto.LoginRequest) (any, error) {
	reply, err := c.login(ctx, q)
	response := c.loginResponse(q, err)
	if response == hsmproto.AuditSuccess {
		return reply, err
	}
	record := aboutUser(hsmproto.AuditLogin, "", shorten(q.User), hsmproto.Role(shorten(string(q.Role))))
	record.Response = response
	if failure := c.node.auditError(c.node.audit.recordFailure(record)); failure != nil {
		return nil, failure
	}
	return nil, err
}

// loginResponse returns the response code to record for a refused login, or AuditSuccess if there is nothing to record.
func (c *client) loginResponse(q *hsmproto.LoginRequest, err error) hsmproto.AuditResponse {
	var refusal *hsmproto.Error
	if !errors.As(err, &refusal) || refusal == errOldPassword {
		return hsmproto.AuditSuccess
	}
	switch refusal.Code {
	case hsmproto.CodeNotActivated:
		return hsmproto.AuditNoUser
	case hsmproto.CodeLocked, hsmproto.CodeMFA, hsmproto.CodeUserLoggedIn, hsmproto.CodeUserExclusive:
		return hsmproto.AuditLoginFailure
	case hsmproto.CodeIncorrectCredentials:
	default:
		return hsmproto.AuditSuccess
	}
	known := false
	c.node.group.Load().state.read(func(m *hsmstate.Machine) { _, _, known = m.Password(q.User, q.Role) })
	if known {
		return hsmproto.AuditLoginFailure
	}
	return hsmproto.AuditNoUser
}

// shorten limits the data that an unauthenticated client can write into the log.
func shorten(s string) string {
	if utf8.RuneCountInString(s) <= maxAuditName {
		return s
	}
	return string([]rune(s)[:maxAuditName])
}

// recordMissing wraps f and records requests for users that do not exist.
func (c *client) recordMissing(
	opcode hsmproto.AuditOpcode, f func(context.Context, *hsmproto.UserRequest) (any, error),
) func(context.Context, *hsmproto.UserRequest) (any, error) {
	return func(ctx context.Context, q *hsmproto.UserRequest) (any, error) {
		reply, err := f(ctx, q)
		if !hsmproto.IsCode(err, hsmproto.CodeUserNotFound) {
			return reply, err
		}
		record := aboutUser(opcode, c.id(), shorten(q.User), hsmproto.Role(shorten(string(q.Role))))
		record.Response = hsmproto.AuditNoUser
		if failure := c.node.auditError(c.node.audit.recordFailure(record)); failure != nil {
			return nil, failure
		}
		return nil, err
	}
}

// recordBackup makes a backup and records it before it leaves the HSM.
func (n *node) recordBackup(share []byte) ([]byte, *hsmproto.Manifest, error) {
	g, err := n.joinedGroup()
	if err != nil {
		return nil, nil, err
	}
	backup, manifest, err := n.makeBackup(g, share)
	if err != nil {
		return nil, nil, err
	}
	err = n.audit.record(hsmproto.AuditRecord{Opcode: hsmproto.AuditBackupBegin}, hsmproto.AuditRecord{Opcode: hsmproto.AuditBackupEnd})
	return backup, manifest, n.auditError(err)
}

func (m *manager) readAudit(_ context.Context, q *hsmproto.AuditLogRequest) (any, error) {
	return m.node.audit.read(q.From)
}
