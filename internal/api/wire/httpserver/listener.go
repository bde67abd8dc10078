package httpserver

import (
	"net"
	"time"
)

// roomPause is the time between two searches for a connection that can be replaced.
const roomPause = 5 * time.Millisecond

// limitedListener keeps its connections within a limit.
type limitedListener struct {
	net.Listener
	limiter *connLimiter
}

// Accept implements net.Listener. It does not wrap the connection, because net/http looks for a *tls.Conn.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		for !l.limiter.makeRoom() {
			time.Sleep(roomPause)
		}
		if l.limiter.add(nc) {
			return nc, nil
		}
		_ = nc.Close() // no request was read from it
	}
}
