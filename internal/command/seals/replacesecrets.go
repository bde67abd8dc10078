package seals

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/terminal"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// ReplaceSecrets is `keyward admin replace-secrets`.
type ReplaceSecrets struct {
	target.InstallationFlags
	WithoutRotation bool `help:"Continue even if the root key has not been rotated since the secrets were last replaced."`
}

// Needs implements target.Command.
func (*ReplaceSecrets) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*ReplaceSecrets) Help() string {
	return "Replaces the --tls-self-signed CA, the ACME account and certificate, and the audit log signing key. " +
		"Revokes all sessions, and all import tokens issued before the last root key rotation. keyward must be " +
		"running, and no restart is required. If you use --tls-self-signed, " +
		"clients cannot connect until they have the new endpoint.crt."
}

// Run prints what was replaced, and what the operator must do next.
func (c *ReplaceSecrets) Run(ctx context.Context, env target.Env) error {
	var done operator.ReplaceSecretsOutput
	if err := c.CallOnce(ctx, env, "replacing secrets", "ReplaceSecrets", &operator.ReplaceSecretsInput{WithoutRotation: &c.WithoutRotation}, &done); err != nil {
		return err
	}
	if _, err := fmt.Fprint(env.Stdout, replacedSecrets(&done)); err != nil {
		return err
	}
	_, _ = fmt.Fprint(env.Stderr, afterReplacement(&done))
	if done.Problem != nil {
		return fmt.Errorf("the endpoint's keys are not replaced yet; keyward keeps trying, and logs the result: %s", visible(done.Problem))
	}
	if len(done.LeftAtCA) > 0 {
		return fmt.Errorf("old keys may still be valid at the ACME CA, so revoke them there: %s", terminal.Visible(strings.Join(done.LeftAtCA, "; ")))
	}
	return nil
}

func visible(text *string) string { return terminal.Visible(aws.ToString(text)) }

// replacedSecrets returns a line for each secret that was replaced.
func replacedSecrets(done *operator.ReplaceSecretsOutput) string {
	text := fmt.Sprintf("revoked all sessions: %d\nreplaced the audit log signing key: %s\n", aws.ToInt64(done.EndedSessions), visible(done.TrailKey))
	switch endpoint := aws.ToString(done.Endpoint); {
	case done.Problem != nil:
	case endpoint == operator.EndpointSelfSigned:
		text += "replaced the endpoint's CA: SHA-256 " + visible(done.AuthorityHash) + "\n"
	case endpoint == operator.EndpointACME && len(done.LeftAtCA) > 0:
		text += "replaced the ACME account and certificate\n"
	case endpoint == operator.EndpointACME:
		text += "replaced the ACME account and certificate; the CA has deactivated and revoked the old ones\n"
	}
	return text
}

// afterReplacement returns the operator's next steps.
func afterReplacement(done *operator.ReplaceSecretsOutput) string {
	var b strings.Builder
	say := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	for _, warning := range done.SilentNodes {
		say("%s It also keeps the old secrets until it reaches the database.", terminal.Visible(warning))
	}
	if done.Rotated == nil {
		say("The root key was not rotated first. " +
			"An attacker who has it can read the new secrets in a later copy of the database.")
	} else {
		say("The root key was last rotated at %s. If the compromise happened later, "+
			"rotate it again and repeat this command.", done.Rotated.UTC().Format(time.RFC3339))
	}
	if old := done.OldAccessKeys; len(old) > 0 {
		say("These access keys were created before that rotation and still work: %s. Delete them.", terminal.Visible(strings.Join(old, ", ")))
	}
	if other := done.OtherAccessKeys; len(other) > 0 {
		say("Check that you recognize these access keys, because an attacker could have created them: %s.", terminal.Visible(strings.Join(other, ", ")))
	}
	for _, provider := range done.ClientSecrets {
		say("The client secret at %s still works. Replace it there, and store the new one with keyward admin sign-in add --client-secret-file.", terminal.Visible(provider))
	}
	say("If you delete an access key, revoke its sessions before you continue: repeat this command with " +
		"--without-rotation, which replaces everything again.")
	switch aws.ToString(done.Endpoint) {
	case operator.EndpointSelfSigned:
		say("Copy %s to every client, replacing the old certificate in AWS_CA_BUNDLE, ca_bundle and trust stores. "+
			"Restart applications that have loaded it.\n"+
			"Until then, clients cannot connect, and they trust anyone who has the old CA key. Do not download the "+
			"file through the endpoint.",
			cmp.Or(visible(done.AuthorityFile), "endpoint.crt from the --endpoint-dir of a node"))
	case operator.EndpointACME:
		say("No client changes are required. " +
			"Clients that do not check for revocation accept the old certificate until it expires.")
	case operator.EndpointFiles:
		say("The --tls-cert and --tls-key files have not changed. If they were stolen, replace them, " +
			"and revoke the certificate.")
	}
	say("If you saved the output of \"keyward admin trail keys\", export it again. Create a new backup: restoring an " +
		"older backup also restores the old secrets.")
	return b.String()
}
