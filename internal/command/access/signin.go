package access

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/access/signinadmin"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/signin"
)

// SignInCommand is `keyward admin sign-in …`.
type SignInCommand struct {
	Add     signInAdd     `cmd:"" help:"Register or update an OpenID Connect provider, and map its groups to roles."`
	List    signInList    `cmd:"" help:"List identity providers, group-to-role mappings and revoked users."`
	Remove  signInRemove  `cmd:"" help:"Remove a group's role mappings, or disable sign-in through a provider."`
	Revoke  signInRevoke  `cmd:"" help:"Revoke the sessions of a user, an identity provider or a role."`
	Unblock signInUnblock `cmd:"" help:"Allow a revoked user to sign in again."`
}

type signInAdd struct {
	Issuer      string   `help:"The provider's issuer, such as https://login.example.com/realms/staff." required:"" placeholder:"URL"`
	ClientID    string   `name:"client-id" help:"keyward's client ID at the provider. Required when you first register the provider." placeholder:"ID"`
	URL         string   `help:"The URL that users open to reach keyward, such as https://kms.example.com. Required when you first register the provider." absent:"the stored URL" placeholder:"URL"`
	SecretFile  string   `name:"client-secret-file" help:"Read the client secret from this file. The secret is stored encrypted." absent:"keep the client's stored secret" placeholder:"FILE"`
	CAFile      string   `name:"ca-file" help:"The PEM file with the provider's private CA. All nodes trust it for this provider, without a restart." absent:"keep the stored CA" placeholder:"FILE"`
	Name        string   `help:"The provider's name in \"Sign in with …\"." absent:"the issuer's host" placeholder:"NAME"`
	Group       []string `help:"Let the members of a group assume a role, which is created if it is missing. Can be repeated." sep:"none" placeholder:"GROUP=ROLE"`
	Policy      []string `help:"Attach the managed policy with this name or ARN to a role. Can be repeated." sep:"none" placeholder:"ROLE=POLICY"`
	NameClaim   string   `help:"The claim that identifies the user in the audit log. Choose a claim that users cannot edit themselves." absent:"email, if it is verified" placeholder:"CLAIM"`
	Unverified  *string  `name:"unverified-email" help:"How to handle an unverified email address: refuse (reject the sign-in), allow (use the address as the user name), or ignore (name the user after the subject claim, in the form \"sub,ID\")." enum:"refuse,allow,ignore" absent:"ignore, or refuse if this command sets --name-claim to email" placeholder:"RULE"`
	GroupsClaim string   `help:"The claim that lists the user's groups. Use dots for nested claims, such as realm_access.roles." absent:"groups" placeholder:"CLAIM"`
	Scopes      string   `help:"The scopes to request, separated by spaces or commas." absent:"openid, email and profile; if supported, also groups and offline_access" placeholder:"SCOPES"`
	NoUserinfo  bool     `help:"Read claims only from the ID token, as AD FS requires. A user whose access is removed at the provider may then keep a role for up to 12 hours." xor:"userinfo"`
	Userinfo    bool     `help:"Read claims from the provider's userinfo endpoint. This is the default for new providers." xor:"userinfo"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*signInAdd) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*signInAdd) Help() string {
	return "Prints the redirect URI to register with the provider. You can run the command again: it replaces the " +
		"role mappings of the groups that you specify, and leaves everything else unchanged."
}

// Run makes the changes, and checks that the server reaches the provider too.
func (c *signInAdd) Run(ctx context.Context, env target.Env) error {
	q, err := c.request()
	if err != nil {
		return err
	}
	i, account, err := openAccount(ctx, c.InstallationFlags, env, c.Issuer)
	if err != nil {
		return err
	}
	s, err := account.Add(ctx, q)
	if err != nil {
		return err
	}
	in := operator.BeginSignInInput{ProviderId: new(identity.WithoutScheme(c.Issuer))}
	if err := i.Perform(ctx, "the changes are stored, but nobody can sign in yet", "BeginSignIn", &in, nil); err != nil {
		return err
	}
	if s.URL == "" {
		_, err = fmt.Fprintf(env.Stdout, "\nWarning: users cannot sign in with this provider until you add keyward's URL: %s\n",
			signin.AddURLCommand(c.Issuer, "URL"))
		return err
	}
	_, err = fmt.Fprintf(env.Stdout, "\nRegister only this redirect URI for the client at the provider:\n"+
		"  %s\nPeople sign in at %s/console/, or with aws login or: %s\n",
		signin.RedirectURI(s.URL, *in.ProviderId), s.URL, terminal.Command("keyward", "login", s.URL))
	return err
}

func (c *signInAdd) request() (q signinadmin.Request, err error) {
	q = signinadmin.Request{Issuer: c.Issuer, Settings: signin.Settings{
		Client: c.ClientID, Name: c.Name, NameClaim: c.NameClaim, GroupsClaim: c.GroupsClaim, Scopes: usertext.List(c.Scopes),
		Unverified: aws.ToString(c.Unverified),
	}}
	if c.NoUserinfo {
		q.Userinfo = signin.SkipUserinfo
	} else if c.Userinfo {
		q.Userinfo = signin.ReadUserinfo
	}
	if c.URL != "" {
		q.URL, err = signin.ParseURL(c.URL)
		if err != nil {
			return q, fmt.Errorf("--url %w", err)
		}
	}
	q.Authorities, err = readAuthorities("the provider's CA", c.CAFile)
	if err != nil {
		return q, err
	}
	if c.SecretFile != "" {
		q.Secret, err = readClientSecret(c.SecretFile)
		if err != nil {
			return q, fmt.Errorf("reading the client secret: %w", err)
		}
	}
	for _, text := range c.Group {
		last := strings.LastIndexByte(text, '=') // groups from LDAP have several
		if last < 1 || last == len(text)-1 {
			return q, fmt.Errorf("--group %q is not GROUP=ROLE, such as key-users=KeyUser", text)
		}
		q.Groups = append(q.Groups, signinadmin.Pair{Name: text[:last], Role: text[last+1:]})
	}
	for _, text := range c.Policy {
		role, policy, _ := strings.Cut(text, "=")
		if role == "" || policy == "" {
			return q, fmt.Errorf("--policy %q is not ROLE=POLICY, such as Auditor=ReadOnlyAccess", text)
		}
		q.Policies = append(q.Policies, signinadmin.Pair{Name: policy, Role: role})
	}
	return q, nil
}

// clientSecretText matches a client secret (RFC 6749, appendix A.2).
var clientSecretText = regexp.MustCompile(`^[ -~]+$`)

// readClientSecret reads a file that has only a secret. Providers generate secrets without spaces around them, so these come from copying.
func readClientSecret(path string) (secret.Bytes, error) {
	saved, err := os.ReadFile(path)
	if err != nil {
		return secret.Bytes{}, err
	}
	switch text := bytes.TrimSpace(usertext.Secret(saved)); {
	case len(text) == 0:
		return secret.Bytes{}, fmt.Errorf("%s is empty; save the secret in it", path)
	case text[0] == '{' && json.Valid(text):
		return secret.Bytes{}, fmt.Errorf("%s is JSON; save only the value of its client_secret in a file", path)
	case !clientSecretText.Match(text):
		return secret.Bytes{}, fmt.Errorf("%s has several lines, or characters that are not printable ASCII; save only the secret in it", path)
	default:
		return secret.New(text), nil
	}
}

// openAccount opens the installation and the caller's account in it, for the provider with an issuer or, without one, for all.
func openAccount(ctx context.Context, f target.InstallationFlags, env target.Env, issuer string) (*target.Connection, *signinadmin.Account, error) {
	i, err := f.Open(ctx, env)
	if err != nil {
		return nil, nil, err
	}
	var offered operator.ListSignInProvidersOutput
	if err := i.Perform(ctx, "listing sign-in providers", "ListSignInProviders", &operator.ListSignInProvidersInput{}, &offered); err != nil {
		return nil, nil, err
	}
	// The permission to list clients is required only if the provider has one.
	var listed operator.ListSignInClientsOutput
	err = i.Call(ctx, "ListSignInClients", &operator.ListSignInClientsInput{}, &listed)
	needed := slices.ContainsFunc(offered.InstallationProviders, func(p operator.InstallationProvider) bool {
		return issuer == "" || strings.EqualFold(*p.Id, identity.WithoutScheme(issuer))
	})
	dispensable := !needed && target.IsUnavailable(err)
	if err != nil && !dispensable {
		return nil, nil, i.Explain("listing sign-in clients", "ListSignInClients", err)
	}
	account, err := signinadmin.Open(ctx, i.Config, listed.Clients, env.Stdout)
	return i, account, err
}

type signInList struct {
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*signInList) Needs() target.Needs { return target.Needs{} }

// Run prints nothing if there is no provider and nobody is revoked.
func (c *signInList) Run(ctx context.Context, env target.Env) error {
	i, account, err := openAccount(ctx, c.InstallationFlags, env, "")
	if err != nil {
		return err
	}
	providers, err := account.List(ctx)
	if err != nil {
		return err
	}
	env.Record(cli.Object{"providers": providers})
	return listRevoked(ctx, i, env)
}

type signInRemove struct {
	Issuer string   `help:"The provider's issuer." required:"" placeholder:"URL"`
	Group  []string `help:"Remove only this group. Can be repeated." sep:"none" placeholder:"GROUP" xor:"revoke"`
	Revoke bool     `help:"Also revoke the provider's sessions, like \"admin sign-in revoke\"." xor:"revoke"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*signInRemove) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*signInRemove) Help() string {
	return "Roles are not deleted, and active sessions remain valid unless you specify --revoke. The provider does " +
		"not have to be reachable."
}

