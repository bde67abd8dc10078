package doctor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/performer"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// Login is a user of the HSMs. The zero value is no login.
type Login struct {
	Role, User string
	Password   secret.Bytes
}

// CLI is a CloudHSM CLI.
type CLI interface {
	// As returns HSMs whose commands have a login.
	As(Login) *HSMs
	// Interact runs the interactive shell on the operator's streams.
	Interact(ctx context.Context, cluster string) error
	// Configure stores options for a cluster.
	Configure(ctx context.Context, cluster string, options ...string) error
	// KeepsPaths reports whether Configure stores the path of a CA certificate instead of its content.
	KeepsPaths() bool
}

// variables are the values of the variables in the calls of a step. See diagnosis.Call.
type variables struct {
	cluster string       // to which the calls go
	admin   Login        // with $ADMIN
	kmsuser secret.Bytes // $NEW
	anchor  string       // $ANCHOR
}

func (v *variables) wipe() {
	v.admin.Password.Wipe()
	v.kmsuser.Wipe()
}

func (v *variables) kmsuserLogin() Login {
	return Login{Role: "crypto-user", User: "kmsuser", Password: v.kmsuser}
}

func (v *variables) byName() map[string]string {
	return map[string]string{"$NEW": string(v.kmsuser.Expose()), "$ANCHOR": v.anchor}
}

// prepare gets all that a step needs from the operator, and tries the login. The key store's keys may work until the first call.
func (r *Repair) prepare(ctx context.Context, step diagnosis.Step) (*variables, error) {
	v := &variables{kmsuser: secret.FromString(rand.Text())}
	var admin diagnosis.User
	for _, c := range step.Calls {
		var in struct{ ClusterId, CloudHsmClusterId, Username string }
		if err := json.Unmarshal(c.Input, &in); err != nil {
			return v, err
		}
		v.cluster = cmp.Or(in.ClusterId, in.CloudHsmClusterId, v.cluster)
		admin.Name = in.Username // of RestoreKeys; before other changes, the HSMs list their users
	}
	changesHSMs := slices.ContainsFunc(step.Calls, func(c diagnosis.Call) bool { return c.Service == diagnosis.CloudHsmCli })
	if !changesHSMs && step.Configure == "" && !uses(step, "$ADMIN") {
		return v, nil
	}
	store, err := r.performer().Store(ctx, r.Store)
	if err == nil && store.ConnectionState == kmstypes.ConnectionStateTypeDisconnecting {
		_, err = r.performer().AwaitStore(ctx, r.Store, kmstypes.ConnectionStateTypeDisconnected)
	}
	anchor := aws.ToString(store.TrustAnchorCertificate)
	if err == nil && step.Configure != "" {
		err = r.trust(ctx, v.cluster, anchor)
	}
	if err == nil && changesHSMs {
		admin, err = r.reach(ctx, v.cluster)
	}
	interactive := len(step.Typed()) > 0
	switch {
	case err != nil, interactive && !reconnects(step):
	case interactive && admin.MFA:
		err = r.confirmLogin(ctx, v.cluster, step.Typed()[0])
	case changesHSMs || uses(step, "$ADMIN"):
		v.admin, err = r.askAdmin(ctx, admin.Name, anchor)
		if err == nil && changesHSMs {
			err = r.tryLogin(ctx, v.cluster, v.admin)
		}
	}
	if err == nil && uses(step, "$ANCHOR") {
		v.anchor, err = r.Operator.ask(ctx, "New trust anchor file: ")
	}
	return v, err
}

// uses reports whether the calls of a step have a variable.
func uses(step diagnosis.Step, variable string) bool {
	return slices.ContainsFunc(step.Calls, func(c diagnosis.Call) bool { return bytes.Contains(c.Input, []byte(`"`+variable+`"`)) })
}

