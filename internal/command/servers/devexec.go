package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/servers/devrun"
	"keyward/internal/installation"
)

// The exit statuses that shells use for a command that cannot be started.
const (
	StatusNotExecutable = 126
	StatusNotFound      = 127
)

// commandStopTimeout is the time between SIGTERM and SIGKILL for a command whose server has failed.
const commandStopTimeout = 10 * time.Second

// startError is the failure to start the command of `keyward dev -- COMMAND`.
type startError struct{ error }

// Validate requires the separator, so that a misplaced seed file is not executed.
func (c *DevCommand) Validate() error {
	if len(c.Command) > 0 && c.Command[0] != "--" {
		return errors.New("unexpected argument: to run a command, put -- before it")
	}
	return nil
}

// wrapped returns the command to run, if any. It prefers the original arguments, because keyward
// repairs pasted text in those that it parses.
func (c *DevCommand) wrapped(env cli.Env) []string {
	for _, args := range [][]string{env.Args, c.Command} {
		if i := slices.Index(args, "--"); i >= 0 {
			return args[i+1:]
		}
	}
	return nil
}

// runWrapped is `keyward dev -- COMMAND`. The server runs in this process, so it cannot outlive it.
func (c *DevCommand) runWrapped(ctx context.Context, env cli.Env, args []string) error {
	run := devExec{env: env, args: args, signals: devrun.CatchSignals()}
	defer signal.Stop(run.signals)

	run.logLevel.Set(slog.LevelWarn)
	log := c.Logger(env.Stderr, &run.logLevel)

	dev, err := c.configure("127.0.0.1:0", log, cli.Logged(log))
	if err != nil {
		return err
	}
	dev.config.SkipHardening = true
	run.emulator = dev.config.Forward
	run.requests = devrun.NewRequests(arn.Scope{
		Account: cmp.Or(c.Account, installation.DefaultAccount),
		Region:  dev.config.Region,
	})
	dev.config.Finished = run.requests.Add

	var commandErr error
	err = daemon.WithTemporaryDir(ctx, cli.DevDirPrefix, func(ctx context.Context, dir string) error {
		return dev.serveDuring(ctx, dir, func(ctx context.Context, client installation.Environment) {
			commandErr = run.execute(ctx, client)
		})
	})
	if err != nil {
		return err
	}
	return run.finish(commandErr)
}

// devExec is one execution of a wrapped command.
type devExec struct {
	env      cli.Env
	args     []string
	signals  devrun.Signals
	requests *devrun.Requests
	emulator *url.URL      // nil without --forward
	logLevel slog.LevelVar // unless --log-level is specified
}

// execute runs the command, and stops it if ctx ends.
func (e *devExec) execute(ctx context.Context, client installation.Environment) error {
	e.logLevel.Set(slog.LevelError) // tests cause warnings on purpose

	variables, err := devrun.Environment(os.Environ(), client, e.emulator)
	if err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, e.args[0], e.args[1:]...)
	if errors.Is(cmd.Err, exec.ErrDot) { // PATH may contain node_modules/.bin, for example
		cmd.Err = nil
	}
	cmd.Env = variables
	cmd.Stdin = e.env.Stdin
	cmd.Stdout = e.env.Stdout
	cmd.Stderr = e.env.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = commandStopTimeout

	e.requests.Begin()
	err = devrun.Run(cmd, e.signals)
	if cmd.Process == nil {
		return startError{err}
	}

	if ctx.Err() == nil { // otherwise the server's failure is the explanation
		_, _ = io.WriteString(e.env.Stderr, e.requests.Report(err != nil))
	}
	return err
}

// finish converts the result of execute to keyward's exit status.
func (e *devExec) finish(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return cli.ExitStatus(devrun.PassOn(exit))
	}

	start, ok := errors.AsType[startError](err)
	if !ok {
		return err
	}

	_ = e.env.Report(cli.Hinted(
		fmt.Errorf("starting the command: %w", err),
		"check its name and permissions; for shell syntax, use: keyward dev -- sh -c 'COMMAND'",
	))
	if errors.Is(start.error, exec.ErrNotFound) || errors.Is(start.error, fs.ErrNotExist) {
		return cli.ExitStatus(StatusNotFound)
	}
	return cli.ExitStatus(StatusNotExecutable)
}
