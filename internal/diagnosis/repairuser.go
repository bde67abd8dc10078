package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
)

func (p *planner) purposeOfPassword() string {
	switch {
	case p.moved:
		return fmt.Sprintf("Switch the key store to %s, and reset the kmsuser password in that cluster and in KMS.",
			p.targetName())
	case p.user:
		return "Create the crypto user kmsuser, and store its password in KMS."
	case p.mfa:
		return "Disable multi-factor authentication for kmsuser, and reset its password in the cluster and in KMS."
	default:
		return "Reset the kmsuser password in the cluster and in KMS."
	}
}

// ChooseAdmin returns the administrator as whom a repair logs in. It prefers one who is not locked, then "admin", then one without MFA. If
// the users are unknown, it returns "admin", the first user of every cluster.
func ChooseAdmin(users []User) User {
	choices := slices.DeleteFunc(slices.Clone(users), func(u User) bool {
		return u.Role != "admin" || terminal.Command(u.Name) != u.Name // commands have the name without quotes
	})
	for _, worse := range []func(User) bool{
		func(u User) bool { return u.Locked == lockedOnAll },
		func(u User) bool { return u.Locked != lockedNowhere || u.Coverage != fullCoverage },
		func(u User) bool { return u.Name != "admin" },
		func(u User) bool { return u.MFA },
	} {
		if better := slices.DeleteFunc(slices.Clone(choices), worse); len(better) > 0 {
			choices = better
		}
	}
	return append(choices, User{Name: "admin"})[0]
}

func (c *chain) admin() User { return ChooseAdmin(c.Users.Value) }

// askPassword says which password the commands of a step ask for, and where it is.
func (c *chain) askPassword() string {
	return "You are prompted for the password of " + c.admin().Name + ", the HSM administrator." + c.passwordFile("it") + " Your input is hidden."
}

// passwordFile returns a space and a sentence that names the file with the administrator's password, or "". subject stands for the password.
func (c *chain) passwordFile(subject string) string {
	if c.AdminPassword == "" || c.admin().Name != "admin" {
		return ""
	}
	return " Unless it has been changed, " + subject + " is in the file " + c.AdminPassword + "."
}

func (c *chain) readAdminPassword() string {
	return "printf 'Password of " + c.admin().Name + ": ' && read -rs ADMIN && echo"
}

// asAdmin and asUser begin commands that log in to the HSMs.
func (c *chain) asAdmin() string {
	return `CLOUDHSM_ROLE=admin CLOUDHSM_PIN="` + c.admin().Name + `:$ADMIN" `
}

const asUser terminal.Shell = `CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN="kmsuser:$NEW" `

// preparePasswordReset adds everything to a step that resetPassword needs and that can fail
// without an outage: the configuration of CloudHSM CLI, and a tested admin login.
func (p *planner) preparePasswordReset(s Step) Step {
	s = p.warnOfOutage(s)

	// The reader of a page may have restored the cluster without a shell.
	if p.moved || p.unconfigured() || p.Environment != "" && p.cluster() != nil && p.cluster().SourceBackupId != nil {
		s = p.configure(s)
	}

	s = p.prepareCeremony(p.verifyTarget(s), p.passwordCeremony())
	if p.needsShell(userService) {
		return s
	}
	return s.line(p.tryLogin(terminal.Shell(p.asAdmin())))
}

// tryLogin returns a command that succeeds if the HSMs accept a login.
func (p *planner) tryLogin(login terminal.Shell) string {
	return terminal.Commandf("%s key list --cluster-id %s --max-items 1", login+p.tool(), p.target)
}

// resetPassword adds the commands of AWS's guide that give kmsuser a random password, and then
// make further calls as kmsuser. KMS replaces the password when it connects. It gets the password
// only if the HSMs have accepted it: otherwise it would lose the one that works.
func (p *planner) resetPassword(s Step, further ...Call) Step {
	changed := []any{"CustomKeyStoreId", p.id()}
	if p.moved {
		changed = append(changed, "CloudHsmClusterId", p.target)
	}
	update := AWSCall("kms", "UpdateCustomKeyStore", append(changed, "KeyStorePassword", newPassword)...)

	s = p.performCeremony(p.disconnect(s), p.passwordCeremony())
	if p.needsShell(userService) { // its exit status does not show whether the changes succeeded
		s = s.line(p.tryLogin(asUser))
	}
	return p.connect(s.with(update).with(further...))
}

