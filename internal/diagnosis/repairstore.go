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
		p.add(Step{Purpose: "KMS is connecting the key store. Wait for the result.", Waits: true}.line(awaitConnected(p.id())))
		return
	}
	if p.logout {
		p.add(Step{Waits: p.openSession() != nil, Purpose: "Log kmsuser out: type logout in the CloudHSM CLI in which somebody is logged in. " +
			"If nobody knows where that is, this lists those on a machine, and kill with the number ends one: pgrep -af 'cloudhsm-cli.*interactive'"})
	}
	switch {
	case p.password || p.user:
		p.add(p.setPassword(Step{Purpose: p.purposeOfPassword()}))
	case p.moved:
		s := p.disconnect(Step{Purpose: fmt.Sprintf("Let the key store use %s.", p.targetName())})
		p.add(p.configure(s.with(AWSCall("kms", "UpdateCustomKeyStore", "CustomKeyStoreId", p.id(), "CloudHsmClusterId", p.target))))
	case p.is(kmstypes.ConnectionStateTypeDisconnecting):
		p.add(p.disconnect(Step{Purpose: "Wait until the key store is disconnected.", Waits: true}))
	case !p.is(kmstypes.ConnectionStateTypeDisconnected):
		p.add(p.disconnect(Step{Purpose: "Disconnect the key store."}))
	}
	if e := p.lastEvent("ConnectCustomKeyStore", "UpdateCustomKeyStore"); e != nil && e.Name == "UpdateCustomKeyStore" && p.is(kmstypes.ConnectionStateTypeDisconnected) {
		p.reached = append(p.reached, newEvidence(p.Events.Source, e.Time, "The key store was changed by "+e.By+"."))
	}
	p.add(p.connect(Step{Purpose: "Connect the key store.", Cost: "This takes seconds, on AWS up to 20 minutes. Then its keys can be used."}))
}

// disconnect lets a step disconnect the store, unless it is disconnected.
func (p *planner) disconnect(s Step) Step {
	if p.is(kmstypes.ConnectionStateTypeDisconnected) {
		return s
	}
	s.Interrupts = p.connected() && p.Use.Value == nil
	switch {
	case s.Cost != "":
	case s.Interrupts:
		s.Cost = "The keys of the key store cannot be used until it is connected again. On AWS, connecting takes up to 20 minutes."
	default:
		s.Cost = "The keys of the key store cannot be used now, so this costs nothing."
	}
	if !p.is(kmstypes.ConnectionStateTypeDisconnecting) {
		s = s.with(AWSCall("kms", "DisconnectCustomKeyStore", "CustomKeyStoreId", p.id()))
	}
	return s.line(awaitDisconnected(p.id()))
}

func (p *planner) connect(s Step) Step {
	return s.with(AWSCall("kms", "ConnectCustomKeyStore", "CustomKeyStoreId", p.id())).line(awaitConnected(p.id()))
}

func (p *planner) targetName() string {
	if id, ok := p.target.(string); ok {
		return id
	}
	return "the new cluster"
}
