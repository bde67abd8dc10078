package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operation"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
)

type signInRevoke struct {
	Person  string `help:"The user's email address, session name or ID at the provider. Not case-sensitive." placeholder:"NAME" xor:"person"`
	Issuer  string `help:"The provider's issuer URL. If you also specify --person, only that user's access through this provider is revoked." placeholder:"URL" xor:"issuer"`
	Role    string `help:"The name of the role whose sessions to revoke." placeholder:"ROLE" xor:"person,issuer"`
	Removed bool   `help:"Accept an issuer that is no longer registered."`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*signInRevoke) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*signInRevoke) Help() string {
	return "Also revokes chained sessions and existing ID tokens, in all accounts and on all nodes, within a second. " +
		"Partitioned nodes with --outage-grace may accept the sessions for longer; the command lists those nodes. " +
		"A revoked user cannot sign in until you run \"admin sign-in unblock\". " +
		"Revoking a provider or role does not block future sign-ins: tokens " +
		"issued more than five minutes after the revocation are accepted."
}

// Run ends the sessions.
func (c *signInRevoke) Run(ctx context.Context, env target.Env) error {
	c.Person = strings.TrimSpace(c.Person)
	if c.Person+c.Issuer+c.Role == "" {
		return cli.Hinted(
			errors.New("nothing was revoked: specify --person, --issuer or --role"),
			"keyward admin sign-in revoke --person ada@example.com",
		)
	}

	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	return c.revoke(ctx, i, env.Stdout)
}

// command returns the command that revokes a removed provider.
func (c *signInRevoke) command() string {
	return terminal.Command("keyward", "admin", "sign-in", "revoke", "--issuer", c.Issuer, "--removed")
}

func (c *signInRevoke) revoke(ctx context.Context, i *target.Connection, w io.Writer) error {
	in := operator.RevokeSessionsInput{Person: operation.Optional(c.Person), RoleName: operation.Optional(c.Role), Removed: &c.Removed}
	if c.Issuer != "" {
		in.ProviderId = new(identity.WithoutScheme(c.Issuer))
	}
	var out operator.RevokeSessionsOutput
	if err := i.Call(ctx, "RevokeSessions", &in, &out); isRefusal(err, "NotFoundException") && c.Issuer != "" {
		return cli.Hinted(fmt.Errorf("nothing was revoked: %s is not registered; check its spelling, or add --removed", c.Issuer), "keyward admin sign-in list")
	} else if err != nil {
		return i.Explain("revoking sessions", "RevokeSessions", err)
	}
	_, err := fmt.Fprintln(w, strings.Join(c.report(&out), "\n"))
	return err
}

func isRefusal(err error, code string) bool {
	refused, ok := errors.AsType[smithy.APIError](err)
	return ok && refused.ErrorCode() == code
}

// report returns the lines that say what has ended, and what has not.
func (c *signInRevoke) report(out *operator.RevokeSessionsOutput) []string {
	lines := []string{fmt.Sprintf("Sessions revoked: %d, including chained sessions.", *out.Sessions)}
	add := func(format string, args ...any) {
		lines = append(lines, terminal.Visible(fmt.Sprintf(format, args...)))
	}
	for _, warning := range out.SilentNodes {
		add("Warning: %s", warning)
	}
	if *out.Suspects > 0 {
		add("%d of them may be unrelated, because their origin was not recorded. "+
			"Applications that used them need new credentials.", *out.Suspects)
	}
	if *out.Spared {
		add("Warning: other accounts have sessions of unknown origin that may be chained to the revoked " +
			"sessions. Only administrators of those accounts or of the management account can revoke them.")
	}
	switch until := out.CutoffTime.UTC().Format(time.RFC3339); {
	case c.Person != "":
		if *out.Sessions == 0 {
			add("No active session matched this name. Compare it with the name in the audit log.")
		}
		if len(out.SourceIdentities) > 0 {
			add("The user's sourceIdentity in the audit log: %s", strings.Join(out.SourceIdentities, " "))
		}
		if len(out.Unnamed) > 0 {
			add("Warning: these users have sessions without a known email address. If one of them is the same "+
				"person, revoke that name too: %s", strings.Join(out.Unnamed, " "))
		}
		add("Old and new ID tokens for this user are rejected until you run: %s", terminal.Command("keyward", "admin", "sign-in", "unblock", "--person", c.Person))
		add("You must also disable the user's account and revoke their refresh tokens at the provider.")
	case c.Role != "":
		add("The role rejects ID tokens issued up to %s. Principals allowed by its trust policy can assume it again.", until)
	default:
		if c.Removed && *out.Sessions == *out.Suspects {
			add("No active session matched this issuer. Specify the issuer exactly as it was registered.")
		}
		add("ID tokens issued up to %s are rejected. Later tokens are accepted while the provider is registered.", until)
		add("Only the provider can revoke its refresh tokens.")
	}
	add("Access keys, grants and policies created by these sessions are not removed. See docs/access/sso.md#offboard-a-user")
	return lines
}

type signInUnblock struct {
	Person string `help:"The user name that was passed to \"admin sign-in revoke\"." required:"" placeholder:"NAME"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*signInUnblock) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*signInUnblock) Help() string {
	return "Earlier sessions and ID tokens stay revoked. Refresh tokens work again, " +
		"so revoke any stolen tokens at the provider first."
}

// Run unblocks the person.
func (c *signInUnblock) Run(ctx context.Context, env target.Env) error {
	var out operator.ReadmitPersonOutput
	if err := c.CallOnce(ctx, env, "unblocking the user", "ReadmitPerson", &operator.ReadmitPersonInput{Person: new(strings.TrimSpace(c.Person))}, &out); err != nil {
		return err
	}
	_, err := fmt.Fprintf(env.Stdout, "ID tokens for %s are no longer blocked if they are issued after %s.\n", terminal.Visible(c.Person), out.CutoffTime.UTC().Format(time.RFC3339))
	return err
}

func revokedPeople(ctx context.Context, i *target.Connection) (out operator.ListRevokedPeopleOutput, err error) {
	err = i.Perform(ctx, "listing revoked users", "ListRevokedPeople", &operator.ListRevokedPeopleInput{}, &out)
	return out, err
}

// listRevoked prints the revoked people.
func listRevoked(ctx context.Context, i *target.Connection, env target.Env) error {
	out, err := revokedPeople(ctx, i)
	if err != nil {
		return err
	}
	env.Record(cli.Object{"revoked": out.People})
	for _, p := range out.People {
		line := *p.Person + " since " + p.Time.UTC().Format(time.RFC3339)
		if _, provider, ok := strings.Cut(aws.ToString(p.ProviderArn), ":oidc-provider/"); ok {
			line += " at " + provider
		}
		if _, err := fmt.Fprintf(env.Stdout, "%-14s%s\n", "revoked:", terminal.Visible(line)); err != nil {
			return err
		}
	}
	return nil
}
