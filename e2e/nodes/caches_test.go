//go:build long

package nodes

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

var rounds = flag.Int("rounds", 3, "how often each permission is taken away and given back")

// bound is how long a node may use what another one has changed. Tests measure it until the beginning of a successful call. A busy machine
// cannot make that longer, because a node whose last poll is too old refuses calls.
const bound = time.Second

// permission can be taken away and given back at one node. use needs it, at any node.
type permission struct {
	name            string
	takeAway, allow func() error
	use             func(at *keywardtest.Installation) error
}

// TestPermissionsAtOtherNodes takes permissions away at one node and gives them back. The other node refuses calls within a second, and
// refuses no call after the permission was given.
func TestPermissionsAtOtherNodes(t *testing.T) {
	t.Parallel()
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	a, b := nodes[0], nodes[1]
	for _, p := range permissions(t, a) {
		t.Run(p.name, func(t *testing.T) {
			for range *rounds {
				if err := p.allow(); err != nil {
					t.Fatal(err)
				}
				for _, at := range []*keywardtest.Installation{b, a} {
					if _, refusal := p.try(t, at); refusal != nil {
						t.Fatalf("refused after it was allowed: %v", refusal)
					}
				}
				if err := p.takeAway(); err != nil {
					t.Fatal(err)
				}
				answered := time.Now()
				p.awaitRefusal(t, b, answered)
				if _, refusal := p.try(t, a); refusal == nil {
					t.Error("the node that took the permission away still gives it")
				}
			}
		})
	}
}

// awaitRefusal uses a permission until the node refuses it. No call may succeed that begins later than bound after takenAway.
func (p permission) awaitRefusal(t *testing.T, at *keywardtest.Installation, takenAway time.Time) {
	t.Helper()
	for {
		began, refusal := p.try(t, at)
		if refusal != nil {
			return
		}
		if late := began.Sub(takenAway); late > bound {
			t.Fatalf("used %v after it was taken away", late)
		}
	}
}

// try uses a permission until the node allows or refuses that, and returns when the last call began. If a poll is late, the node returns
// DependencyTimeoutException, which decides nothing. try then waits for a poll. A third timeout, or any other fault, ends the test.
func (p permission) try(t *testing.T, at *keywardtest.Installation) (began time.Time, refusal error) {
	t.Helper()
	for attempt := 1; ; attempt++ {
		began, refusal = time.Now(), p.use(at)
		api, answered := errors.AsType[smithy.APIError](refusal)
		if refusal == nil || answered && api.ErrorFault() != smithy.FaultServer {
			return began, refusal
		}
		if _, timedOut := errors.AsType[*types.DependencyTimeoutException](refusal); !timedOut || attempt == 3 {
			t.Fatal(refusal)
		}
		t.Logf("repeating a call: %v", refusal)
		at.Await("a poll", func() bool {
			_, err := at.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}) // waits for one, like all calls that show records
			return err == nil
		})
	}
}

// permissions makes keys and users at a node.
func permissions(t *testing.T, at *keywardtest.Installation) []permission {
	w := &world{t, at, iam.NewFromConfig(at.Config()), at.KMS()}
	key, other := w.key(), w.key()
	disable := func(id string) error {
		_, err := w.kms.DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &id})
		return err
	}
	if err := disable(other); err != nil {
		t.Fatal(err)
	}
	if _, err := w.kms.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: aws.String("alias/a"), TargetKeyId: &other}); err != nil {
		t.Fatal(err)
	}
	target := func(id string) func() error {
		return func() error {
			_, err := w.kms.UpdateAlias(t.Context(), &kms.UpdateAliasInput{AliasName: aws.String("alias/a"), TargetKeyId: &id})
			return err
		}
	}
	own := at.Config().Credentials
	all := []permission{
		{"alias", target(other), target(w.key()), encrypt(t, own, "alias/a")},
		{"key", func() error { return disable(key) }, func() error {
			_, err := w.kms.EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: &key})
			return err
		}, encrypt(t, own, key)},
		w.grant(), w.keyPolicy(), w.accessKey(), w.attachedPolicy(), w.role(),
		w.guardrail(), w.closedAccount(),
	}
	return all
}

// encrypt returns a use of a key with credentials.
func encrypt(t *testing.T, c aws.CredentialsProvider, key string) func(*keywardtest.Installation) error {
	return func(at *keywardtest.Installation) error {
		config := at.Config()
		config.Credentials = c
		_, err := kms.NewFromConfig(config).Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("attack at dawn")})
		return err
	}
}

// world makes records at one node.
type world struct {
	*testing.T
	at  *keywardtest.Installation
	iam *iam.Client
	kms *kms.Client
}

func (w *world) key() string {
	made, err := w.kms.CreateKey(w.Context(), &kms.CreateKeyInput{})
	if err != nil {
		w.Fatal(err)
	}
	return *made.KeyMetadata.Arn
}

