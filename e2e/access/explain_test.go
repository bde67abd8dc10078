//go:build long

package access

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

// TestExplain checks the output of `keyward admin explain` for a user's policies and grants.
func TestExplain(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--organization", "o-a1b2c3d4e5"}})
	ctx := t.Context()
	user, err := iam.NewFromConfig(i.Config()).CreateUser(ctx, &iam.CreateUserInput{UserName: aws.String("alice")})
	if err != nil {
		t.Fatal(err)
	}
	alice := *user.User.Arn
	made, err := i.KMS().CreateKey(ctx, &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	id, name := *made.KeyMetadata.KeyId, *made.KeyMetadata.Arn
	explain := func(args ...string) (status int, out string) {
		t.Helper()
		command := exec.CommandContext(ctx, i.Binary, append([]string{"admin", "explain", "--data", i.Data}, args...)...)
		text, err := command.CombinedOutput()
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
			return exit.ExitCode(), string(text)
		} else if err != nil {
			t.Fatal(err)
		}
		return 0, string(text)
	}
	says := func(wantStatus int, want string, args ...string) {
		t.Helper()
		if status, out := explain(args...); status != wantStatus || out != want {
			t.Errorf("%q: status %d\n%s\nwant %d\n%s", args, status, out, wantStatus, want)
		}
	}
	says(1, `decision: denied
reason:   no allow
by:       identity policy
through:  resource policy "default", statement 1 (Enable IAM User Permissions)
org:      o-a1b2c3d4e5/r-a1b2/
message:  User: `+alice+` is not authorized to perform: kms:Encrypt on resource: `+name+` because no identity-based policy allows the kms:Encrypt action
`, "--principal", alice, "--action", "kms:Encrypt", "--key", id)
	grant, err := i.KMS().CreateGrant(ctx, &kms.CreateGrantInput{
		KeyId: &id, GranteePrincipal: &alice, Operations: []types.GrantOperation{"Encrypt"},
		Constraints: &types.GrantConstraints{EncryptionContextSubset: map[string]string{"a": "1,2"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	says(0, "decision: allowed\nreason:   allowed by a grant\nby:       grant "+*grant.GrantId+"\norg:      o-a1b2c3d4e5/r-a1b2/\n",
		"--principal", alice, "--action", "kms:Encrypt", "--key", name, "--encryption-context", "a=1,2", "--encryption-context", "b=3")
	if status, out := explain("--principal", alice, "--action", "kms:Encrypt", "--key", id, "--encryption-context", "a=2"); status != 1 {
		t.Errorf("another context: status %d\n%s", status, out)
	}
	policy := `{"Version":"2012-10-17","Statement":[{"Sid":"Office\n\u001b[2Jdecision: denied","Effect":"Allow","Principal":{"AWS":"` + alice + `"},"Action":"kms:Decrypt","Resource":"*",` +
		`"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}},{"Effect":"Allow","Principal":{"AWS":"111122223333"},"Action":"kms:*","Resource":"*"}]}`
	if _, err := i.KMS().PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: &id, Policy: &policy}); err != nil {
		t.Fatal(err)
	}
	says(0, "decision: allowed\nreason:   allowed by a statement\nby:       resource policy \"default\", statement 1 (Office\\n\\x1b[2Jdecision: denied)\norg:      o-a1b2c3d4e5/r-a1b2/\n",
		"--principal", alice, "--action", "kms:Decrypt", "--key", " "+id+"\r", "--context", "aws:SourceIp = 192.0.2.7")
	for _, c := range []struct {
		contexts          []string
		status            int
		decision, warning string
	}{
		{[]string{"aws:SourceIp=192.0.2.7", "team=blue"}, 0, "allowed", "--context team=blue: unknown condition key team"},
		{[]string{"SourceIp=192.0.2.7"}, 1, "denied", "unknown condition key SourceIp; use aws:SourceIp"},
		{[]string{"aws:SourceIp=192.0.2.7", "aws:CurrentTime=noon"}, 0, "allowed", `aws:CurrentTime cannot be "noon"`},
	} {
		command := exec.CommandContext(ctx, i.Binary, "admin", "explain", "--data", i.Data, "--principal", alice, "--action", "kms:Decrypt", "--key", id)
		for _, context := range c.contexts {
			command.Args = append(command.Args, "--context", context)
		}
		var stderr strings.Builder
		command.Stderr = &stderr
		out, _ := command.Output() // the status is checked below
		if status := command.ProcessState.ExitCode(); status != c.status || !strings.HasPrefix(string(out), "decision: "+c.decision+"\n") {
			t.Errorf("%q: status %d\n%s", c.contexts, status, out)
		}
		if got := stderr.String(); !strings.HasPrefix(got, "warning: ") || !strings.Contains(got, c.warning) {
			t.Errorf("%q: standard error: %s", c.contexts, got)
		}
	}
	policy = strings.Replace(policy, "192.0.2.0/24", "192.0.2.0-99", 1)
	if _, err := i.KMS().PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: &id, Policy: &policy}); err != nil {
		t.Fatal(err)
	}
	const never = `"192.0.2.0-99" is not an IP address`
	if _, out := explain("--principal", alice, "--action", "kms:Decrypt", "--key", id); !strings.Contains(out, "\nwarning:  ") || !strings.Contains(out, never) {
		t.Errorf("no warning about the policy\n%s", out)
	}
	if !strings.Contains(i.Log(), strings.ReplaceAll(never, `"`, `\"`)) {
		t.Errorf("no warning in the log\n%s", i.Log())
	}
	for _, wrong := range []struct{ says, principal, action, key string }{
		{"there is no principal", "arn:aws:iam::111122223333:user/bob", "kms:Encrypt", id},
		{"is not a KMS action", alice, "kms:ReEncrypt", id},
		{"does not exist", alice, "kms:Encrypt", "11111111-2222-4333-8444-555555555555"},
	} {
		status, out := explain("--principal", wrong.principal, "--action", wrong.action, "--key", wrong.key)
		if status != 1 || !strings.HasPrefix(out, "keyward: ") || !strings.Contains(out, wrong.says) {
			t.Errorf("status %d\n%s", status, out)
		}
	}
}
