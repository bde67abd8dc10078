package servers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/servers/demo"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/provision"
	"keyward/internal/server"
)

// DemoCommand is `keyward demo`. It breaks a key store and sets published passwords, so no flag,
// variable or configuration file may point it at an existing installation.
type DemoCommand struct {
	target.NoDiscovery
}

// Help implements kong.HelpProvider.
func (*DemoCommand) Help() string {
	return "The demo starts its own installation in a temporary directory, and deletes it on exit. " +
		"It ignores the installations, credentials and settings of your shell."
}

// Run plays the demo on a temporary installation.
func (*DemoCommand) Run(ctx context.Context, env cli.Env) error {
	return daemon.WithTemporaryDir(ctx, "keyward-demo-", func(ctx context.Context, dir string) error {
		if err := isolateEnvironment(dir); err != nil {
			return err
		}

		err := serveDemo(ctx, env, filepath.Join(dir, "data"))
		if ctx.Err() != nil {
			return nil // the user stopped the demo
		}
		return err
	})
}

// isolateEnvironment replaces the environment of this process and its children. It keeps nothing,
// because libraries such as the AWS SDK also read variables, and files in the home directory.
func isolateEnvironment(dir string) error {
	os.Clearenv()
	return errors.Join(
		os.Setenv("HOME", dir),
		os.Setenv("TMPDIR", dir),
		os.Setenv(target.ServiceVariable, "none"),
	)
}

// serveDemo starts an installation in this process, plays on it and stops it.
func serveDemo(ctx context.Context, env cli.Env, data string) error {
	executable, err := daemon.HSMExecutable(cli.LogFlags{})
	if err != nil {
		return err
	}
	// The scenes cause failures on purpose, so warnings would repeat their output.
	log := slog.New(slog.NewTextHandler(env.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ready, ended := make(chan struct{}), make(chan error, 1)
	_, _ = fmt.Fprintln(env.Stdout, "Starting keyward with a cluster of two HSMs and a key store …")
	go func() {
		ended <- server.Run(ctx, server.Config{
			Common: server.Common{
				Listen: "127.0.0.1:0", Region: installation.DefaultRegion, Account: installation.DefaultAccount,
				Log: log, Progress: cli.CommandProgress(env.Stderr).Begin, Version: cli.VersionNumber(),
			},
			Data: data, Temporary: true, Executable: executable,
			SingleAddress: true, // leaves the usual HSM addresses to real installations
		}, func(server.Endpoint) { close(ready) })
	}()
	select {
	case err := <-ended:
		return err
	case <-ready:
	}
	err = play(ctx, env, data)
	cancel()
	return errors.Join(err, <-ended)
}

// play runs the scenes against the installation whose folder is data.
func play(ctx context.Context, env cli.Env, data string) error {
	environment, err := installation.ReadEnvironment(filepath.Join(data, "env"))
	if err != nil {
		return err
	}
	password, err := provision.ReadAdminPassword(data)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return demo.Play(ctx, demo.Config{
		Endpoint: environment.Endpoint, Region: environment.Region,
		AccessKeyID: environment.AccessKeyID, SecretKey: environment.SecretKey,
		AdminPassword: password,
		StoreName:     provision.ExampleName,
		Program:       os.Args[0],
		Out:           env.Stdout,
		Progress:      cli.CommandProgress(env.Stderr).Begin,
		HSM: func(ctx context.Context, args []string, input string) ([]byte, error) {
			shell := exec.CommandContext(ctx, self, append([]string{"cloudhsm-cli"}, args...)...)
			shell.Stdin = strings.NewReader(input)
			shell.Env = append(os.Environ(), environment.Variables()...)
			return shell.Output() // prompts, on standard error, are part of an *exec.ExitError
		},
		Doctor: func(ctx context.Context) ([]byte, error) {
			doctor := exec.CommandContext(ctx, self, "doctor")
			doctor.Env = append(append(os.Environ(), environment.Variables()...),
				"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=admin:"+string(password.Expose()))
			return doctor.Output()
		},
	})
}
