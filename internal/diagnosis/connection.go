package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"keyward/internal/base/terminal"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

func (c *chain) id() string   { return aws.ToString(c.Entry.CustomKeyStoreId) }
func (c *chain) name() string { return aws.ToString(c.Entry.CustomKeyStoreName) }

func (c *chain) is(state kmstypes.ConnectionStateType) bool { return c.Entry.ConnectionState == state }

func (c *chain) connected() bool { return c.is(kmstypes.ConnectionStateTypeConnected) }

// settled reports whether the store is neither connecting nor disconnecting.
func (c *chain) settled() bool {
	return !c.is(kmstypes.ConnectionStateTypeConnecting) && !c.is(kmstypes.ConnectionStateTypeDisconnecting)
}

// failed reports whether the latest attempt to connect failed with the code. The store may have been disconnected since.
func (c *chain) failed(code kmstypes.ConnectionErrorCodeType) bool {
	return c.is(kmstypes.ConnectionStateTypeFailed) && c.Entry.ConnectionErrorCode == code ||
		c.is(kmstypes.ConnectionStateTypeDisconnected) && c.LastError.Value == code
}

// status returns the connection state as evidence, with the call that led to it if the audit trail has it.
func (c *chain) status() []Evidence {
	text := "ConnectionState " + string(c.Entry.ConnectionState)
	if c.Entry.ConnectionErrorCode != "" {
		text += ", ConnectionErrorCode " + string(c.Entry.ConnectionErrorCode)
	}
	all := []Evidence{newEvidence("kms:DescribeCustomKeyStores", c.Read, text)}
	if c.is(kmstypes.ConnectionStateTypeDisconnected) && c.LastError.Value != "" {
		all = append(all, c.LastError.evidence("the last connection attempt failed with "+string(c.LastError.Value)))
	}
	if e := c.lastEvent("ConnectCustomKeyStore", "DisconnectCustomKeyStore"); e != nil {
		all = append(all, c.eventEvidence(e))
	}
	return all
}

// lastEvent returns the newest successful event with one of the names, or nil.
func (c *chain) lastEvent(names ...string) *Event {
	for n := range c.Events.Value {
		for _, name := range names {
			if e := &c.Events.Value[n]; e.Name == name && e.ErrorCode == "" {
				return e
			}
		}
	}
	return nil
}

func (c *chain) eventEvidence(e *Event) Evidence {
	text := e.Name
	if e.By != "" {
		text += " by " + e.By
	}
	if e.ErrorCode != "" {
		text += ": " + e.ErrorCode
	}
	return newEvidence(c.Events.Source, e.Time, text)
}

// date formats a time for sentences.
func date(t time.Time) string { return terminal.Minute(t) }

// count returns "1 key" or "3 keys".
func count(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "s"):
		return fmt.Sprintf("%d %ses", n, noun)
	default:
		return fmt.Sprintf("%d %ss", n, noun)
	}
}

func disconnected(c *chain) []found {
	if !c.is(kmstypes.ConnectionStateTypeDisconnected) {
		return nil
	}
	f := found{sentence: "The key store is disconnected.", evidence: c.status(), needs: needs{reconnect: true}}
	a := act{text: unknownAuthor("disconnected it", c.Events), undo: "ConnectCustomKeyStore"}
	last := c.lastEvent("ConnectCustomKeyStore", "DisconnectCustomKeyStore")
	switch {
	case last != nil && last.Name == "DisconnectCustomKeyStore":
		f.sentence = fmt.Sprintf("The key store was disconnected on %s by %s.", date(last.Time), last.By)
		a.text = last.did("disconnected it") + ". If the disconnection was not part of this repair, find out why " +
			"before you reconnect the key store."
	case last == nil && c.Events.Known() && c.Keys.Known() && len(c.Keys.Value) == 0:
		f.sentence = "The key store has never been connected."
		return []found{f}
	}
	f.needs.acts = []act{a}
	return []found{f}
}

