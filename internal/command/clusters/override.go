package clusters

import (
	"context"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
)

// Overrides are settings that neither the environment nor a file can express.
type Overrides struct {
	// ControlPlane changes all clients of the control plane, for example to renew their credentials.
	ControlPlane func(*cloudhsmv2.Options)
	// TrustAnchor is optional. It looks up the CA certificate of a cluster that has none configured.
	TrustAnchor func(ctx context.Context, clusterID string) (string, error)
}

var overrides atomic.Pointer[Overrides]

// Override applies to the whole process.
func Override(o Overrides) { overrides.Store(&o) }

func withOverride(options *cloudhsmv2.Options) {
	if o := overrides.Load(); o != nil {
		o.ControlPlane(options)
	}
}

func (t *Target) lookUpTrustAnchor(ctx context.Context) (err error) {
	if o := overrides.Load(); o != nil && o.TrustAnchor != nil && t.TrustAnchor == "" {
		t.TrustAnchor, err = o.TrustAnchor(ctx, t.ClusterID)
	}
	return err
}
