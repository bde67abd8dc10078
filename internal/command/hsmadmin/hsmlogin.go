package hsmadmin

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/diagnosis/repair"
	"keyward/internal/provision"
)

// AdminPasswordHint follows ErrNoPassword.
const AdminPasswordHint = "add --password-file FILE, or: export " +
	RoleVariable + "=admin " + PinVariable + "=admin:PASSWORD"

// LoginFlags select the login of an HSM admin.
type LoginFlags struct {
	Admin        string `help:"Log in to the HSMs as this admin." absent:"the user in CLOUDHSM_PIN, or admin" placeholder:"NAME"`
	PasswordFile string `help:"Read the HSM admin password from this file." absent:"use the admin credentials in CLOUDHSM_PIN, or prompt" placeholder:"FILE"`
}

// Words returns the flags for a command that the operator will run next.
func (f LoginFlags) Words() (words []string) {
	if f.Admin != "" {
		words = append(words, "--admin", f.Admin)
	}
	if f.PasswordFile != "" {
		words = append(words, "--password-file", f.PasswordFile)
	}
	return words
}

// GivenLogin returns as much of the login as the flags and the environment specify. It ignores the
// CLOUDHSM_PIN of another user.
func (f LoginFlags) GivenLogin(env cli.Env) (login Login, err error) {
	login = Login{Role: "admin", User: f.Admin}

	if f.PasswordFile != "" {
		login.User = cmp.Or(f.Admin, "admin")
		if login.Password, err = ReadPasswordFile(f.PasswordFile); err != nil {
			return login, fmt.Errorf("reading the HSM admin password: %w", err)
		}
		if login.Password.Empty() {
			return login, fmt.Errorf("%w: %s is empty", ErrNoPassword, f.PasswordFile)
		}
		return login, nil
	}

	if strings.TrimSpace(env.Getenv(RoleVariable)) == "crypto-user" {
		return login, nil
	}
	user, password, err := cloudhsmcli.ReadPin(env.Getenv)
	if f.Admin == "" || strings.EqualFold(f.Admin, user) {
		login.User = user
		login.Password = password
	}
	return login, err
}

// ReadPasswordFile reads a file that has only a password.
func ReadPasswordFile(path string) (secret.Bytes, error) {
	text, err := os.ReadFile(path)
	return secret.New(usertext.Secret(text)), err
}

// HasAdminLogin reports whether the environment has the login of an HSM admin.
func HasAdminLogin(env cli.Env) bool {
	role, _ := usertext.Value(env.Getenv(RoleVariable)) // an unreadable role is no administrator
	return role == "admin" && env.Getenv(PinVariable) != ""
}

// StoredAdmin returns the login that keyward generated for the clusters with a trust anchor, and
// its source. The source is empty if there is none for this user.
func StoredAdmin(name, trustAnchor string) (login Login, source string) {
	return adminInFile(name, AdminPassword(trustAnchor))
}

// StoredAdminIn is StoredAdmin for a data directory, which may be "".
func StoredAdminIn(data string) func(name, trustAnchor string) (login Login, source string) {
	return func(name, trustAnchor string) (Login, string) {
		if data == "" {
			return Login{}, ""
		}
		return adminInFile(name, provision.AdminPasswordFile(data, trustAnchor))
	}
}

func adminInFile(name, file string) (login Login, source string) {
	text, err := servicedir.ReadFile(file)
	if err != nil || name != "admin" {
		return login, ""
	}

	password := secret.New(usertext.Secret(text))
	return Login{Role: "admin", User: name, Password: password}, "the file " + file
}

// NewCLI returns a CloudHSM CLI. An empty program selects keyward's own.
func NewCLI(e cli.Env, program string) CLI {
	streams := cloudhsmcli.Env{Stdin: e.Stdin, Stdout: e.Stdout, Stderr: e.Stderr, Getenv: e.Getenv}
	return CLI{Program: program, Env: streams}
}

// AdminPassword returns the file with the password of a cluster's administrator if keyward created that user and runs on this machine.
func AdminPassword(trustAnchor string) string {
	data, err := cli.ReadPath(os.Getenv(cli.DataVariable))
	if data == "" || err != nil {
		return ""
	}
	return provision.AdminPasswordFile(data, trustAnchor)
}

// ProcedureHint prefers the procedure's own hint.
func ProcedureHint(err error, fallback string) error {
	if refusal, ok := errors.AsType[*repair.Error](err); ok {
		return cli.Hinted(err, refusal.Hint)
	}
	return cli.Hinted(err, fallback)
}