// causeGone finds failed connections whose cause no longer exists. A store remains FAILED until it is disconnected.
func causeGone(c *chain) []found {
	gone := map[kmstypes.ConnectionErrorCodeType]func() bool{
		kmstypes.ConnectionErrorCodeTypeClusterNotFound:                   func() bool { return c.cluster() != nil },
		kmstypes.ConnectionErrorCodeTypeInsufficientCloudhsmHsms:          func() bool { return len(c.activeHsms()) > 0 },
		kmstypes.ConnectionErrorCodeTypeSubnetNotFound:                    func() bool { return c.Network.Known() && len(c.missingSubnets()) == 0 },
		kmstypes.ConnectionErrorCodeTypeInsufficientFreeAddressesInSubnet: func() bool { return c.Network.Known() && len(c.fullSubnets()) == 0 },
		kmstypes.ConnectionErrorCodeTypeNetworkErrors:                     func() bool { return c.Network.Known() && c.Users.Known() && !c.cut() },
		kmstypes.ConnectionErrorCodeTypeUserLoggedIn:                      func() bool { return c.Log.Known() && c.openSession() == nil },
	}[c.Entry.ConnectionErrorCode]
	if !c.is(kmstypes.ConnectionStateTypeFailed) || gone == nil || !gone() {
		return nil
	}
	return []found{{
		sentence: fmt.Sprintf("The cause of %s has been resolved, but the key store still needs to be reconnected.",
			c.Entry.ConnectionErrorCode),
		evidence: c.status(), needs: needs{reconnect: true},
	}}
}

func internalError(c *chain) []found {
	if !c.failed(kmstypes.ConnectionErrorCodeTypeInternalError) {
		return nil
	}
	f := found{
		sentence: "KMS could not connect because of an internal error. Resetting the kmsuser password usually fixes this.",
		evidence: c.status(), needs: needs{reconnect: true, password: true},
	}
	if cluster := c.cluster(); cluster != nil && aws.ToString(cluster.StateMessage) != "" {
		f.evidence = append(f.evidence, c.Cluster.evidence(fmt.Sprintf("%s is %s: %s", aws.ToString(cluster.ClusterId), cluster.State, *cluster.StateMessage)))
	}
	return []found{f}
}

// noSession reports whether an error is KMS's when all sessions on the HSMs are busy.
func noSession(code, message string) bool {
	return code == "KMSInternalException" && strings.Contains(message, "PKCS #11")
}

// sessionsExhausted finds uses of keys that failed because too many others were in progress. AWS only has the newest events, among which
// failed ones are rare. keyward knows the last failure.
func sessionsExhausted(c *chain) []found {
	var proof []Evidence
	if last := c.Refused.Value; c.Now.Sub(last) < FailureWindow {
		proof = append(proof, newEvidence(c.Refused.Source, last, "LastRefused "+date(last)))
	}
	if u := c.Use.Value; u != nil && noSession(u.Code, u.Message) {
		proof = append(proof, c.Use.evidence(u.Message))
	}
	for _, e := range c.Events.Value {
		if noSession(e.ErrorCode, e.ErrorMessage) && c.Now.Sub(e.Time) < FailureWindow {
			proof = append(proof, c.eventEvidence(&e))
			break
		}
	}
	for _, streaks := range c.withCause(noSessions) {
		if len(proof) == 0 { // Refused lacks the failures of other nodes and of earlier connections
			proof = append(proof, streaks[0].evidence())
		}
	}
	if !c.connected() || len(proof) == 0 {
		return nil
	}
	return []found{{
		sentence: "KMS rejected some requests in the last ten minutes because all HSM sessions were in use.", evidence: proof,
		needs: needs{advice: []string{"Configure clients to retry with exponential backoff, " +
			"or reduce concurrent requests. A key store is limited to 1,024 sessions."}},
	}}
}

// failedUse returns KMS's error as evidence if it cannot use the HSMs of a connected store.
func (c *chain) failedUse() []Evidence {
	if c.Use.Value == nil {
		return nil
	}
	return []Evidence{c.Use.evidence(c.Use.Value.Message)}
}

// keysFail finds connected stores that do not work although nothing else is known to be wrong.
func keysFail(c *chain) []found {
	if c.Use.Value == nil {
		return nil
	}
	reconnect := "disconnect and reconnect the key store. If the connection fails, KMS reports the cause, " +
		"such as a changed kmsuser password. " + costOfConnecting
	if c.hasProcedures() {
		reconnect = "reconnect with a new kmsuser password: " +
			terminal.Command("keyward", "key-store", ProcedureResetPassword, c.id(), "--force")
	}

	return []found{{
		sentence: "The key store is CONNECTED, but KMS cannot use its HSMs.",
		evidence: append(c.unansweredReads(), c.failedUse()...),
		needs: needs{advice: []string{
			"Run the doctor again in a minute: the HSMs may be starting, or KMS may be reconnecting to them.",
			"If the problem persists, " + reconnect,
		}},
	}}
}
