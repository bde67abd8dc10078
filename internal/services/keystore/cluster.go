package keystore

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/certexpiry"
	"keyward/internal/base/fault"
	"keyward/internal/base/usertext"
)

// certificate returns the parsed cluster certificate, or nil if the cluster is not initialized.
func (c *Cluster) certificate() *x509.Certificate {
	all, err := usertext.Certificates(c.Certificate)
	if err != nil {
		return nil
	}
	return all[0]
}

// clusterInfo describes the cluster that a request names. The checks use it later, in their own order.
type clusterInfo struct {
	*Cluster
	missing bool
	intact  bool // the security group has the required rules
}

// lookUp reads the cluster. It must run outside of transactions.
func (m *Manager) lookUp(ctx context.Context, scope arn.Scope, id string) (clusterInfo, error) {
	c, err := m.clusters.Cluster(ctx, scope, id)
	if errors.Is(err, fault.ErrNotFound) {
		return clusterInfo{Cluster: &Cluster{ID: id}, missing: true}, nil
	}
	if err != nil {
		return clusterInfo{}, err
	}
	intact, err := m.clusters.SecurityGroupIntact(ctx, scope, id)
	if err != nil {
		return clusterInfo{}, err
	}
	return clusterInfo{Cluster: c, intact: intact}, nil
}

// checkUsable checks the requirements for creating a store on the cluster or moving a store to it.
func (c *clusterInfo) usable() error {
	if !c.Active {
		return errClusterNotActive
	}
	if err := c.checkConnectable(); err != nil {
		return err
	}
	if !c.canCreateKeys() {
		return misconfigured(needTwoHsms)
	}
	return nil
}

// checkConnectable checks the requirements that ConnectCustomKeyStore reports immediately. A missing HSM is not among
// them: it is reported as ConnectionErrorCode, where operators look for it.
func (c *clusterInfo) checkConnectable() error {
	switch {
	case !c.Serving || c.certificate() == nil:
		return errClusterNotActive
	case len(c.Zones) < 2:
		return misconfigured(needSubnets)
	case !c.intact:
		return misconfigured(needRules)
	}
	return nil
}

// checkTrustAnchor checks that the cluster certificate chains to one of the certificates in a PEM text. It must not be one of them.
// Expiry is ignored, because the key store pins the certificate.
func checkTrustAnchor(text string, cluster *x509.Certificate, now time.Time) error {
	given, err := usertext.Certificates([]byte(text))
	if err != nil {
		return badAnchor("cannot be read: %v.", err)
	}
	for _, certificate := range given {
		if certificate.Equal(cluster) {
			return badAnchor(notAnchor + "It is the cluster's own certificate. Use the certificate of the CA that signed it, customerCA.crt.")
		}
	}
	_, err = certexpiry.Verify(cluster, nil, given, now)
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case unknown && bytes.Equal(given[0].RawSubject, cluster.RawIssuer):
		return badAnchor(notAnchor+"The cluster's certificate was signed with another key of %s.", cluster.Issuer)
	case unknown:
		return badAnchor(notAnchor+"The cluster's certificate was signed by %s, not by %s.", cluster.Issuer, given[0].Subject)
	case err != nil:
		return badAnchor("cannot verify the cluster's certificate: %v.", err)
	}
	return nil
}

// anchors returns the trust anchor in PEM. Earlier releases ignored blocks that are cut off or not in base64, so anchors leaves those out.
func (r *Record) anchors() []byte {
	text := []byte(r.TrustAnchor)
	if _, err := usertext.Certificates(text); err == nil {
		return text
	}
	var whole []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		whole = append(whole, pem.EncodeToMemory(block)...)
	}
	if whole == nil {
		return text // for an error that describes it
	}
	return whole
}

// related reports whether the cluster shares a backup history with the store's cluster. Such clusters have the same
// certificate (AWS KMS Developer Guide, "Create an AWS CloudHSM key store").
func (r *Record) related(c *Cluster) bool {
	certificate := c.certificate()
	return certificate != nil && bytes.Equal(certificate.Raw, r.ClusterCertificate)
}
