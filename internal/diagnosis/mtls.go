package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
)

// NoCertificate is part of the error of keyward's CloudHSM CLI if the HSMs require a client certificate that it does not have.
const NoCertificate = "enforces mTLS"

// mayNeedCertificate reports whether CloudHSM CLI may lack a client certificate that a cluster requires. A restored cluster has the rules
// of its source, and a doctor that has a certificate cannot see whether it is required.
func (c *chain) mayNeedCertificate(cluster any) bool {
	return c.Rules.Value.Enforced || cluster != c.clusterID() && len(c.Rules.Value.Anchors) > 0
}

// certify lets a step give CloudHSM CLI a client certificate, if the HSMs refuse it without one.
func (c *chain) certify(s Step, cluster any) Step {
	if !c.mayNeedCertificate(cluster) {
		return s
	}
	return s.line(terminal.Commandf("if %s user list --cluster-id %s | grep -q %s; then %s; fi", c.tool(), cluster, NoCertificate, terminal.Shell(c.giveCertificate(cluster))))
}

// giveCertificate returns the command that asks for a client certificate and gives it to CloudHSM CLI.
func (c *chain) giveCertificate(cluster any) string {
	return `printf 'Client certificate file: ' && read -r CLIENT_CERT && printf 'Client key file: ' && read -r CLIENT_KEY && ` + terminal.Commandf(
		`%s --cluster-id %s --client-cert-hsm-tls-file "$CLIENT_CERT" --client-key-hsm-tls-file "$CLIENT_KEY"`, c.configureTool(), cluster)
}

// endsSoon reports whether the end of an anchor is near, or has passed.
func (a Anchor) endsSoon(now time.Time) bool {
	chain, err := usertext.Certificates([]byte(a.Certificate))
	if err != nil {
		return false
	}
	return !now.Before(NewEnding("mtls-anchor", "", chain[0].NotBefore, chain[0].NotAfter).WarnFrom)
}

// warning says when an anchor of a cluster ends.
func (a Anchor) warning(cluster string, now time.Time) string {
	ends := expiry(a.Certificate)
	text := "The mTLS trust anchor %s of %s expires on %s. Client certificates that it issued will then stop working."
	if ends.Before(now) {
		text = "The mTLS trust anchor %s of %s expired on %s. Client certificates that it issued no longer work."
	}
	return fmt.Sprintf(text, a.Reference, cluster, ends.Format(time.DateOnly))
}

// anchorWarnings returns a sentence for each anchor that ends soon in the clusters without a key store.
func (f Facts) anchorWarnings() (all []string) {
	for _, other := range f.Others {
		for _, a := range other.Anchors {
			if a.endsSoon(f.Now) {
				all = append(all, a.warning(other.ClusterID, f.Now)+" Replace it (docs/hsms/quorum-mfa-mtls.md#mutual-tls-mtls).")
			}
		}
	}
	return all
}

// maxAnchors is how many trust anchors a cluster can have (AWS CloudHSM User Guide, "Register a trust anchor with CloudHSM CLI").
const maxAnchors = 2

// expiringAnchor finds trust anchors for client certificates that end soon. KMS does not depend on them, but every repair of kmsuser may.
func expiringAnchor(c *chain) (all []found) {
	anchors := c.Rules.Value.Anchors
	for _, a := range anchors {
		if a.endsSoon(c.Now) {
			all = append(all, found{
				sentence: a.warning(c.clusterID(), c.Now),
				evidence: []Evidence{c.Rules.evidence(a.Reference + ": notAfter " + date(expiry(a.Certificate)))},
			})
		}
	}
	if len(all) > 0 {
		ending := slices.DeleteFunc(slices.Clone(anchors), func(a Anchor) bool { return !a.endsSoon(c.Now) })
		all[0].needs.steps = c.replaceAnchor(slices.MinFunc(ending, func(a, b Anchor) int { return expiry(a.Certificate).Compare(expiry(b.Certificate)) }))
	}
	return all
}

// replaceAnchor returns the steps that move all clients from an anchor to another one. If that one ends soon too, the next diagnosis
// replaces it.
func (c *chain) replaceAnchor(old Anchor) (steps []Step) {
	if expiry(old.Certificate).Before(c.Now) {
		steps = append(steps, Step{Purpose: "If the HSMs reject all your client certificates, " +
			"renew your CA certificate first (see docs/hsms/quorum-mfa-mtls.md#mutual-tls-mtls)."})
	}
	if len(c.Rules.Value.Anchors) < maxAnchors {
		steps = append(steps, c.administer(Step{Purpose: "Register a new CA certificate as a second trust anchor."}, ceremony{
			cluster: c.clusterID(), service: clusterService, setup: `printf 'New trust anchor file: ' && read -r ANCHOR`,
			changes: []change{{"cluster mtls register-trust-anchor", []any{"Path", newAnchor}}},
		}))
	}
	return append(steps,
		Step{Purpose: "Issue every HSM client a certificate from the replacement trust anchor, and install it with " +
			"configure-cli or configure-pkcs11. Key stores do not need a client certificate."},
		c.administer(Step{Purpose: "Remove the trust anchor " + old.Reference + ".", Cost: "This disconnects clients that " +
			"still use that trust anchor.", Deletes: true}, ceremony{
			cluster: c.clusterID(), service: clusterService,
			changes: []change{{"cluster mtls deregister-trust-anchor", []any{"CertificateReference", old.Reference}}},
			fallback: terminal.Commandf(
				`{ ANCHORS=$(%s cluster mtls list-trust-anchors --cluster-id %s) && ! echo "$ANCHORS" | grep -qF %s; }`,
				c.tool(), c.clusterID(), `"`+old.Reference+`"`),
		}))
}
