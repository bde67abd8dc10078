package command

import (
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/diagnosis"
)

// Variables with the login for CloudHSM CLI.
const (
	roleVariable = "CLOUDHSM_ROLE"
	pinVariable  = "CLOUDHSM_PIN"
)

// neededAdmin returns the administrator whose login to the HSMs could verify an orphan, or "", and the key store.
func neededAdmin(found diagnosis.Report) (string, diagnosis.KeyStore) {
	for _, k := range found.KeyStores {
		if at := slices.IndexFunc(k.Unknown, diagnosis.Unknown.NeedsLogin); at >= 0 {
			name, _, _ := strings.Cut(strings.TrimPrefix(k.Unknown[at].Remedy, diagnosis.ExportLogin), ":")
			return name, k
		}
	}
	return "", diagnosis.KeyStore{}
}

// askLogin asks for the password of an administrator of the HSMs at a terminal, and adds it to the environment. It reports whether it got one.
func (c *doctorCommand) askLogin(env *Env, found diagnosis.Report) bool {
	admin, store := neededAdmin(found)
	in, ok := env.Stdin.(*os.File)
	if admin == "" || !ok || !isTerminal(in) || !isTerminal(env.Stdout) || c.NoHsmLogin || c.JSON {
		return false
	}
	_, _ = io.WriteString(env.Stdout, "Only an HSM admin can check "+terminal.Visible(store.Name)+" for orphaned key material.\n"+
		"Password of "+admin+" (press Enter to skip): ")
	typed, err := term.ReadPassword(int(in.Fd()))
	_, _ = io.WriteString(env.Stdout, "\n\n")
	if err != nil || len(typed) == 0 {
		return false
	}
	c.promptedStore = store.Id
	*env = withLogin(*env, "admin", admin+":"+string(usertext.Secret(typed)))
	return true
}

// withLogin returns the environment with other values of CLOUDHSM_ROLE and CLOUDHSM_PIN.
func withLogin(env Env, role, pin string) Env {
	return env.with(roleVariable, role).with(pinVariable, pin)
}

// hasAdminLogin reports whether the environment has the login of an administrator of the HSMs.
func hasAdminLogin(env Env) bool {
	role, _ := usertext.Value(env.Getenv(roleVariable)) // an unreadable role is no administrator
	return role == "admin" && env.Getenv(pinVariable) != ""
}
