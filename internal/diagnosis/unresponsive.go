package diagnosis

import "time"

// CodeUnresponsiveHsm is the Finding.Id and Check.Code of an ACTIVE HSM that did not respond.
const CodeUnresponsiveHsm = "hsm-unresponsive"

const unresponsiveAdvice = "Run the doctor again in a minute: keyward restarts an unresponsive HSM. " +
	"If the HSM does not recover, check its host and the keyward server log."

// HsmUnresponsive reports whether the server got no response from an HSM. m may be nil.
func (m *Missing) HsmUnresponsive() bool { return m != nil && m.Code == "HsmUnavailableException" }

// unansweredReads returns the evidence of an unresponsive HSM. DescribeClusters reports such an
// HSM as ACTIVE until it has failed several health checks.
func (c *chain) unansweredReads() []Evidence {
	for _, m := range []*Missing{c.FullLog.Missing, c.Users.Missing} {
		if m.HsmUnresponsive() {
			return []Evidence{newEvidence("keyward", time.Time{}, m.Why)}
		}
	}
	return nil
}

func hsmUnresponsive(c *chain) []found {
	evidence := c.unansweredReads()
	if len(evidence) == 0 {
		return nil
	}

	return []found{{
		sentence: "At least one HSM in " + c.clusterID() + " is ACTIVE but not responding.",
		evidence: evidence,
		needs:    needs{advice: []string{unresponsiveAdvice}},
	}}
}

// checkUnresponsive is hsmUnresponsive for a cluster without a key store.
func (c *chain) checkUnresponsive() (all []Check) {
	for _, f := range hsmUnresponsive(c) {
		check := atRisk(LinkHsms, f.sentence+" "+f.evidence[0].Text, Step{Purpose: unresponsiveAdvice})
		check.Code = CodeUnresponsiveHsm
		all = append(all, check)
	}
	return all
}

// hsmsUnverified reports whether an attempt to query the HSMs failed, and no other has succeeded.
func (c *chain) hsmsUnverified() bool {
	used := c.Use.Known() && c.Use.Value == nil
	return c.Users.Missing != nil && !c.Users.Missing.Uncertified && !c.FullLog.Known() && !used
}
