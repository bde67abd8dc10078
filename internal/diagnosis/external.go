package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks"
	"keyward/internal/base/terminal"
)

// This file examines external key stores. The doctor never contacts a proxy: it knows the connection's error code, the result of a health
// check by KMS with its trials of test ciphertexts, the audit trail, and the result of using the key that the diagnosis is about.

const runbookExternal = "external-key-store.md"

// externalCatalogue lists what can be found in an external key store besides proxyFaults.
var externalCatalogue = append(slices.DeleteFunc(slices.Clone(Catalogue), func(k Kind) bool { return !ownCause(k.ID) && k.ID != "disconnected" }),
	Kind{"proxy-certificate", SeverityAtRisk, LinkProxy, guideExternal, runbookExternal, proxyCertificate, nil},
	Kind{"manager-degraded", SeverityAtRisk, LinkManager, guideExternal, runbookExternal, managerDegraded, nil},
)

func (c *chain) external() bool {
	return c.Entry.CustomKeyStoreType == kmstypes.CustomKeyStoreTypeExternalKeyStore
}

// sighting is evidence of a proxyFault.
type sighting struct {
	proxyFault
	severity string
	evidence []Evidence
	key      string // the ID of the KMS key that failed, if any
	remark   string // ends the finding's sentence
}

func faultWithCode(code kmstypes.ConnectionErrorCodeType) proxyFault {
	if at := slices.IndexFunc(proxyFaults, func(f proxyFault) bool { return f.code == code }); at >= 0 && code != "" {
		return proxyFaults[at]
	}
	return unknownFault
}

func faultOf(failure Failure) proxyFault {
	if failure.Code == "KMSInternalException" {
		return faultWithCode(kmstypes.ConnectionErrorCodeTypeInternalError)
	}
	if at := slices.IndexFunc(proxyFaults, func(f proxyFault) bool { return f.message != "" && strings.Contains(failure.Message, f.message) }); at >= 0 {
		return proxyFaults[at]
	}
	return unknownFault
}

// sightings returns the faults that the facts show, the most certain first.
func (c *chain) sightings() (all []sighting) {
	switch {
	case c.is(kmstypes.ConnectionStateTypeFailed):
		return []sighting{{proxyFault: faultWithCode(c.Entry.ConnectionErrorCode), severity: SeverityBroken, evidence: c.status()}}
	case c.is(kmstypes.ConnectionStateTypeDisconnected) && c.LastError.Value != "":
		return []sighting{{proxyFault: faultWithCode(c.LastError.Value), severity: SeverityBroken, evidence: c.status()}}
	case !c.connected():
		return nil
	}
	if failure := c.Proxy.Value.Failure; failure != nil {
		s := sighting{proxyFault: faultOf(*failure), severity: SeverityBroken, evidence: []Evidence{c.Proxy.evidence(failure.Message)}}
		if c.keyWorks() {
			s.severity, s.remark = SeverityAtRisk, " The health check reported this problem, but the key still "+
				"works. Do not disconnect the key store: it might fail to reconnect."
		}
		all = append(all, s)
	} else if c.Key != nil && c.Key.Use.Value != nil {
		failure := *c.Key.Use.Value
		all = append(all, sighting{faultOf(failure), SeverityBroken, []Evidence{c.Key.Use.evidence(failure.Message)}, aws.ToString(c.Key.Metadata.KeyId), ""})
	}
	for _, k := range c.Proxy.Value.Unproven {
		if k.broken() {
			all = append(all, sighting{faultOf(k.Failure), SeverityBroken, []Evidence{c.Proxy.evidence(k.Failure.Message)}, k.ID, ""})
		}
	}
	return append(all, c.recentSightings()...)
}

// withheld has the refusals that a proxy's owner may intend for good, and what would permit a trial. They count as faults only in real uses.
var withheld = map[string]string{
	"proxy-denies":          "allow the principal kms.amazonaws.com to encrypt and decrypt in the proxy",
	"external-key-disabled": "enable the external key, if its owner agrees",
	"external-key-usage":    "allow the external key to encrypt and decrypt, if its owner agrees",
}

// broken reports whether the trial has shown a fault of the key. Other failures only leave it unknown.
func (k UnprovenKey) broken() bool {
	f := faultOf(k.Failure)
	return f.link == LinkKeys && withheld[f.id] == ""
}

