package access

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
)

// IssuerCA is `keyward admin issuer-ca`.
type IssuerCA struct {
	Issuer string `help:"The URL of an identity provider of your account." required:"" placeholder:"URL"`
	File   string `help:"Trust the CAs in this PEM file for the provider. Replaces the stored CAs." xor:"change" placeholder:"FILE"`
	Remove bool   `help:"Remove the stored CAs, and trust only the system CAs and the provider's thumbprints." xor:"change"`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (c *IssuerCA) Needs() target.Needs {
	return target.Needs{Destructive: c.File != "" || c.Remove}
}

// Help implements kong.HelpProvider.
func (*IssuerCA) Help() string {
	return "Prints the provider's CAs, and fails if keyward cannot fetch the provider's signing keys. Changes take " +
		"effect immediately on all nodes."
}

// Run stores the change, if there is one, and then tries the provider.
func (c *IssuerCA) Run(ctx context.Context, env target.Env) error {
	authorities, err := readAuthorities("the provider's CA", c.File)
	if err != nil {
		return err
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	id, stored := new(identity.WithoutScheme(c.Issuer)), ""
	if c.File != "" || c.Remove {
		in := operator.PutIssuerAuthoritiesInput{ProviderId: id, Authorities: operation.Optional(authorities)}
		if err := i.Perform(ctx, "storing the provider's CAs", "PutIssuerAuthorities", &in, nil); err != nil {
			return err
		}
		stored = "the change is stored, but "
	}
	var out operator.CheckIssuerOutput
	if err := i.Perform(ctx, stored+"testing the provider failed", "CheckIssuer", &operator.CheckIssuerInput{ProviderId: id}, &out); err != nil {
		return err
	}
	env.Record(out)
	report := "The provider has no private CA.\n"
	if all, err := usertext.Certificates([]byte(aws.ToString(out.Authorities))); err == nil {
		report = ""
		for _, ca := range all {
			report += fmt.Sprintf("Trusted until %s: %s (%s)\n", ca.NotAfter.Format(time.DateOnly), terminal.Visible(ca.Subject.String()), oidc.Thumbprint(ca))
		}
	}
	if out.Problem == nil {
		report += "The installation has fetched the provider's keys.\n"
	}
	if _, err := fmt.Fprint(env.Stdout, report); err != nil || out.Problem == nil {
		return err
	}
	return fmt.Errorf("%sthe installation cannot fetch the provider's keys: %s", stored, terminal.Visible(*out.Problem))
}

// readAuthorities returns the certificates in a file as plain PEM, or "" without a file. So a private key in it is never sent.
func readAuthorities(what, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	saved, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("reading %s: %w", what, err)
	}
	all, err := usertext.Certificates(saved)
	if err != nil {
		return "", fmt.Errorf("reading %s in %s: %w", what, path, err)
	}
	return oidc.EncodeAuthorities(all), nil
}
