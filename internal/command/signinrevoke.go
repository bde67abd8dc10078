package command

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
	"keyward/internal/operator"
	"keyward/internal/services/identity"
)

type signInRevoke struct {
	Person  *string `help:"A person's address, session name or ID at the provider. Capitals do not matter." placeholder:"NAME" xor:"person"`
	Issuer  string  `help:"A provider's issuer. With --person, only this provider's person is revoked." placeholder:"URL" xor:"issuer"`
	Role    string  `help:"A role's name." placeholder:"ROLE" xor:"person,issuer"`
	Removed bool    `help:"Accept an issuer that is no longer registered."`
	installationFlags
}

// Help implements kong.HelpProvider.
func (*signInRevoke) Help() string {
	return "Also ends the sessions that these have opened, in all accounts and on all nodes within a second, and refuses the ID tokens that exist. " +
		"It names the nodes that may accept the sessions for longer, because they are cut off and have an --outage-grace. " +
		"A person cannot sign in until \"admin sign-in readmit\". A provider or role accepts the tokens that are issued five minutes later."
}

// Run ends the sessions.
func (c *signInRevoke) Run(ctx context.Context, env Env) error {
	const example = "keyward admin sign-in revoke --person ada@example.com"
	if c.Person != nil {
		*c.Person = strings.TrimSpace(*c.Person)
		if *c.Person == "" { // an unset variable must not revoke the whole provider
			return hinted{errors.New("nothing was revoked: --person is empty"), example}
		}
	} else if c.Issuer+c.Role == "" {
		return hinted{errors.New("nothing was revoked: give --person, --issuer or --role"), example}
	}
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	return c.revoke(ctx, i, env.Stdout)
}

// command returns the command that revokes a removed provider.
func (c *signInRevoke) command() string {
	return terminal.Command("keyward", "admin", "sign-in", "revoke", "--issuer", c.Issuer, "--removed")
}

func (c *signInRevoke) revoke(ctx context.Context, i *connection, w io.Writer) error {
	in := operator.RevokeSessionsInput{Person: c.Person, RoleName: operation.Optional(c.Role), Removed: &c.Removed}
	if c.Issuer != "" {
		in.ProviderId = new(identity.WithoutScheme(c.Issuer))
	}
	var out operator.RevokeSessionsOutput
	if err := i.Call(ctx, "RevokeSessions", &in, &out); isRefusal(err, "NotFoundException") && c.Issuer != "" {
		return hinted{fmt.Errorf("nothing was revoked: %s is not registered; check its spelling, or add --removed", c.Issuer), "keyward admin sign-in list"}
	} else if err != nil {
		return i.explain("revoking sessions", "RevokeSessions", err)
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
	lines := []string{fmt.Sprintf("Sessions ended: %d, including chained ones.", *out.Sessions)}
	add := func(format string, args ...any) {
		lines = append(lines, terminal.Visible(fmt.Sprintf(format, args...)))
	}
	for _, warning := range out.SilentNodes {
		add("Warning: %s", warning)
	}
	if *out.Suspects > 0 {
		add("%d of them may have had another origin, which keyward 0.4.0 did not record. Their programs need new credentials.", *out.Suspects)
	}
	if *out.Spared {
		add("Warning: other accounts have sessions of keyward 0.4.0 that may be chained to these. Only their administrators and those of the first account can end them.")
	}
	switch until := out.CutoffTime.UTC().Format(time.RFC3339); {
	case c.Person != nil:
		if *out.Sessions == 0 {
			add("No open session had this name. Compare it with the name in the audit trail.")
		}
		if len(out.SourceIdentities) > 0 {
			add("The person's sourceIdentity in the audit trail: %s", strings.Join(out.SourceIdentities, " "))
		}
		if len(out.Unnamed) > 0 {
			add("Warning: these people have sessions without a known address. If one is the same person, revoke that name too: %s", strings.Join(out.Unnamed, " "))
		}
		add("Old and new ID tokens with this name are refused until you type: %s", terminal.Command("keyward", "admin", "sign-in", "readmit", "--person", *c.Person))
		add("Only the provider can end the person's account and refresh tokens there.")
	case c.Role != "":
		add("The role refuses ID tokens that are issued until %s. Whoever its trust policy allows can assume it again.", until)
	default:
		if c.Removed && *out.Sessions == *out.Suspects {
			add("No open session is known to come from this issuer. It must be spelled exactly as it was registered.")
		}
		add("ID tokens that are issued until %s are refused. Later ones work while the provider is registered.", until)
		add("Only the provider can end its refresh tokens.")
	}
	add("Access keys, grants and policies that the sessions have created stay. See docs/access/sso.md#offboard-a-user")
	return lines
}

type signInReadmit struct {
	Person string `help:"The name with which the person was revoked." required:"" placeholder:"NAME"`
	installationFlags
}

// Help implements kong.HelpProvider.
func (*signInReadmit) Help() string {
	return "Earlier sessions and ID tokens stay revoked. Refresh tokens work again, so end stolen ones at the provider first."
}

// Run readmits the person.
func (c *signInReadmit) Run(ctx context.Context, env Env) error {
	var out operator.ReadmitPersonOutput
	if err := c.callOnce(ctx, env, "readmitting a person", "ReadmitPerson", &operator.ReadmitPersonInput{Person: new(strings.TrimSpace(c.Person))}, &out); err != nil {
		return err
	}
	_, err := fmt.Fprintf(env.Stdout, "The name %s no longer bars ID tokens that are issued after %s.\n", terminal.Visible(c.Person), out.CutoffTime.UTC().Format(time.RFC3339))
	return err
}

// revokedPeople calls ListRevokedPeople. Releases up to 0.4.0 have none, and do not know the operation.
func revokedPeople(ctx context.Context, i *connection) (out operator.ListRevokedPeopleOutput, err error) {
	switch err := i.Call(ctx, "ListRevokedPeople", &operator.ListRevokedPeopleInput{}, &out); {
	case isRefusal(err, "UnknownOperationException"):
		out.EarlierNodes = new(true)
	case err != nil:
		return out, i.explain("listing revoked people", "ListRevokedPeople", err)
	}
	return out, nil
}

// listRevoked prints the revoked people.
func listRevoked(ctx context.Context, i *connection, env Env) error {
	out, err := revokedPeople(ctx, i)
	if err != nil {
		return err
	}
	env.record(object{"revoked": out.People})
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
