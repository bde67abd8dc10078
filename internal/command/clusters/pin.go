package clusters

import (
	"context"
	"encoding/pem"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/usertext"
	"keyward/internal/hsm/clusterconfig"
)

// pinTimeout is short, because configuring a client must also work without the control plane.
const pinTimeout = 2 * time.Second

// Pin sets c.ClusterCertificate from DescribeClusters. It leaves c unchanged if the certificate is
// unavailable, for example without an access key; `keyward pkcs11 check` warns when that matters.
func Pin(ctx context.Context, c *clusterconfig.Config, options ...func(*cloudhsmv2.Options)) {
	if c.ClusterID == "" && len(c.Addresses) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()

	if certificate := describeCertificate(ctx, *c, options...); certificate != "" {
		c.ClusterCertificate = certificate
	}
}

// pins returns the PEM certificates that configure-cli has pinned. They also apply to a cluster with
// its own configuration, because a pin only waives the expiry of an otherwise trusted certificate.
func (s Standard) pins() string {
	// A missing or corrupted file pins nothing, and must not affect a cluster with its own CA file.
	text, _ := clusterconfig.ReadTrustAnchor(s.HsmCaCert)
	certificates, _ := usertext.Certificates([]byte(text))

	all := s.ClusterCertificate
	for _, c := range certificates {
		all = joinPEM(all, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})))
	}
	return all
}

// pinLookup returns hsmclient.Config.LookUpPins for configurations that were saved without a pin.
func (t *Target) pinLookup() func(context.Context) []byte {
	config := t.Config
	if t.anyCluster {
		config.ClusterID = ""
	}
	return func(ctx context.Context) []byte { return []byte(describeCertificate(ctx, config)) }
}

// describeCertificate returns the PEM certificate of the cluster with c's ID, or without an ID, of
// the clusters with an HSM at one of c's addresses. It returns "" if the call fails.
func describeCertificate(ctx context.Context, c clusterconfig.Config, options ...func(*cloudhsmv2.Options)) string {
	described, err := describeClusters(ctx, c, options...)
	if err != nil {
		return ""
	}

	var certificates string
	isAddressed := func(h types.Hsm) bool { return slices.Contains(c.Addresses, aws.ToString(h.EniIp)) }
	for _, cluster := range described {
		matches := c.ClusterID != "" || slices.ContainsFunc(cluster.Hsms, isAddressed)
		if matches && cluster.Certificates != nil {
			certificates = joinPEM(certificates, aws.ToString(cluster.Certificates.ClusterCertificate))
		}
	}
	return certificates
}
