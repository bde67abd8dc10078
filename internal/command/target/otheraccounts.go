package target

import (
	"context"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
)

// SessionCommand returns the command that gives a shell a session in an account. flags are those of
// Examiner.SealCommand.
func SessionCommand(host Examiner, scope arn.Scope, flags []string) string {
	command := terminal.Command("keyward", "admin", "open-session", "--account", scope.Account, "--region", scope.Region)
	command = host.SealCommand(command, flags)

	// The output is for the shell, so a pod must not allocate a terminal.
	command = strings.Replace(command, "kubectl exec -it ", "kubectl exec ", 1)
	return `eval "$(` + command + `)"`
}

// TypedRootKeyFlags returns the RootKeyFlags that the operator has typed.
func TypedRootKeyFlags(parsed *kong.Context) []string {
	return cli.TypedFlags(parsed, "data", "database", "database-from-env", "seal-key", "seal-passphrase-file", "seal")
}

// Sessions lets the operator paste AWS CLI commands for the keys of any account.
type Sessions struct {
	own   string // the operator's account, or "" if it is unknown
	host  Examiner
	flags []string
}

// Sessions returns the Sessions of the connection's caller. flags are from TypedRootKeyFlags.
func (i *SealConnection) Sessions(ctx context.Context, flags []string) Sessions {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()

	s := Sessions{host: i.target, flags: flags}
	if identity, err := sts.NewFromConfig(i.Config).GetCallerIdentity(ctx, nil); err == nil {
		s.own = aws.ToString(identity.Account)
	}
	return s
}

// Command returns the SessionCommand for a scope, or "" if the operator's own credentials will do.
func (s Sessions) Command(scope arn.Scope) string {
	if s.own == "" || s.own == scope.Account {
		return ""
	}
	return SessionCommand(s.host, scope, s.flags)
}

// Wrap makes a command run in a scope's account. The subshell keeps the operator's credentials for
// the commands that follow.
func (s Sessions) Wrap(scope arn.Scope, command string) string {
	session := s.Command(scope)
	if session == "" {
		return command
	}
	return "(" + session + " && " + command + ")"
}
