//go:build long

package doctor

import (
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"keyward/internal/command/drill"
	"keyward/internal/keywardtest"
)

// sessions examines a key store with more clients than sessions. The doctor sees that while KMS refuses a request.
func sessions(t *testing.T, i *keywardtest.Installation, s *drill.Situation) {
	resume := congest(t, i)
	i.Await("the finding", func() bool {
		k, _ := examine(t, i) // a slow HSM can be DEGRADED, too
		return slices.Contains(ids(k), s.Name)
	})
	resume()
	end(t, i, "stop", s.Name)
	i.Shell(t.TempDir(), "keyward clock advance 15m", "") // the doctor reports failures of the last ten minutes
	i.Await("a healthy key store", func() bool {
		_, status := examine(t, i)
		return status == 0
	})
}

// The HSMs are stopped most of the time, but not long enough to be removed from their cluster.
const (
	stopped = 1500 * time.Millisecond // as in the drill; the server holds excess requests back for a second
	running = 300 * time.Millisecond
)

// congest makes the HSMs slow until resume is called.
func congest(t *testing.T, i *keywardtest.Installation) (resume func()) {
	t.Helper()
	done, ended := make(chan struct{}), make(chan struct{})
	ours := exampleShell(t, i, t.TempDir(), "aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER")
	send := func(signal syscall.Signal) {
		for _, h := range i.HSMs() {
			if strings.Contains(ours, h.ID) {
				_ = syscall.Kill(h.PID, signal)
			}
		}
	}
	go func() {
		defer close(ended)
		for {
			send(syscall.SIGSTOP)
			select {
			case <-done:
			case <-time.After(stopped):
			}
			send(syscall.SIGCONT)
			select {
			case <-done:
				return
			case <-time.After(running):
			}
		}
	}()
	resume = sync.OnceFunc(func() { close(done); <-ended })
	t.Cleanup(resume)
	return resume
}