// trust gives CloudHSM CLI the CA certificate of a cluster. A container may have no working directory to write to.
func (r *Repair) trust(ctx context.Context, cluster, anchor string) (err error) {
	dir := "."
	if !r.CLI.KeepsPaths() {
		if dir, err = os.MkdirTemp("", "keyward-doctor-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	path := dir + "/" + r.Store + ".crt"
	if err := os.WriteFile(path, []byte(anchor), 0o644); err != nil {
		return err
	}
	return r.CLI.Configure(ctx, cluster, "--hsm-ca-cert", path)
}

// reach checks that CloudHSM CLI can use a cluster, and chooses one of its administrators. It asks for a client certificate if the HSMs require one.
func (r *Repair) reach(ctx context.Context, cluster string) (admin diagnosis.User, err error) {
	list := func() (diagnosis.User, error) {
		users, err := r.CLI.As(Login{}).Users(ctx, &hsmtypes.Cluster{ClusterId: &cluster})
		return diagnosis.ChooseAdmin(users), err
	}
	admin, err = list()
	if _, uncertified := errors.AsType[gather.Uncertified](err); !uncertified {
		return admin, err
	}
	certificate, err := r.Operator.ask(ctx, "Client certificate file: ")
	if err != nil {
		return admin, err
	}
	key, err := r.Operator.ask(ctx, "Client key file: ")
	if err != nil {
		return admin, err
	}
	if err := r.CLI.Configure(ctx, cluster, "--client-cert-hsm-tls-file", certificate, "--client-key-hsm-tls-file", key); err != nil {
		return admin, err
	}
	return list()
}

// askAdmin asks for the password of an administrator of the HSMs. It also asks if it knows one, which may be outdated.
func (r *Repair) askAdmin(ctx context.Context, name, anchor string) (Login, error) {
	known, source := r.KnownAdmin(name, anchor)
	if source != "" {
		r.Operator.say("Press Enter to use %s.", source)
	}
	password, err := r.Operator.askPassword(ctx, "Password of "+name+": ")
	switch {
	case err != nil, !password.Empty():
		known.Password.Wipe()
		return Login{Role: "admin", User: name, Password: password}, err
	case source == "":
		return Login{}, fmt.Errorf("%w, because no password was entered", ErrStopped)
	default:
		return known, nil
	}
}

// tryLogin logs in once.
func (r *Repair) tryLogin(ctx context.Context, cluster string, as Login) error {
	err := r.CLI.As(as).ask(ctx, cluster, new(any), "key", "list", "--max-items", "1")
	if errors.Is(err, errRefused) {
		return fmt.Errorf("the HSMs rejected the password for %s; five failed logins lock the user", as.User)
	}
	return err
}

// change makes a call of CloudHSM CLI as the administrator.
func (r *Repair) change(ctx context.Context, c diagnosis.Call, values *variables) error {
	input, err := performer.Fill(c, values.byName())
	if err != nil {
		return err
	}
	delete(input, "ClusterId")
	args := strings.Fields(c.Operation)
	for name, value := range input {
		if args = append(args, diagnosis.Option(name)); value != true {
			args = append(args, fmt.Sprint(value))
		}
	}
	return r.CLI.As(values.admin).ask(ctx, values.cluster, new(any), args...)
}

// openShell lets the operator type the changes of a step, because they need approvals or a second factor.
func (r *Repair) openShell(ctx context.Context, step diagnosis.Step, values *variables) error {
	fill := strings.NewReplacer(`"$NEW"`, string(values.kmsuser.Expose()), `"$ANCHOR"`, terminal.Command(values.anchor))
	if _, err := fmt.Fprintln(r.Operator.Out, fill.Replace(strings.Join(step.Typed(), "\n"))); err != nil {
		return err
	}
	if err := r.CLI.Interact(ctx, values.cluster); err != nil || !uses(step, "$NEW") {
		return err
	}
	// KMS must get only a password that works, and the shell's exit status does not show whether the changes succeeded.
	if err := r.tryLogin(ctx, values.cluster, values.kmsuserLogin()); err != nil {
		return fmt.Errorf("the new password does not work, so the password stored in KMS was not changed: %w", err)
	}
	return nil
}
