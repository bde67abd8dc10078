package bucket

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/keywardtest/must"
)

// TestSlowUpload checks that the wait for a response does not time out while the upload progresses.
func TestSlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		conn := &timeoutConn{Conn: client, timeout: time.Minute}

		go func() {
			for range 10 {
				time.Sleep(30 * time.Second)
				must.Get(server.Read(make([]byte, 1)))
			}
			must.Get(server.Write([]byte{1}))
		}()
		go func() {
			for range 10 {
				must.Get(conn.Write([]byte{1}))
			}
		}()

		must.Value(conn.Read(make([]byte, 1)))(t)
	})
}
