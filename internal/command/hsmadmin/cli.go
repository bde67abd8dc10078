// Package hsmadmin gives the doctor, the repairs and restore-keys access to a cluster's HSMs. It asks
// the operator for everything that a login needs: a client certificate, a password, MFA and approvals.
package hsmadmin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/diagnosis/repair"
	"keyward/internal/hsm/hsmclient"
)

// Environment variables with the login for single commands.
const (
	RoleVariable = "CLOUDHSM_ROLE"
	PinVariable  = "CLOUDHSM_PIN"
)

// Login is a user of the HSMs. The zero value is no login.
type Login struct {
	Role, User string
	Password   secret.Bytes

	KeepLastAttempt bool // see hsmclient.Credentials
}

// Kmsuser returns the login of KMS's crypto user.
func Kmsuser(password secret.Bytes) Login {
	return Login{Role: "crypto-user", User: kmsuser, Password: password}
}

const kmsuser = "kmsuser"

// CLI is a CloudHSM CLI.
type CLI struct {
	Program string // such as AWS's; empty for keyward's, which runs in this process
	Env     cloudhsmcli.Env
}

// As returns a CLI whose commands use a login instead of the one in the environment.
func (c CLI) As(login Login) CLI {
	c.Env.KeepLastAttempt = login.KeepLastAttempt

	others := c.Env.Getenv
	c.Env.Getenv = func(name string) string {
		switch {
		case name != RoleVariable && name != PinVariable:
			return others(name)
		case login.User == "":
			return ""
		case name == RoleVariable:
			return login.Role
		default:
			return login.User + ":" + string(login.Password.Expose())
		}
	}
	return c
}

// Run runs a command on the streams in Env.
func (c CLI) Run(ctx context.Context, args ...string) error {
	if c.Program == "" {
		c.Env.Args = args
		if cloudhsmcli.Run(ctx, c.Env) != 0 {
			return errors.New("the CloudHSM CLI command failed")
		}
		return nil
	}

	command := exec.CommandContext(ctx, c.Program, args...)
	command.Stdin = c.Env.Stdin
	command.Stdout = c.Env.Stdout
	command.Stderr = c.Env.Stderr
	command.Env = append(os.Environ(),
		RoleVariable+"="+c.Env.Getenv(RoleVariable),
		PinVariable+"="+c.Env.Getenv(PinVariable))
	return command.Run()
}

// HSMs returns a client that runs single commands and parses their output.
func (c CLI) HSMs() *HSMs {
	run := func(ctx context.Context, args ...string) ([]byte, error) {
		out, err := c.capture(ctx, io.Discard, args)
		if len(out) > 0 {
			return out, nil // the output has the error
		}
		return nil, err
	}
	return &HSMs{Run: run, Own: c.Program == ""}
}

func (c CLI) capture(ctx context.Context, stderr io.Writer, args []string) ([]byte, error) {
	var out bytes.Buffer
	c.Env.Stdin = strings.NewReader("")
	c.Env.Stdout = &out
	c.Env.Stderr = stderr

	err := c.Run(ctx, args...)
	return out.Bytes(), err
}

// TryLogin logs in once.
func (c CLI) TryLogin(ctx context.Context, cluster string, login Login) error {
	err := c.As(login).HSMs().Call(ctx, cluster, new(any), "key", "list", "--max-items", "1")
	if errors.Is(err, errRefused) {
		return rejected(login)
	}
	return err
}

func rejected(login Login) error {
	return fmt.Errorf("the HSMs rejected the password for %s; five failed logins lock the user", login.User)
}

func notTried(hint string) error {
	return &repair.Error{Reason: hsmclient.LastAttemptReason, Hint: hint}
}

// Trust configures the CA certificate of a cluster.
func (c CLI) Trust(ctx context.Context, cluster, trustAnchor string) (err error) {
	dir := "." // AWS's CLI stores the file's path, and keyward's stores its content
	if c.Program == "" {
		if dir, err = os.MkdirTemp("", "keyward-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}

	path := filepath.Join(dir, cluster+".crt")
	if err := os.WriteFile(path, []byte(trustAnchor), 0o644); err != nil {
		return err
	}
	return c.configure(ctx, cluster, "--hsm-ca-cert", path)
}

func (c CLI) configure(ctx context.Context, cluster string, options ...string) error {
	args := slices.Concat([]string{"configure", "--cluster-id", cluster}, options)
	if c.Program != "" {
		c.Program = "configure-cli" // AWS has a separate program for this
		args = args[1:]
	}

	if out, err := c.capture(ctx, c.Env.Stderr, args); err != nil {
		return fmt.Errorf("configuring CloudHSM CLI: %w %s", err, bytes.Join(bytes.Fields(out), []byte(" ")))
	}
	return nil
}
