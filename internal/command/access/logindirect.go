package access

import (
	"context"
	"fmt"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/login"
)

// signInDirectly completes the session as version 0.4.0 did: this machine gets the provider's tokens, and the server gets the ID token.
func (c *LoginCommand) signInDirectly(ctx context.Context, env cli.Env, p *profile, s *login.Session) (login.Caller, error) {
	if err := p.allowDirect(s); err != nil {
		return login.Caller{}, err
	}
	_, _ = fmt.Fprintf(env.Stderr, "%s will receive your ID token from %s. Stop now unless you trust this address.\n",
		s.Installation.Endpoint, terminal.Visible(s.Provider.Issuer))
	tokens, err := c.providerTokens(ctx, env, s.Provider, p.port)
	if err != nil {
		return login.Caller{}, err
	}
	person, err := s.Installation.Person(ctx, tokens.ID)
	if err != nil {
		return login.Caller{}, err
	}
	role, err := choose(ctx, env, "role", c.Role, person.Roles, func(r login.Role) []string { return []string{r.Name, r.ARN} })
	if err != nil {
		return login.Caller{}, err
	}
	s.RoleARN, s.SignedIn, s.RefreshToken = role.ARN, time.Now(), tokens.Refresh
	return login.Caller{Person: person.SessionName, Role: role.Name}, s.Assume(ctx, tokens.ID, person.SessionName)
}

// allowDirect returns an error if this machine has evidence that the server should not get the provider's token.
func (p *profile) allowDirect(s *login.Session) error {
	if p.indirect {
		return cli.Hinted(
			fmt.Errorf("%s requests your ID token from %s, "+
				"but earlier sign-ins with the profile %s did not share that token", s.Installation.Endpoint, s.Provider.Name, p.name),
			fmt.Sprintf("ask an administrator; only if the change is intended, delete the line %s in %s", signInSetting, terminal.Visible(p.file)),
		)
	}
	if profile, other := p.cache.SharingClient(s.Installation.Endpoint, s.Provider); other != "" {
		return cli.Hinted(
			fmt.Errorf("%s asks for a token that also works at %s, so it could impersonate you there", s.Installation.Endpoint, other),
			"check the URL; only if both addresses belong to your organization, first run: "+terminal.Command("keyward", "logout", "--profile", profile),
		)
	}
	return nil
}

// providerTokens lets the person sign in at the provider.
func (c *LoginCommand) providerTokens(ctx context.Context, env cli.Env, provider login.Provider, port uint16) (login.Tokens, error) {
	client, err := provider.Connect(ctx)
	if err != nil {
		return login.Tokens{}, err
	}
	switch remote := c.Remote; {
	case remote && !client.HasDeviceFlow():
		return login.Tokens{}, cli.Hinted(fmt.Errorf("%s does not offer the device flow", provider.Name), "forward a port with ssh -L 4767:127.0.0.1:4767, and use --port 4767 instead")
	case remote || !hasBrowser(env) && port == 0 && client.HasDeviceFlow():
		return client.SignInDevice(ctx, func(address, code string) {
			_, _ = fmt.Fprintf(env.Stderr, "To sign in with %s, open this page on any machine, and enter the code.\n\n  %s\n  %s\n\n",
				provider.Name, terminal.Visible(address), terminal.Visible(code))
		})
	}
	return client.SignInBrowser(ctx, port, showInBrowser(env, provider))
}
