package hsmadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/prompt"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// ErrNoPassword is returned if the operator has neither specified nor entered a password.
var ErrNoPassword = errors.New("the HSM admin password is missing")

// Access implements repair.HSMs.
type Access struct {
	CLI
	Dialog prompt.Dialog

	// Given is used without asking. It may lack the password, or both the name and the password.
	Given Login
	// Default returns the login for an empty answer, and its source. The source is empty if there is
	// none. The operator is asked nevertheless, because an outdated password would lock the admin.
	Default func(name, trustAnchor string) (login Login, source string)
}

// Reader implements repair.HSMs.
func (a Access) Reader() gather.HSMs { return a.As(Login{}).HSMs() }

// TryPassword implements repair.HSMs.
func (a Access) TryPassword(ctx context.Context, cluster string, password secret.Bytes) error {
	return a.TryLogin(ctx, cluster, Kmsuser(password))
}

// FindKey implements repair.HSMs.
func (a Access) FindKey(
	ctx context.Context, cluster string, password secret.Bytes, filter ...string,
) (*hsmproto.Key, error) {
	return cloudhsmcli.FindKey(ctx, a.As(Kmsuser(password)).Env, cluster, filter)
}

// Unreachable implements repair.HSMs.
func (a Access) Unreachable(ctx context.Context, cluster, trustAnchor string) bool {
	if a.Program != "" {
		return false // it has its own configuration, and may run on another host
	}

	err := cloudhsmcli.Probe(ctx, a.Env, cluster, trustAnchor)
	return errors.Is(err, hsmclient.ErrUnreachable) && !errors.Is(err, hsmclient.ErrCertificateRefused)
}

// Reach implements repair.HSMs.
func (a Access) Reach(ctx context.Context, cluster, trustAnchor string) ([]diagnosis.User, error) {
	target := &types.Cluster{ClusterId: &cluster}
	users, err := a.Reader().Users(ctx, target)

	if errors.As(err, new(gather.Untrusted)) {
		if err := a.Trust(ctx, cluster, trustAnchor); err != nil {
			return nil, err
		}
		users, err = a.Reader().Users(ctx, target)
	}

	if errors.As(err, new(gather.Uncertified)) {
		if err := a.askCertificate(ctx, cluster); err != nil {
			return nil, fmt.Errorf("%s requires a client certificate: %w", cluster, err)
		}
		users, err = a.Reader().Users(ctx, target)
	}

	if err != nil {
		return nil, fmt.Errorf("connecting to the HSMs of %s: %w", cluster, err)
	}
	return users, nil
}

func (a Access) askCertificate(ctx context.Context, cluster string) error {
	certificate, err := a.Dialog.Line(ctx, "Client certificate file: ")
	if err != nil {
		return err
	}
	key, err := a.Dialog.Line(ctx, "Client key file: ")
	if err != nil {
		return err
	}
	return a.configure(ctx, cluster, "--client-cert-hsm-tls-file", certificate, "--client-key-hsm-tls-file", key)
}

// AskLogin asks for the password of an admin, unless it was given. The caller wipes the password.
func (a Access) AskLogin(ctx context.Context, name, trustAnchor string) (Login, error) {
	if !a.Given.Password.Empty() {
		return a.Given, nil
	}

	login, err := a.askPassword(ctx, cmp.Or(a.Given.User, name), trustAnchor)

	// Redirected input may be meant for something else, such as the loop around this command.
	login.KeepLastAttempt = !a.Dialog.Interactive()
	return login, err
}

func (a Access) askPassword(ctx context.Context, name, trustAnchor string) (Login, error) {
	known, source := a.Default(name, trustAnchor)
	if source != "" {
		a.say("Press Enter to use %s.", source)
	}

	password, err := a.Dialog.Password(ctx, "Password of "+terminal.Visible(name)+": ")
	switch {
	case errors.Is(err, io.EOF):
		known.Password.Wipe()
		return Login{}, ErrNoPassword
	case err != nil, !password.Empty():
		known.Password.Wipe()
		return Login{Role: "admin", User: name, Password: password}, err
	case source == "":
		return Login{}, ErrNoPassword
	default:
		return known, nil
	}
}

// say prints a line. If that fails, so does the next question.
func (a Access) say(format string, args ...any) {
	_, _ = fmt.Fprintln(a.Dialog.Out, terminal.Visible(fmt.Sprintf(format, args...)))
}
