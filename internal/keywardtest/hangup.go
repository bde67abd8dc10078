package keywardtest

import (
	"os"
	"os/signal"
	"syscall"
)

// DeliverHangups lets the programs that a test starts from now on receive SIGHUP, even if the
// test runs under nohup. A child inherits an ignored signal, but not a signal handler.
func DeliverHangups() {
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
}
