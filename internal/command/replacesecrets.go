package command

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/terminal"
	"keyward/internal/operator"
)

// replaceSecrets is `keyward admin replace-secrets`.
type replaceSecrets struct {
	installationFlags
	WithoutRotation bool `help:"Go on although the root key was not rotated since the last replacement."`
}

// Help implements kong.HelpProvider.
func (*replaceSecrets) Help() string {
	return "Replaces the CA of --tls-self-signed, the ACME account and certificate, and the key that signs the audit trail's digests. " +
		"Ends all sessions, and import tokens from before the last rotation of the root key. The installation must run, and needs no restart. " +
		"With --tls-self-signed, clients cannot connect until they have the new endpoint.crt."
}

// Run prints what was replaced, and what the operator must do next.
func (c *replaceSecrets) Run(ctx context.Context, env Env) error {
	var done operator.ReplaceSecretsOutput
	if err := c.callOnce(ctx, env, "replacing secrets", "ReplaceSecrets", &operator.ReplaceSecretsInput{WithoutRotation: &c.WithoutRotation}, &done); err != nil {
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
		return fmt.Errorf("old keys may still be valid at the ACME CA, so end them there: %s", terminal.Visible(strings.Join(done.LeftAtCA, "; ")))
	}
	return nil
}

func visible(text *string) string { return terminal.Visible(aws.ToString(text)) }

// replacedSecrets returns a line for each secret that was replaced.
func replacedSecrets(done *operator.ReplaceSecretsOutput) string {
	text := fmt.Sprintf("ended all sessions: %d\nreplaced the key of the trail's digests: %s\n", aws.ToInt64(done.EndedSessions), visible(done.TrailKey))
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
		say("The root key was not rotated first. A thief who has it can read the new secrets in a later copy of the database.")
	} else {
		say("The root key was last rotated at %s. If the theft was later, rotate it again and repeat this command.", done.Rotated.UTC().Format(time.RFC3339))
	}
	if old := done.OldAccessKeys; len(old) > 0 {
		say("These access keys are from before that rotation, and still work: %s. Delete them.", terminal.Visible(strings.Join(old, ", ")))
	}
	if other := done.OtherAccessKeys; len(other) > 0 {
		say("Check that you know these access keys, because a thief could create one until now: %s.", terminal.Visible(strings.Join(other, ", ")))
	}
	for _, provider := range done.ClientSecrets {
		say("The client secret at %s still works. Replace it there, and store the new one with keyward admin sign-in add --client-secret-file.", terminal.Visible(provider))
	}
	say("If you delete an access key, end its sessions before you go on: repeat this command with --without-rotation, which replaces everything again.")
	switch aws.ToString(done.Endpoint) {
	case operator.EndpointSelfSigned:
		say("Copy %s to every client, in place of the old one: in AWS_CA_BUNDLE, ca_bundle and trust stores. Restart programs that have read it.\n"+
			"Until then a client cannot connect, and trusts whoever has the old CA's key. Do not fetch the file through the endpoint.",
			cmp.Or(visible(done.AuthorityFile), "endpoint.crt from the --endpoint-dir of a node"))
	case operator.EndpointACME:
		say("Clients need no change. Those that do not check revocations accept the old certificate until it expires.")
	case operator.EndpointFiles:
		say("The files of --tls-cert and --tls-key have not changed. If they were stolen, replace them, and revoke the certificate.")
	}
	say("If you keep the output of \"keyward admin trail keys\", save it again. Make a new backup: older ones bring the old secrets back.")
	return b.String()
}
