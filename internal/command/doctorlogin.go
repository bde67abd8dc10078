package command

import (
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"keyward/internal/base/usertext"
	"keyward/internal/diagnosis"
)

// Variables with the login for CloudHSM CLI.
const (
	roleVariable = "CLOUDHSM_ROLE"
	pinVariable  = "CLOUDHSM_PIN"
)

// neededAdmin returns the administrator whose login to the HSMs could settle a finding, or "".
func neededAdmin(found diagnosis.Report) string {
	for _, k := range found.KeyStores {
		if at := slices.IndexFunc(k.Unknown, diagnosis.Unknown.NeedsLogin); at >= 0 {
			name, _, _ := strings.Cut(strings.TrimPrefix(k.Unknown[at].Remedy, diagnosis.ExportLogin), ":")
			return name
		}
	}
	return ""
}

// askLogin asks for the password of an administrator of the HSMs at a terminal, and adds it to the environment. It reports whether it got one.
func (c *doctorCommand) askLogin(env *Env, admin string) bool {
	in, ok := env.Stdin.(*os.File)
	if admin == "" || !ok || !isTerminal(in) || !isTerminal(env.Stdout) || c.NoHsmLogin || c.JSON {
		return false
	}
	_, _ = io.WriteString(env.Stdout, "Only an administrator of the HSMs can see whether the material of deleted KMS keys is still there.\nPassword of "+admin+" (Enter to leave that out): ")
	typed, err := term.ReadPassword(int(in.Fd()))
	_, _ = io.WriteString(env.Stdout, "\n\n")
	if err != nil || len(typed) == 0 {
		return false
	}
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
