package provision

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
)

// ErrOutOfReach means that the caller's host cannot connect to the cluster's first HSM.
var ErrOutOfReach = errors.New("this host cannot reach the cluster's HSM")

const (
	reachTimeout  = 10 * time.Second // allows for a restart of the HSM
	reachInterval = 250 * time.Millisecond
)

// requireReach must precede the initialization of a cluster. From then until its activation, any
// client that reaches an HSM can set the admin's password.
func (b *builder) requireReach(ctx context.Context, cluster types.Cluster) error {
	if !b.Remote || len(cluster.Hsms) == 0 {
		return nil
	}
	address := net.JoinHostPort(aws.ToString(cluster.Hsms[0].EniIp), strconv.Itoa(hsmproto.ClientPort))

	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()

	var first error // the last error may only report the timeout
	for {
		conn, err := b.HSMs.DialIn(ctx, aws.ToString(cluster.ClusterId), address)
		if err == nil {
			return conn.Close()
		}
		if first == nil {
			first = err
		}
		if !delay.Sleep(ctx, reachInterval) {
			return fmt.Errorf("%w: %w", ErrOutOfReach, first)
		}
	}
}