func (p *planner) passwordCeremony() ceremony {
	return ceremony{
		cluster: p.target,
		service: userService,
		setup:   `NEW=$(openssl rand -hex 16)`,
		changes: p.kmsuserChanges(),
	}
}

// kmsuserChanges returns the commands of CloudHSM CLI after which kmsuser can log in with the new password alone.
func (p *planner) kmsuserChanges() (all []change) {
	add := func(command string, input ...any) {
		all = append(all, change{"user " + command, append([]any{"Username", "kmsuser", "Role", "crypto-user"}, input...)})
	}
	if p.user {
		add("create", "Password", newPassword)
	}
	switch {
	case p.mfa:
		add("change-mfa token-sign", "Deregister", true, "ChangeQuorum", true, "ChangePassword", newPassword)
	case p.password || !p.user:
		add("change-password", "Password", newPassword)
	}
	return all
}

// hasPassword reports whether a backup is known to have the password of kmsuser that KMS has. It compares the backup's date with the
// audit trail, which has the same clock. The HSMs' audit logs have their machines' clocks.
func (p *planner) hasPassword(b *hsmtypes.Backup) bool {
	made := aws.ToTime(b.CreateTimestamp)
	switch updated := p.lastEvent("UpdateCustomKeyStore"); {
	case p.needsFresh(b):
		return true
	case aws.ToString(b.ClusterId) != p.clusterID(), updated != nil && !updated.before(made):
		return false
	case p.Cluster.Known() && p.cluster() == nil && aws.ToString(b.BackupId) == aws.ToString(p.Backups.Value[0].BackupId):
		return true // the last HSM of the cluster left it, so no later connection succeeded
	}
	// KMS changes the password while it connects.
	last := p.lastEvent("ConnectCustomKeyStore", "DisconnectCustomKeyStore")
	switch {
	case last == nil:
		return p.Events.Known() && p.age(*b) < maxBackupAge // the trail forgets old events
	case last.Name == "ConnectCustomKeyStore" && !p.is(kmstypes.ConnectionStateTypeFailed):
		return last.before(made.Add(-connectTime))
	case last.before(made):
		return true
	}
	last = p.lastEvent("ConnectCustomKeyStore")
	return last != nil && last.before(made.Add(-connectTime))
}

// connectTime is how long KMS may take to connect (AWS KMS API Reference, ConnectCustomKeyStore).
const connectTime = 20 * time.Minute

// unconfigured reports whether CloudHSM CLI lacks the CA certificate of the cluster.
func (c *chain) unconfigured() bool {
	return c.Users.Missing != nil && c.Users.Missing.Untrusted
}

// configure lets a step configure CloudHSM CLI for the cluster of the repair.
func (p *planner) configure(s Step) Step {
	s.Configure = p.trust(p.target)
	return s.line(s.Configure)
}

// trust returns the command that gives CloudHSM CLI the CA certificate of a cluster. KMS has it as the store's trust anchor.
func (c *chain) trust(cluster any) string {
	return terminal.Commandf("aws kms describe-custom-key-stores --custom-key-store-id %s --query 'CustomKeyStores[0].TrustAnchorCertificate' --output text > %[1]s.crt &&\n"+
		"%s --cluster-id %s --hsm-ca-cert %[1]s.crt", c.id(), c.configureTool(), cluster)
}

// configureTool returns the command that configures CloudHSM CLI.
func (c *chain) configureTool() terminal.Shell {
	if !c.ownTool() {
		return "configure-cli" // AWS's CloudHSM CLI has a program of its own for this
	}
	return c.tool() + " configure"
}

// ownTool reports whether CloudHSM CLI is keyward's.
func (c *chain) ownTool() bool { return strings.HasSuffix(c.Tool, " cloudhsm-cli") }

// tool returns the command that runs CloudHSM CLI.
func (c *chain) tool() terminal.Shell { return terminal.Shell(c.Tool) }