// Run removes groups or the provider.
func (c *signInRemove) Run(ctx context.Context, env target.Env) error {
	i, account, err := openAccount(ctx, c.InstallationFlags, env, c.Issuer)
	if err != nil {
		return err
	}
	if c.Group != nil {
		err = account.RemoveGroups(ctx, c.Issuer, c.Group)
	} else {
		err = account.Remove(ctx, c.Issuer)
	}
	revoke := &signInRevoke{Issuer: c.Issuer, Removed: true}
	switch missing := errors.Is(err, signinadmin.ErrNotFound); {
	case missing && c.Revoke: // an earlier command may have removed the provider and left its sessions
		return cli.Hinted(fmt.Errorf("%w; no sessions were revoked", err), revoke.command())
	case missing:
		return cli.Hinted(err, "keyward admin sign-in list")
	case c.Revoke: // even after an error, because the provider may be gone. It comes last, because it may end the caller's session.
		if failed := revoke.revoke(ctx, i, env.Stdout); failed != nil {
			return cli.Hinted(errors.Join(err, failed), revoke.command())
		}
	case err != nil:
	case c.Group != nil:
		_, err = fmt.Fprintln(env.Stdout, "Active sessions remain valid. To revoke them: "+
			"keyward admin sign-in revoke --role ROLE")
	default:
		_, err = fmt.Fprintf(env.Stdout, "Active sessions remain valid and can create more sessions. To revoke them: %s\n", revoke.command())
	}
	return err
}