// unknownLabel stands for the ID of an external key in advice.
const unknownLabel = "LABEL"

// externalID returns the ID of a KMS key's external key, or unknownLabel.
func (c *chain) externalID(id string) string {
	if at := slices.IndexFunc(c.Proxy.Value.Unproven, func(k UnprovenKey) bool { return k.ID == id }); at >= 0 {
		return c.Proxy.Value.Unproven[at].XksKeyID
	}
	for _, k := range c.Failing {
		if config := k.Metadata.XksKeyConfiguration; config != nil && keyID(k.ARN) == id {
			return aws.ToString(config.Id)
		}
	}
	return unknownLabel
}

// acceptAdvice names both commands that give up the original of a replaced key. It is no Step with a command, which scripts would run.
func (c *chain) acceptAdvice(keyID string) string {
	return fmt.Sprintf("Accept the new key only if the original is permanently lost. Accept the new key first on each keyward "+
		"proxy (%s), then in KMS (%s).",
		terminal.Command("keyward", "xks-proxy", "accept-key", c.externalID(keyID)), terminal.Command("keyward", "admin", "accept-external-key", "--key", keyID))
}

// unprovenKeys returns each reason why it is unknown whether some keys decrypt their test ciphertexts, unless a finding already has it.
func (c *chain) unprovenKeys() (all []Unknown) {
	seen := c.sightings()
	reported := func(k UnprovenKey) bool {
		return slices.ContainsFunc(seen, func(s sighting) bool {
			return s.key == k.ID && s.id == faultOf(k.Failure).id && s.severity == SeverityBroken
		})
	}
	keys := make(map[Failure][]string)
	var reasons []Failure
	for _, k := range slices.DeleteFunc(slices.Clone(c.Proxy.Value.Unproven), reported) {
		if keys[k.Failure] == nil {
			reasons = append(reasons, k.Failure)
		}
		keys[k.Failure] = append(keys[k.Failure], k.ID)
	}
	for _, r := range reasons {
		remedy, intended := withheld[faultOf(r).id]
		cause := cmp.Or(strings.TrimSuffix(r.Message, "."), "the check timed out")
		why := fmt.Sprintf("whether the external key of %s was replaced: %s", list(c.keyNames(keys[r])), cause)
		all = append(all, Unknown{Link: LinkKeys, Why: why, Remedy: cmp.Or(remedy, "keyward doctor"), Optional: intended})
	}
	return all
}

// keyWorks reports whether the doctor has just used the key that the diagnosis is about.
func (c *chain) keyWorks() bool { return c.Key != nil && c.Key.Use.Known() && c.Key.Use.Value == nil }

// recentUses returns the latest uses of the store's keys, newest first. The event of a ReEncrypt does not say which of two keys failed.
func (c *chain) recentUses() []Event {
	return slices.DeleteFunc(slices.Clone(c.Events.Value), func(e Event) bool {
		return !slices.Contains(usesMaterial, e.Name) || e.Name == "ReEncrypt" || c.Now.Sub(e.Time) >= FailureWindow
	})
}

// recentSightings returns the faults in the audit trail, unless a later call proves that they have ended.
func (c *chain) recentSightings() (all []sighting) {
	encrypts, decrypts := map[string]bool{}, map[string]bool{} // by key ID
	if c.keyWorks() {
		key := aws.ToString(c.Key.Metadata.KeyId)
		encrypts[key], decrypts[key] = true, c.Key.OnlyEncrypted == nil
	}
	var newCallers []sighting // last, because a fault's first sighting decides its severity
	for _, e := range c.recentUses() {
		key, works := keyID(e.Key), encrypts
		if e.Name == "Decrypt" {
			works = decrypts
		}
		s := sighting{faultOf(Failure{e.ErrorCode, e.ErrorMessage}), SeverityBroken, []Evidence{c.eventEvidence(&e)}, key, ""}
		s.evidence[0].Text += ": " + e.ErrorMessage
		switch {
		case e.ErrorCode == "":
			works[key] = true
		case s.proxyFault == unknownFault: // such as a dry run, or a refusal by a policy
		case s.shows == inSomeCalls:
			s.severity, s.remark = SeverityAtRisk, " This occurred in the last ten minutes."
			all = append(all, s)
		case s.shows == inAllCalls:
			if len(encrypts)+len(decrypts) == 0 && !c.Proxy.Known() {
				all = append(all, s)
			}
		case c.Proxy.Value.Failure != nil: // which explains the failures of all keys
		case s.shows == inTrials && c.Proxy.Known(): // which has a newer result
		case s.id == "proxy-denies" && !works[key] && !c.hadAccess(e):
			s.severity = SeverityAtRisk
			s.remark = " No earlier successful request by this caller was found."
			newCallers = append(newCallers, s)
		case (s.shows == inOneKey || s.shows == inTrials) && !encrypts[key] && !decrypts[key], s.shows == inOneDirection && !works[key]:
			all = append(all, s)
		}
	}
	return append(all, newCallers...)
}

