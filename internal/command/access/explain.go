package access

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// ExplainCommand is `keyward admin explain`.
type ExplainCommand struct {
	Principal         string   `help:"The ARN of a user, role, role session or root user." required:"" placeholder:"ARN"`
	Action            string   `help:"The action, such as kms:Encrypt, or an installation-wide permission, such as keyward:ReadTrail." required:"" placeholder:"kms:ACTION"`
	Key               string   `help:"The key ID, key ARN, alias or alias ARN. Omit it for actions without a key." placeholder:"KEY"`
	Context           []string `help:"A condition key and its value, such as aws:SourceIp=192.0.2.7. An unknown key causes a warning. Can be repeated." sep:"none" placeholder:"NAME=VALUE"`
	EncryptionContext []string `help:"A key-value pair of the encryption context. Can be repeated." sep:"none" placeholder:"NAME=VALUE"`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*ExplainCommand) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*ExplainCommand) Help() string {
	return "Prints the decision and the policy statement or grant that made it. The exit status is 1 if the request would be denied."
}

// Run prints the decision and its reason.
func (c *ExplainCommand) Run(ctx context.Context, env target.Env) error {
	in := operator.ExplainPermissionInput{PrincipalArn: &c.Principal, ActionName: &c.Action, KeyId: operation.Optional(c.Key)}
	var err error
	in.Context, err = conditionKeys(c.Context, env.Stderr)
	if err != nil {
		return err
	}
	encryption, err := pairs(c.EncryptionContext)
	if err != nil {
		return err
	}
	for name, values := range encryption {
		if in.EncryptionContext == nil {
			in.EncryptionContext = map[string]string{}
		}
		in.EncryptionContext[name] = values[len(values)-1]
	}
	var answer operator.ExplainPermissionOutput
	if err := c.CallOnce(ctx, env, "explaining the permission", "ExplainPermission", &in, &answer); err != nil {
		return err
	}
	env.Record(answer)
	if err := printAnswer(env.Stdout, &answer); err != nil {
		return err
	}
	if !aws.ToBool(answer.Allowed) {
		return cli.ExitStatus(1)
	}
	return nil
}

// conditionKeys parses the values of --context. A key or value that no request can have is used as written, with a warning: as an error,
// it would have the exit status of a denial.
func conditionKeys(texts []string, stderr io.Writer) (map[string][]string, error) {
	given, err := pairs(texts)
	if err != nil {
		return nil, err
	}
	all := make(map[string][]string, len(given))
	for _, key := range slices.Sorted(maps.Keys(given)) {
		for _, written := range given[key] {
			name, value, err := conditionKey(key, written)
			if err != nil {
				_, _ = fmt.Fprintln(stderr, terminal.Visible(fmt.Sprintf("warning: --context %s=%s: %v", key, written, err)))
				name, value = key, written
			}
			all[name] = append(all[name], value)
		}
	}
	return all, nil
}

// conditionKey returns a condition key and its value in the form that requests have.
func conditionKey(key, written string) (name, value string, err error) {
	if name, err = usertext.Value(key); err != nil {
		return "", "", err
	}
	if value, err = usertext.Value(written); err != nil {
		return "", "", err
	}
	value, err = policy.ReadContext(name, value)
	return name, value, err
}

// pairs reads "NAME=VALUE" texts.
func pairs(texts []string) (map[string][]string, error) {
	all := map[string][]string{}
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not NAME=VALUE", text)
		}
		all[name] = append(all[name], value)
	}
	return all, nil
}

func printAnswer(w io.Writer, answer *operator.ExplainPermissionOutput) error {
	type line struct {
		name string
		text *string
	}
	verdict := "denied"
	if aws.ToBool(answer.Allowed) {
		verdict = "allowed"
	}
	lines := []line{
		{"decision", &verdict}, {"reason", answer.Reason}, {"by", answer.By}, {"through", answer.Through},
		{"org", answer.Organization}, {"message", answer.Message}, {"key", answer.KeyArn},
	}
	for i := range answer.Warnings {
		lines = append(lines, line{"warning", &answer.Warnings[i]})
	}
	for _, line := range lines {
		if line.text == nil {
			continue
		}
		if _, err := fmt.Fprintf(w, "%-10s%s\n", line.name+":", terminal.Visible(*line.text)); err != nil {
			return err
		}
	}
	return nil
}
