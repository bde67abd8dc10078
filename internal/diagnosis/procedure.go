package diagnosis

import (
	"fmt"

	"keyward/internal/base/terminal"
)

// Subcommands of `keyward key-store`.
const (
	ProcedureConnect       = "connect"
	ProcedureResetPassword = "reset-password"
	ProcedureMove          = "move"
	ProcedureDeleteOrphans = "delete-orphans"
)

// Procedure is a subcommand of `keyward key-store` with its flags. Package repair implements it.
type Procedure struct {
	Name    string
	Cluster string // of a move; empty if an earlier step creates it

	Force, KeepPassword, AllowMissingKeys bool

	keys     []string // ARNs of orphans
	confirms bool     // it would ask for confirmation
	logsIn   bool     // as an HSM admin
}

// replacesHSMs reports whether a step adds HSMs and then deletes as many, which loses no data.
func (s Step) replacesHSMs() bool { return s.Deletes && s.procedure.Name == ProcedureResetPassword }

// hasProcedures reports whether steps use `keyward key-store`, which needs keyward's HSMs. Otherwise
// they have the commands of AWS's guide.
func (c *chain) hasProcedures() bool { return c.ownTool() && !c.OnAWS }

// performedBy names the procedure of a step. With keyward's HSMs, its command replaces the step's.
func (p *planner) performedBy(s Step, procedure Procedure) Step {
	s.procedure = procedure
	if !p.hasProcedures() {
		return s
	}

	s.Command = p.program() + " " + terminal.Command("key-store", procedure.Name, p.id())
	flag := func(set bool, format string, args ...any) {
		if set {
			s.Command += " " + terminal.Commandf(format, args...)
		}
	}
	flag(procedure.Name == ProcedureMove, "--cluster %s", p.target)
	for _, key := range procedure.keys {
		flag(true, "--key %s", keyID(key))
	}
	flag(procedure.KeepPassword, "--keep-password")
	flag(procedure.AllowMissingKeys, "--allow-missing-keys")
	flag(procedure.Force, "--force")
	flag(procedure.logsIn && p.admin().Name != "admin", "--admin %s", p.admin().Name)
	flag(procedure.confirms, "--yes") // programs run the command without a terminal

	s.Cost = ""
	if s.Interrupts {
		s.Cost = "The key store's keys are unavailable for a few seconds."
	}
	if procedure.logsIn {
		s = s.costs(p.askPassword())
	}
	if n := p.approvals(userService); procedure.logsIn && n > 0 {
		s = s.costs(fmt.Sprintf("The change requires approval from %d HSM admins%s.", n, ListApprovers(p.Users.Value)))
	}
	return s
}