// hadAccess reports whether a call like this one, by the same principal, is known to have succeeded.
func (c *chain) hadAccess(call Event) bool {
	for _, k := range c.Failing {
		if k.ARN == call.Key && k.Worked(call.Principal, call.Name) {
			return true
		}
	}

	return slices.ContainsFunc(c.Events.Value, func(e Event) bool {
		return e.ErrorCode == "" && e.Key == call.Key && e.Principal == call.Principal && e.Name == call.Name
	})
}

// proxyFindings makes one finding of all sightings of a fault.
func (c *chain) proxyFindings() (findings []found) {
	for rest := c.sightings(); len(rest) > 0; {
		first := rest[0]
		f := found{
			kind:     Kind{ID: first.id, Severity: first.severity, Link: first.link, Guide: guideExternal, Runbook: runbookExternal},
			sentence: first.sentence, evidence: first.evidence,
			needs: needs{reconnect: !c.connected(), advice: []string{first.advice}},
		}
		const edit = "aws kms update-custom-key-store"
		f.needs.advice[0] = strings.Replace(first.advice, edit, edit+" "+terminal.Command("--custom-key-store-id", c.id()), 1)
		var keys []string
		for _, s := range rest {
			if s.id == first.id && s.key != "" {
				keys = union(keys, []string{s.key})
			}
		}
		if len(keys) > 0 && (first.link == LinkKeys || first.shows == inOneKey || first.shows == inOneDirection) {
			f.sentence += fmt.Sprintf(" This affects %s: %s.", count(len(keys), "KMS key"), list(c.keyNames(keys)))
			f.needs.advice[0] = strings.Replace(f.needs.advice[0], unknownLabel, terminal.Command(c.externalID(keys[0])), 1)
			if first.id == replacedKey {
				f.needs.advice = append(f.needs.advice, c.acceptAdvice(keys[0]))
			}
			f.needs.advice = append(f.needs.advice, "Then test the key: "+terminal.Command("keyward", "doctor", "--key", keys[0]))
		}
		f.sentence += first.remark
		findings = append(findings, f)
		rest = slices.DeleteFunc(rest, func(s sighting) bool { return s.id == first.id })
	}
	return findings
}

// proxyCertificateWarning is how long before its end the proxy's certificate is reported. AWS's guide suggests an alarm at ten days, and
// ACME clients renew at thirty.
const proxyCertificateWarning = 10 * 24 * time.Hour

func proxyCertificate(c *chain) []found {
	ends := c.Proxy.Value.CertificateExpiry
	if ends.IsZero() || c.Proxy.At.Before(NewEnding("proxy-certificate", "", c.Proxy.Value.CertificateStart, ends).WarnFrom) { // TLS uses the machine's clock
		return nil
	}

	format := "The proxy's certificate expires on %s. After that, all keys in the key store stop working."
	if c.Proxy.At.After(ends) {
		format = "The proxy's certificate expired on %s, so new connections to the proxy fail."
	}
	return []found{{
		sentence: fmt.Sprintf(format, date(ends)),
		ending:   &EndingRef{Kind: "proxy-certificate", End: ends},
		evidence: []Evidence{c.Proxy.evidence("CertificateExpiry " + date(ends))}, needs: needs{advice: []string{"Renew the proxy's certificate."}},
	}}
}

