package postgres

import (
	"cmp"
	"context"
	"net"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// unacknowledgedTime is how long the other side may leave data or probes unacknowledged before a connection breaks.
const unacknowledgedTime = 2 * time.Second

// dial implements pgconn.DialFunc.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 2},
		ControlContext: func(_ context.Context, network, _ string, c syscall.RawConn) (err error) {
			if !strings.HasPrefix(network, "tcp") {
				return nil
			}
			failed := c.Control(func(fd uintptr) {
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unacknowledgedTime/time.Millisecond))
			})
			return cmp.Or(failed, err)
		},
	}
	return d.DialContext(ctx, network, address)
}
