package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/usertext"
)

// cluster returns the store's cluster, or nil if it is unknown or does not exist.
func (c *chain) cluster() *hsmtypes.Cluster { return c.Cluster.Value }

func (c *chain) clusterID() string { return aws.ToString(c.Entry.CloudHsmClusterId) }

func (c *chain) hsms(state hsmtypes.HsmState) []hsmtypes.Hsm {
	if c.cluster() == nil {
		return nil
	}
	return hsmsOf(c.cluster(), state)
}

func hsmsOf(cluster *hsmtypes.Cluster, state hsmtypes.HsmState) []hsmtypes.Hsm {
	return slices.DeleteFunc(slices.Clone(cluster.Hsms), func(h hsmtypes.Hsm) bool { return h.State != state })
}

func (c *chain) activeHsms() []hsmtypes.Hsm { return c.hsms(hsmtypes.HsmStateActive) }

// zones returns the Availability Zones of HSMs, sorted.
func zones(hsms []hsmtypes.Hsm) []string {
	var all []string
	for _, h := range hsms {
		all = append(all, aws.ToString(h.AvailabilityZone))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func clusterDeleted(c *chain) []found {
	f := found{needs: needs{reconnect: true, restore: &restoration{}}}
	switch {
	case c.Cluster.Known() && c.cluster() == nil:
		f.sentence = fmt.Sprintf("The cluster %s does not exist.", c.clusterID())
		f.evidence = []Evidence{c.Cluster.evidence("no cluster " + c.clusterID())}
	case !c.Cluster.Known() && c.failed(kmstypes.ConnectionErrorCodeTypeClusterNotFound):
		f.sentence = fmt.Sprintf("KMS could not find the cluster %s.", c.clusterID())
	default:
		return nil
	}
	f.evidence = append(f.evidence, c.status()...)
	c.blameDeletion(&f, "deleted the cluster", c.clusterID(), "CreateCluster", "DeleteCluster")
	return []found{f}
}

// withoutHsm finds clusters without an active HSM.
func withoutHsm(c *chain) []found {
	reported := !c.Cluster.Known() && c.failed(kmstypes.ConnectionErrorCodeTypeInsufficientCloudhsmHsms)
	if !reported && (c.cluster() == nil || len(c.activeHsms()) > 0) {
		return nil
	}
	f := found{sentence: fmt.Sprintf("The cluster %s has no active HSM.", c.clusterID()), evidence: c.status(), needs: needs{hsm: true, secondHsm: true}}
	if !reported {
		f.evidence = append([]Evidence{c.Cluster.evidence("no HSM is ACTIVE")}, f.evidence...)
	}
	for _, h := range c.hsms(hsmtypes.HsmStateDegraded) {
		f.evidence = append(f.evidence, c.degradation(h))
	}
	c.blameHsm(&f)
	return []found{f}
}

// blameHsm names who deleted an HSM last, unless a degraded or new HSM explains why too few are active.
func (c *chain) blameHsm(f *found) {
	if len(c.hsms(hsmtypes.HsmStateDegraded))+len(c.hsms(hsmtypes.HsmStateCreateInProgress)) > 0 {
		return
	}
	f.needEvents(c.clusterID(), "DeleteHsm", "CreateHsm")
	if all := c.changesOf(c.clusterID(), "DeleteHsm", "CreateHsm"); len(c.activeHsms()) == 0 || len(all) > 0 && all[0].Name == "DeleteHsm" {
		c.blameDeletion(f, "deleted an HSM", c.clusterID(), "CreateHsm", "DeleteHsm", "CreateHsm")
	}
}

func noActiveHsm(c *chain) []found {
	if !c.connected() {
		return nil
	}
	return withoutHsm(c)
}

func insufficientHsms(c *chain) []found {
	if c.connected() {
		return nil
	}
	all := withoutHsm(c)
	for n := range all {
		all[n].needs.reconnect = true
	}
	return all
}

func (c *chain) degradation(h hsmtypes.Hsm) Evidence {
	return c.Cluster.evidence(strings.TrimSpace(fmt.Sprintf("%s is DEGRADED. %s", aws.ToString(h.HsmId), aws.ToString(h.StateMessage))))
}

func hsmDegraded(c *chain) []found {
	var all []found
	degraded := c.hsms(hsmtypes.HsmStateDegraded)
	for _, h := range degraded {
		if c.lacksMachine(h) || c.obstructed(h) || isStalled(h) {
			continue
		}
		all = append(all, found{
			sentence: fmt.Sprintf("The HSM %s in %s is degraded.", aws.ToString(h.HsmId), aws.ToString(h.AvailabilityZone)),
			evidence: []Evidence{c.degradation(h)}, needs: needs{replace: []hsmtypes.Hsm{h}},
		})
	}
	if cluster := c.cluster(); len(degraded) == 0 && cluster != nil && cluster.State == hsmtypes.ClusterStateDegraded {
		all = append(all, found{
			sentence: fmt.Sprintf("The cluster %s is degraded.", c.clusterID()),
			evidence: []Evidence{c.Cluster.evidence(aws.ToString(cluster.StateMessage))},
			needs: needs{advice: []string{"Fix the problem described in the cluster's StateMessage. " +
				"Once the problem is fixed, the cluster recovers automatically."}},
		})
	}
	return all
}

func oneHsm(c *chain) []found {
	active := c.activeHsms()
	if len(active) != 1 {
		return nil
	}
	f := found{
		sentence: "The cluster has only one active HSM, so it has no redundancy. " +
			"Existing KMS keys work, but you cannot create new keys.",
		evidence: []Evidence{c.Cluster.evidence("ACTIVE: " + aws.ToString(active[0].HsmId))}, needs: needs{secondHsm: true},
	}
	if len(c.applicationUsers()) > 0 {
		f.sentence += " " + applicationKeysFail
	}
	c.blameHsm(&f)
	return []found{f}
}

func oneZone(c *chain) []found {
	active := c.activeHsms()
	if len(active) < 2 || len(zones(active)) != 1 {
		return nil
	}
	return []found{{
		sentence: fmt.Sprintf("All %d active HSMs are in %s, so a zone outage would stop them all. "+
			"Existing keys work, but you cannot create new keys.", len(active), zones(active)[0]),
		evidence: []Evidence{c.Cluster.evidence("AvailabilityZone " + zones(active)[0])}, needs: needs{secondHsm: true},
	}}
}

// certificateWarning is how long before its end a certificate is reported.
const certificateWarning = 90 * 24 * time.Hour

// expiringCertificate applies only to AWS. keyward's key stores pin the certificate, and its list of
// endings has the warning for other clients.
func expiringCertificate(c *chain) []found {
	if isKeyward := c.Quotas.Known(); isKeyward {
		return nil
	}

	var all []found
	for _, given := range []struct{ what, text string }{
		{"The cluster certificate", c.certificate()},
		{"The key store's trust anchor", aws.ToString(c.Entry.TrustAnchorCertificate)},
	} {
		ends := expiry(given.text)
		if ends.IsZero() || ends.Sub(c.Now) > certificateWarning {
			continue
		}
		all = append(all, found{
			sentence: fmt.Sprintf("%s is valid only until %s. On AWS, connections to the HSMs may fail after that "+
				"date.", given.what, ends.Format(time.DateOnly)),
			evidence: []Evidence{c.Cluster.evidence("notAfter " + date(ends))},
			needs: needs{advice: []string{
				"A cluster certificate cannot be replaced, even by restoring a backup. In keyward, key stores keep " +
					"working after the certificate expires. On AWS, create a key store on a new cluster before that " +
					"date, and re-encrypt your data with keys in the new key store (aws kms re-encrypt).",
			}},
		})
	}
	return all
}

// certificate returns the cluster certificate in PEM, or "".
func (c *chain) certificate() string {
	if c.cluster() == nil || c.cluster().Certificates == nil {
		return ""
	}
	return aws.ToString(c.cluster().Certificates.ClusterCertificate)
}

// expiry returns the end of a PEM certificate's validity, or the zero time.
func expiry(text string) time.Time {
	all, err := usertext.Certificates([]byte(text))
	if err != nil {
		return time.Time{}
	}
	return all[0].NotAfter
}