func managerDegraded(c *chain) []found {
	states := c.Proxy.Value.Managers
	if c.Proxy.Value.Failure != nil || !slices.ContainsFunc(states, func(state string) bool { return state != xks.Active }) {
		return nil
	}
	return []found{{
		sentence: "A key manager is degraded or unavailable.", evidence: []Evidence{c.Proxy.evidence("KeyManagers " + strings.Join(states, ", "))},
		needs: needs{advice: []string{"Check the proxy's log to see which key manager is failing and why."}},
	}}
}

// planExternal never disconnects a connected store: its keys work again when the cause ends, but a new connection could fail. A FAILED store
// must be disconnected before it can be edited.
func (p *planner) planExternal() {
	if p.reconnect && !p.is(kmstypes.ConnectionStateTypeDisconnected) {
		p.add(p.disconnect(Step{Purpose: "Disconnect the key store."}))
	}
	for _, text := range p.advice {
		p.add(Step{Purpose: text})
	}
	if p.reconnect {
		p.add(p.connectStep(Step{Purpose: "Connect the key store.", Cost: "This takes a few seconds (about five minutes on " +
			"AWS). The keys are then usable."}))
	}
	p.addOnce(p.steps...)
}

// externalLinks returns the links after the key store.
func (c *chain) externalLinks(all []found) []Link {
	proxy := Link{Name: LinkProxy, State: StateWell, Source: c.Proxy.Source}
	manager := Link{Name: LinkManager, State: StateWell, Source: c.Proxy.Source}
	endpoint := "the proxy"
	if config := c.Entry.XksProxyConfiguration; config != nil {
		endpoint = aws.ToString(config.UriEndpoint)
	}
	switch {
	case proxy.apply(all):
	case !c.connected():
		proxy.skip("the key store is not connected")
	case c.proxyUnseen() != nil:
		proxy.State, proxy.Text = StateUnknown, "health unknown"
	default:
		proxy.Text = endpoint + " is responding"
	}
	switch {
	case manager.apply(all):
	case proxy.State == StateBroken || proxy.State == StateCutOff:
		manager.skip("depends on the proxy")
	case proxy.State == StateUnknown:
		manager.State, manager.Text = StateUnknown, "depends on the proxy"
	case c.Proxy.Known():
		manager.Text = count(len(c.Proxy.Value.Managers), "active key manager")
	default:
		manager.Text = "responding to the proxy"
	}
	keys := Link{Name: LinkKeys, State: StateWell, Source: c.Keys.Source}
	switch {
	case keys.apply(all):
	case c.Keys.Missing != nil:
		keys.State, keys.Text = StateUnknown, c.Keys.Missing.Why
	case slices.ContainsFunc(c.unprovenKeys(), func(u Unknown) bool { return !u.Optional }):
		keys.State, keys.Text = StateUnknown, "not all external keys were checked"
	default:
		keys.Text = keysText(c)
	}
	c.cutOffKeys(&keys, all)
	return []Link{proxy, manager, keys}
}

// externalUnknown lists the checks that the doctor could not make.
func (c *chain) externalUnknown() (all []Unknown) {
	if unseen := c.proxyUnseen(); unseen != nil {
		all = append(all, *unseen)
	} else if m := c.Proxy.Missing; m != nil {
		all = append(all, Unknown{Link: LinkProxy, Why: "the proxy's health and certificate: " + m.Why, Remedy: m.Remedy, Code: m.UnknownCode(), Optional: true})
	}
	return append(all, c.unprovenKeys()...)
}

// proxyUnseen returns why nothing is known about the proxy of a connected store, or nil.
func (c *chain) proxyUnseen() *Unknown {
	if !c.connected() || c.Proxy.Known() || c.Key != nil && c.Key.Use.Known() || len(c.sightings()) > 0 ||
		slices.ContainsFunc(c.recentUses(), func(e Event) bool { return e.ErrorCode == "" }) {
		return nil
	}
	if m := c.Proxy.Missing; m != nil {
		return &Unknown{Link: LinkProxy, Why: "whether the proxy is responding: " + m.Why, Remedy: m.Remedy, Code: m.UnknownCode()}
	}
	u := &Unknown{Link: LinkProxy, Why: "whether the proxy is responding: no key was used in the last ten minutes"}
	if enabled := c.keysIn(kmstypes.KeyStateEnabled); len(enabled) > 0 {
		u.Remedy = terminal.Command("keyward", "doctor", "--key", keyID(enabled[0]))
	}
	return u
}
