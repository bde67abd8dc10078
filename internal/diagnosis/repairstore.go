package diagnosis

import (
	"fmt"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// reconnectStore disconnects the store, changes its password or its cluster, and connects it.
func (p *planner) reconnectStore() {
	if !p.reconnect {
		return
	}
	if p.is(kmstypes.ConnectionStateTypeConnecting) {
		p.add(Step{Purpose: "KMS is connecting the key store. Wait for the result.", Waits: true}.line(p.awaitConnected()))
		return
	}
	if !p.moved && !p.user && p.passwordResetPending() {
		p.password = true
	}
	// Only USER_LOGGED_IN proves a session: the audit log lacks the logout if an HSM has crashed.
	if p.logout || !p.moved && p.operatorLoggedIn() {
		p.add(Step{Waits: p.logout && p.openSession() != nil, Purpose: "Log kmsuser out: type logout in the open " +
			"CloudHSM CLI session. If you cannot find the session, " +
			"list the CloudHSM CLI processes on each host and kill the one that is logged in: " +
			"pgrep -af 'cloudhsm-cli.*interactive'"})
	}
	p.requireFreeUserName()

	switch {
	case p.moved:
		p.add(p.moveStore())
	case p.password || p.user:
		s := p.resetPassword(p.preparePasswordReset(Step{Purpose: p.purposeOfPassword()}))
		reset := Procedure{Name: ProcedureResetPassword, Force: s.Interrupts, logsIn: true}
		reset.confirms = s.Interrupts || p.MayWorkElsewhere()
		p.add(p.performedBy(s, reset))
	case p.is(kmstypes.ConnectionStateTypeDisconnected):
		p.add(p.connectStep(Step{Purpose: "Connect the key store.", Cost: costOfConnecting}))
	case !p.connected():
		p.add(p.connectStep(p.disconnect(Step{Purpose: "Disconnect and reconnect the key store.", Cost: costOfConnecting})))
	}

	if e := p.lastEvent("ConnectCustomKeyStore", "UpdateCustomKeyStore"); e != nil && e.Name == "UpdateCustomKeyStore" && p.is(kmstypes.ConnectionStateTypeDisconnected) {
		p.reached = append(p.reached, newEvidence(p.Events.Source, e.Time, "The key store was changed by "+e.By+"."))
	}
}

const costOfConnecting = "On AWS, connecting takes up to 20 minutes."

func (p *planner) connectStep(s Step) Step {
	return p.performedBy(p.connect(s), Procedure{Name: ProcedureConnect})
}

// moveStore returns the step that switches the store to the restored cluster.
func (p *planner) moveStore() Step {
	move := Procedure{
		Name:             ProcedureMove,
		KeepPassword:     !p.password,
		AllowMissingKeys: p.partial,
		confirms:         true,
		logsIn:           p.password,
	}
	move.Cluster, _ = p.target.(string)

	if p.password {
		return p.performedBy(p.resetPassword(p.preparePasswordReset(Step{Purpose: p.purposeOfPassword()})), move)
	}

	s := p.configure(Step{Purpose: fmt.Sprintf("Switch the key store to %s.", p.targetName())})
	update := AWSCall("kms", "UpdateCustomKeyStore", "CustomKeyStoreId", p.id(), "CloudHsmClusterId", p.target)
	return p.performedBy(p.connect(p.disconnect(s).with(update)), move)
}

// replaceLockedHSMs adds a step without calls, because a deletion is safe only after a wait.
func (p *planner) replaceLockedHSMs() {
	s := Step{Purpose: "Replace the HSMs on which kmsuser is locked. Each new HSM is added before the old one is " +
		"deleted, and the key store stays connected.", Deletes: true}
	p.add(p.performedBy(s, Procedure{Name: ProcedureResetPassword, confirms: true}))
}

// verifyTarget lets a step check that KMS will accept the restored cluster before it disconnects.
func (p *planner) verifyTarget(s Step) Step {
	if p.moved && p.inService() {
		return s.line(p.awaitHsms(p.target, 2))
	}
	return s
}

// warnOfOutage describes the cost of a step that disconnects the store, unless the step has a cost.
func (p *planner) warnOfOutage(s Step) Step {
	if p.is(kmstypes.ConnectionStateTypeDisconnected) {
		return s
	}
	s.Interrupts = p.inService() && p.Use.Value == nil
	switch {
	case s.Cost != "":
	case s.Interrupts:
		s.Cost = "The key store's keys are unavailable until it reconnects. " + costOfConnecting +
			" If a command fails, the key store may stay disconnected: run the doctor again."
	default:
		s.Cost = "The key store's keys are already unavailable, so this causes no further downtime."
	}
	return s
}

// disconnect lets a step disconnect the store, unless it is disconnected.
func (p *planner) disconnect(s Step) Step {
	if p.is(kmstypes.ConnectionStateTypeDisconnected) {
		return s
	}
	s = p.warnOfOutage(s)
	if !p.is(kmstypes.ConnectionStateTypeDisconnecting) {
		s = s.with(AWSCall("kms", "DisconnectCustomKeyStore", "CustomKeyStoreId", p.id()))
	}
	return s.line(p.awaitDisconnected())
}

func (p *planner) connect(s Step) Step {
	return s.with(AWSCall("kms", "ConnectCustomKeyStore", "CustomKeyStoreId", p.id())).line(p.awaitConnected())
}

func (p *planner) targetName() string {
	if id, ok := p.target.(string); ok {
		return id
	}
	return "the new cluster"
}
