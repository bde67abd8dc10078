package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"

	"keyward/internal/command/cli"
)

// RunService runs a server, which calls ready once it serves requests. A signal that interrupts the start is a stop like any other:
// with an exit status of 1, systemd would report the service as failed.
func RunService(ctx context.Context, env cli.Env, log *slog.Logger, serve func(ready func()) error) error {
	started := false
	err := serve(func() {
		started = true
		notifyReady(env, log)
	})
	if err != nil && !started && ctx.Err() != nil {
		log.Warn("stopped during the start", "error", err) // err may include a failure to close
		return nil
	}
	return err
}

// notifyReady informs the service manager that keyward serves requests, as sd_notify(3) describes. systemd then starts the
// services that are ordered after it.
func notifyReady(env cli.Env, log *slog.Logger) {
	socket := env.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return // no service manager waits
	}
	c, err := net.Dial("unixgram", socket)
	if err == nil {
		_, err = c.Write([]byte("READY=1"))
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		log.Error("informing the service manager that keyward is ready failed", "socket", socket, "error", err)
	}
}

// WithTemporaryDir calls run with the absolute path of a new directory, and then deletes the
// directory. Signals only cancel run's context.
func WithTemporaryDir(ctx context.Context, prefix string, run func(context.Context, string) error) error {
	ctx, release := cli.HoldSignals(ctx)
	defer release()

	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, prefix)
	if err != nil {
		return cli.Hinted(
			fmt.Errorf("creating a temporary data directory: %w", err),
			"set TMPDIR to a writable directory",
		)
	}

	return errors.Join(run(ctx, dir), os.RemoveAll(dir))
}

// HSMExecutable returns the command that runs one HSM, which is this program's `keyward hsm`.
func HSMExecutable(log cli.LogFlags) ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, cli.Hinted(fmt.Errorf("locating the keyward binary to start HSMs: %w", err), "mount -t proc proc /proc")
	}
	return append([]string{self, "hsm"}, log.Args()...), nil
}