// user makes a user with an access key and, unless it is empty, an allowed action.
func (w *world) user(name, action string) (arn, accessKey string, c aws.CredentialsProvider) {
	user, err := w.iam.CreateUser(w.Context(), &iam.CreateUserInput{UserName: &name})
	if err != nil {
		w.Fatal(err)
	}
	if action != "" {
		_, err := w.iam.PutUserPolicy(w.Context(), &iam.PutUserPolicyInput{
			UserName: &name, PolicyName: aws.String("p"), PolicyDocument: aws.String(allowing(action))})
		if err != nil {
			w.Fatal(err)
		}
	}
	key, err := w.iam.CreateAccessKey(w.Context(), &iam.CreateAccessKeyInput{UserName: &name})
	if err != nil {
		w.Fatal(err)
	}
	return *user.User.Arn, *key.AccessKey.AccessKeyId, credentials.NewStaticCredentialsProvider(*key.AccessKey.AccessKeyId, *key.AccessKey.SecretAccessKey, "")
}

// allowing returns an identity policy.
func allowing(action string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":%q,"Resource":"*"}]}`, action)
}

func (w *world) grant() permission {
	user, _, c := w.user("grantee", "")
	key, id := w.key(), ""
	return permission{"grant", func() error {
		_, err := w.kms.RevokeGrant(w.Context(), &kms.RevokeGrantInput{KeyId: &key, GrantId: &id})
		return err
	}, func() error {
		made, err := w.kms.CreateGrant(w.Context(), &kms.CreateGrantInput{
			KeyId: &key, GranteePrincipal: &user, Operations: []types.GrantOperation{types.GrantOperationEncrypt}})
		if err == nil {
			id = *made.GrantId
		}
		return err
	}, encrypt(w.T, c, key)}
}

func (w *world) keyPolicy() permission {
	user, _, c := w.user("named", "")
	key := w.key()
	before, err := w.kms.GetKeyPolicy(w.Context(), &kms.GetKeyPolicyInput{KeyId: &key})
	if err != nil {
		w.Fatal(err)
	}
	put := func(policy string) func() error {
		return func() error {
			_, err := w.kms.PutKeyPolicy(w.Context(), &kms.PutKeyPolicyInput{KeyId: &key, Policy: &policy})
			return err
		}
	}
	account := user[:len(user)-len("user/named")] + "root"
	return permission{"key policy", put(*before.Policy), put(fmt.Sprintf(`{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":{"AWS":%q},"Action":"kms:*","Resource":"*"},
		{"Effect":"Allow","Principal":{"AWS":%q},"Action":"kms:Encrypt","Resource":"*"}]}`, account, user)), encrypt(w.T, c, key)}
}

func (w *world) accessKey() permission {
	_, accessKey, c := w.user("employee", "kms:*")
	set := func(status iamtypes.StatusType) func() error {
		return func() error {
			_, err := w.iam.UpdateAccessKey(w.Context(), &iam.UpdateAccessKeyInput{
				UserName: aws.String("employee"), AccessKeyId: &accessKey, Status: status})
			return err
		}
	}
	return permission{"access key", set(iamtypes.StatusTypeInactive), set(iamtypes.StatusTypeActive), encrypt(w.T, c, w.key())}
}

func (w *world) attachedPolicy() permission {
	_, _, c := w.user("member", "")
	policy, err := w.iam.CreatePolicy(w.Context(), &iam.CreatePolicyInput{PolicyName: aws.String("p"), PolicyDocument: aws.String(allowing("kms:*"))})
	if err != nil {
		w.Fatal(err)
	}
	return permission{"attached policy", func() error {
		_, err := w.iam.DetachUserPolicy(w.Context(), &iam.DetachUserPolicyInput{UserName: aws.String("member"), PolicyArn: policy.Policy.Arn})
		return err
	}, func() error {
		_, err := w.iam.AttachUserPolicy(w.Context(), &iam.AttachUserPolicyInput{UserName: aws.String("member"), PolicyArn: policy.Policy.Arn})
		return err
	}, encrypt(w.T, c, w.key())}
}

// role is a role that is deleted and made again. Its sessions end with it.
func (w *world) role() permission {
	user, _, c := w.user("operator", "sts:AssumeRole")
	config, key, role := w.at.Config(), w.key(), aws.String("r")
	config.Credentials = c
	p := permission{name: "role"}
	p.allow = func() error {
		made, err := w.iam.CreateRole(w.Context(), &iam.CreateRoleInput{RoleName: role, AssumeRolePolicyDocument: aws.String(fmt.Sprintf(
			`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":%q},"Action":"sts:AssumeRole"}]}`, user))})
		if err != nil {
			return err
		}
		_, err = w.iam.PutRolePolicy(w.Context(), &iam.PutRolePolicyInput{RoleName: role, PolicyName: aws.String("p"), PolicyDocument: aws.String(allowing("kms:*"))})
		if err != nil {
			return err
		}
		s, err := sts.NewFromConfig(config).AssumeRole(w.Context(), &sts.AssumeRoleInput{RoleArn: made.Role.Arn, RoleSessionName: aws.String("session")})
		if err != nil {
			return err
		}
		p.use = encrypt(w.T, credentials.NewStaticCredentialsProvider(*s.Credentials.AccessKeyId, *s.Credentials.SecretAccessKey, *s.Credentials.SessionToken), key)
		return nil
	}
	p.takeAway = func() error {
		_, err := w.iam.DeleteRolePolicy(w.Context(), &iam.DeleteRolePolicyInput{RoleName: role, PolicyName: aws.String("p")})
		if err != nil {
			return err
		}
		_, err = w.iam.DeleteRole(w.Context(), &iam.DeleteRoleInput{RoleName: role})
		return err
	}
	use := func(at *keywardtest.Installation) error { return p.use(at) }
	return permission{p.name, p.takeAway, p.allow, use}
}
