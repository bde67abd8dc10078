package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmproto"
)

// CheckUsers is the name of the checks of the crypto users that applications log in as.
const CheckUsers = "users"

func (c *chain) applicationUsers() []User {
	return slices.DeleteFunc(slices.Clone(c.Users.Value), func(u User) bool {
		return u.Role != "crypto-user" || u.Name == "kmsuser"
	})
}

// summarizeApplicationUsers returns a passed check if the cluster has such users and all are healthy.
func (c *chain) summarizeApplicationUsers() []Check {
	users := c.applicationUsers()
	if len(users) == 0 || len(c.checkApplicationUsers()) > 0 {
		return nil
	}

	text := fmt.Sprintf("%s: %s, none locked", c.clusterID(), count(len(users), "application user"))
	return []Check{well(CheckUsers, text)}
}

// checkApplicationUsers finds locked users, and logins that fail since a user was changed or deleted.
func (c *chain) checkApplicationUsers() (all []Check) {
	histories := c.loginHistories()

	for _, user := range c.applicationUsers() {
		history := histories[user.Name]
		if user.Locked != lockedNowhere {
			all = append(all, c.lockedUser(user, history))
		} else if c.failsSince(hsmproto.AuditChangePswd, history) {
			all = append(all, c.outdatedPassword(history))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(histories)) {
		if name != "kmsuser" && c.failsSince(hsmproto.AuditDeleteUser, histories[name]) {
			all = append(all, c.deletedUser(histories[name]))
		}
	}
	return all
}

// loginHistory summarizes the HSM audit logs for one user.
type loginHistory struct {
	change  *LogEntry // the last creation, password change or deletion
	failure *LogEntry // the last failed login, unless a change or a successful login followed it
}

func (c *chain) loginHistories() map[string]loginHistory {
	entries := slices.Clone(c.FullLog.Value)
	slices.SortStableFunc(entries, func(a, b LogEntry) int { return a.Time.Compare(b.Time) })

	changes := []hsmproto.AuditOpcode{
		hsmproto.AuditCreateUser, hsmproto.AuditCreateCO, hsmproto.AuditChangePswd, hsmproto.AuditDeleteUser,
	}

	histories := make(map[string]loginHistory)
	for _, entry := range entries {
		history := histories[entry.User]
		switch {
		case entry.Opcode == hsmproto.AuditLogin && entry.Failed > 0:
			history.failure = &entry
		case entry.Opcode == hsmproto.AuditLogin:
			history.failure = nil
		case entry.Failed == 0 && slices.Contains(changes, entry.Opcode):
			history = loginHistory{change: &entry}
		}
		histories[entry.User] = history
	}
	return histories
}

// failsSince reports whether a login failed recently, after such a change. HSMs log their host's
// time, so the window uses the wall clock and not the installation's, which tests can advance.
func (c *chain) failsSince(change hsmproto.AuditOpcode, h loginHistory) bool {
	if h.change == nil || h.failure == nil {
		return false
	}
	return h.change.Opcode == change && c.FullLog.At.Sub(h.failure.Time) < FailureWindow
}

// author returns the HSM user whose session made a change, or "". Every HSM logs the change under
// the same session handle, but only one of them logs the login.
func (c *chain) author(change *LogEntry) string {
	for _, entry := range c.FullLog.Value {
		if entry.Session == change.Session && entry.Opcode == hsmproto.AuditLogin && entry.Failed == 0 {
			return entry.User
		}
	}
	return ""
}

func (c *chain) describeChange(change *LogEntry, what string) string {
	if author := c.author(change); author != "" {
		return fmt.Sprintf("HSM user %s %s on %s.", author, what, date(change.Time))
	}
	return fmt.Sprintf("An unknown HSM user %s on %s.", what, date(change.Time))
}

func (c *chain) lockedUser(user User, h loginHistory) Check {
	where := "all HSMs"
	if user.Locked != lockedOnAll {
		where = "some HSMs"
	}

	text := fmt.Sprintf("Crypto user %s is locked on %s of %s after too many incorrect passwords, "+
		"so its applications cannot log in.", user.Name, where, c.clusterID())
	if h.change != nil && h.change.Opcode == hsmproto.AuditChangePswd {
		text += " " + c.describeChange(h.change, "changed its password")
	}
	if h.failure != nil {
		text += " The last failed login was on " + date(h.failure.Time) + "."
	}

	stop := Step{Purpose: "Stop or correct the application that sends an incorrect password for " + user.Name +
		". Otherwise it will lock the user again."}
	unlock := Step{Purpose: "Unlock " + user.Name + " by setting its password, then restart its applications. " +
		"You can reuse the current password. The user keeps its keys."}
	unlock = c.administer(unlock, ceremony{
		cluster: c.clusterID(),
		service: userService,
		setup:   `printf 'Password for the locked user: ' && read -rs NEW && echo`,
		changes: []change{
			{"user change-password", []any{"Username", user.Name, "Role", user.Role, "Password", newPassword}},
		},
	})

	return atRisk(CheckUsers, text, stop, unlock)
}

func (c *chain) outdatedPassword(h loginHistory) Check {
	name := h.change.User
	text := fmt.Sprintf("Logins as %s to %s are failing. %s",
		name, c.clusterID(), c.describeChange(h.change, "changed its password"))
	advice := fmt.Sprintf("Give the new password to every application that logs in as %s. "+
		"%d incorrect passwords in a row lock the user.", name, hsmproto.MaxWrongPasswords)

	return atRisk(CheckUsers, text, Step{Purpose: advice})
}

func (c *chain) deletedUser(h loginHistory) Check {
	name := h.change.User
	text := fmt.Sprintf("Logins as %s to %s are failing. %s",
		name, c.clusterID(), c.describeChange(h.change, "deleted the user"))
	recreate := Step{Purpose: "If the deletion was intended, stop the application. Otherwise create " + name +
		" again with CloudHSM CLI, and share the keys that the application needs with the new user. No backup is " +
		"needed."}

	return atRisk(CheckUsers, text, recreate)
}

// noteKeyDeletion mentions an application key that was deleted in the last hour. HSMs do not log
// key lookups, so it is unknown whether an application is affected.
func (c *chain) noteKeyDeletion() []Check {
	for _, entry := range slices.Backward(c.FullLog.Value) {
		if entry.Opcode != hsmproto.AuditDestroyObject || c.FullLog.At.Sub(entry.Time) > time.Hour {
			continue
		}
		if author := c.author(&entry); author == "" || author == "kmsuser" {
			continue
		}

		recovery := "To search the cluster backups for it: " + terminal.Command(
			"keyward", "admin", "restore-keys", "--cluster", c.clusterID(), "--label", "LABEL", "--dry-run")
		if c.Backups.Known() && len(c.backups(hsmtypes.BackupStateReady)) == 0 {
			recovery = "No cluster backup is available to restore it from."
		}

		deletion := c.describeChange(&entry, "deleted a key in "+c.clusterID())
		return []Check{unchecked(LinkKeys, "whether an application needs a deleted key. "+deletion+" "+recovery)}
	}
	return nil
}
