//go:build long

package keystore

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const (
	teamsPage      = "../../docs/operations/teams.md"
	guardrailsPage = "../../docs/operations/guardrails.md"

	accessRole          = "OrganizationAccountAccessRole"
	administratorAccess = "arn:aws:iam::aws:policy/AdministratorAccess"
)

// TestGuardrailRecipes applies the manual's accounts and guardrails with OpenTofu. The team "payments"
// then tries to get around them, with help from the team "search".
func TestGuardrailRecipes(t *testing.T) {
	plugins := terraformProvider(t)
	keywardtest.NeedTools(t)
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	// The accounts come first, so that some credentials and keys are older than the guardrails.
	o := newOrganization(t, plugins)
	payments := o.assume(o.Config(), o.payments, accessRole)
	search := o.assume(o.Config(), o.search, accessRole)
	callers := map[string]aws.Config{
		"an old session":    payments,
		"an old user":       o.newAdministrator(payments, "old"),
		"a root access key": o.rootUser(o.payments),
	}

	forbidden, allowed := o.forbiddenCalls(payments, search), o.allowedCalls()
	for name, call := range forbidden {
		if err := call(payments); isDenied(err) {
			t.Fatalf("%s is denied even without guardrails: %v", name, err)
		}
	}

	o.write("guardrails.tf", keywardtest.Blocks(t, guardrailsPage, "terraform", "hcl")[0].Text)
	o.tofu("apply -auto-approve")
	o.tofu("plan -detailed-exitcode")

	callers["a new user"] = o.newAdministrator(payments, "new")
	callers["a new session"] = o.assume(o.Config(), o.payments, accessRole)
	for who, caller := range callers {
		for name, call := range forbidden {
			if err := call(caller); !isDenied(err) {
				t.Errorf("%s with %s: got %v, want a denial", name, who, err)
			}
		}
		for name, call := range allowed {
			if err := call(caller); err != nil {
				t.Errorf("%s with %s: %v", name, who, err)
			}
		}
	}

	// Without the RCP on the root, only the freeze stops the other team.
	o.Shell(o.dir, `sed -i 's/"own-account", //' guardrails.tf`, "")
	callers["another team"] = search
	key := o.openKey(payments)
	wantAll := func(state string, want func(error) bool) {
		for who, caller := range callers {
			if err := o.encrypt(caller, key); !want(err) {
				t.Errorf("Encrypt with %s while the account is %s: %v", who, state, err)
			}
		}
	}

	o.tofu(`apply -auto-approve -var 'frozen=["` + o.payments + `"]'`)
	wantAll("frozen", isDenied)
	o.checkFrozen(payments, search)

	// This also lifts the freeze.
	o.tofu(`apply -auto-approve -var 'teams=["search"]'`)
	wantAll("closed", func(err error) bool {
		return isDenied(err) || errorCode(err) == "UnrecognizedClientException"
	})

	o.Shell(o.dir, "keyward admin reopen-account "+o.payments, "")
	wantAll("reopened", func(err error) bool { return err == nil })

	o.tofu("destroy -auto-approve")
}

// organization is an installation with the manual's two teams.
type organization struct {
	*keywardtest.Installation
	dir              string // OpenTofu's working directory
	payments, search string // account IDs
}

func newOrganization(t *testing.T, plugins string) *organization {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	o := &organization{Installation: i, dir: t.TempDir()}

	must.Do(t, os.CopyFS(o.dir, os.DirFS("testdata/guardrails")))
	writeRecipes(t, o.dir)
	o.write("teams.tf", keywardtest.Blocks(t, teamsPage, "terraform", "hcl")[0].Text)
	o.tofu("init -plugin-dir='" + plugins + "'")
	o.tofu("apply -auto-approve")

	var ids map[string]string
	must.Do(t, json.Unmarshal([]byte(o.tofu("output -json accounts")), &ids))
	o.payments, o.search = ids["payments"], ids["search"]

	profile := keywardtest.Blocks(t, teamsPage, "profile", "ini")[0].Text
	o.write("config", strings.ReplaceAll(profile, "444455556666", o.payments))
	o.Shell(o.dir, "AWS_CONFIG_FILE=config aws --profile payments iam get-role --role-name "+accessRole, "")
	return o
}

// writeRecipes saves the manual's policies under the names that it gives them.
func writeRecipes(t *testing.T, dir string) {
	names := []string{"waiting-period", "own-account", "regions", "freeze-principals", "freeze-resources"}
	for _, name := range names {
		text := keywardtest.Blocks(t, guardrailsPage, name, "json")[0].Text
		must.Do(t, os.WriteFile(filepath.Join(dir, name+".json"), []byte(text), 0o600))
	}
}

func (o *organization) write(name, text string) {
	must.Do(o.T, os.WriteFile(filepath.Join(o.dir, name), []byte(text), 0o600))
}

func (o *organization) tofu(arguments string) string {
	o.T.Helper()
	return o.Shell(o.dir, "TF_CLI_ARGS=-no-color TF_INPUT=0 tofu "+arguments, "")
}

// config returns the configuration of a caller, in a Region that the recipe allows.
func (o *organization) config(id, secret, token string) aws.Config {
	config := o.Config()
	config.Region = "eu-west-1"
	config.Credentials = credentials.NewStaticCredentialsProvider(id, secret, token)
	return config
}

func (o *organization) tryAssume(as aws.Config, account, role string) (*sts.AssumeRoleOutput, error) {
	return sts.NewFromConfig(as).AssumeRole(o.T.Context(), &sts.AssumeRoleInput{
		RoleArn: aws.String(arn.IAM(account, "role/"+role)), RoleSessionName: aws.String("test"),
	})
}

func (o *organization) assume(as aws.Config, account, role string) aws.Config {
	c := must.Get(o.tryAssume(as, account, role)).Credentials
	return o.config(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken)
}

func (o *organization) newAdministrator(as aws.Config, name string) aws.Config {
	ctx, client := o.T.Context(), iam.NewFromConfig(as)
	must.Get(client.CreateUser(ctx, &iam.CreateUserInput{UserName: &name}))
	must.Get(client.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{
		UserName: &name, PolicyArn: aws.String(administratorAccess),
	}))

	key := must.Get(client.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name})).AccessKey
	return o.config(*key.AccessKeyId, *key.SecretAccessKey, "")
}

func (o *organization) rootUser(account string) aws.Config {
	key := strings.Fields(o.Shell(o.dir, `exports=$(keyward admin recover --exports --account `+account+`)
		eval "$exports"
		echo "$AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY"`, ""))
	return o.config(key[0], key[1], "")
}

func (o *organization) createKey(as aws.Config, in *kms.CreateKeyInput) *string {
	return must.Get(kms.NewFromConfig(as).CreateKey(o.T.Context(), in)).KeyMetadata.Arn
}

// openKey creates a key whose policy allows everything to everyone.
func (o *organization) openKey(as aws.Config) *string {
	const policy = `{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"}}`
	return o.createKey(as, &kms.CreateKeyInput{Policy: aws.String(policy), MultiRegion: aws.Bool(true)})
}

func (o *organization) encrypt(as aws.Config, key *string) error {
	in := &kms.EncryptInput{KeyId: key, Plaintext: []byte("text")}
	return errorOf(kms.NewFromConfig(as).Encrypt(o.T.Context(), in))
}

func (o *organization) scheduleDeletion(as aws.Config, days *int32) error {
	in := &kms.ScheduleKeyDeletionInput{KeyId: o.openKey(as), PendingWindowInDays: days}
	return errorOf(kms.NewFromConfig(as).ScheduleKeyDeletion(o.T.Context(), in))
}

func (o *organization) replicate(as aws.Config, region string) error {
	in := &kms.ReplicateKeyInput{KeyId: o.openKey(as), ReplicaRegion: &region}
	return errorOf(kms.NewFromConfig(as).ReplicateKey(o.T.Context(), in))
}

// importMaterial has no valid token, so it fails after the authorization.
func (o *organization) importMaterial(as aws.Config, model types.ExpirationModelType, end *time.Time) error {
	return errorOf(kms.NewFromConfig(as).ImportKeyMaterial(o.T.Context(), &kms.ImportKeyMaterialInput{
		KeyId:       o.createKey(as, &kms.CreateKeyInput{Origin: types.OriginTypeExternal}),
		ImportToken: []byte("token"), EncryptedKeyMaterial: []byte("material"),
		ExpirationModel: model, ValidTo: end,
	}))
}

// calls are actions of an administrator of "payments". Each returns the error of its last step.
type calls map[string]func(as aws.Config) error

func (o *organization) forbiddenCalls(payments, search aws.Config) calls {
	ctx := o.T.Context()
	trust := aws.String(`{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
		"Principal": {"AWS": ["111122223333", "` + o.search + `"]}, "Action": "sts:AssumeRole"}}`)
	must.Get(iam.NewFromConfig(payments).CreateRole(ctx, &iam.CreateRoleInput{
		RoleName: aws.String("guest"), AssumeRolePolicyDocument: trust,
	}))

	assumeTrusting := func(as, outsider aws.Config, role string) error {
		must.Get(iam.NewFromConfig(as).UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{
			RoleName: &role, PolicyDocument: trust,
		}))
		return errorOf(o.tryAssume(outsider, o.payments, role))
	}
	elsewhere := func(as aws.Config) aws.Config {
		as.Region = "us-east-1"
		return as
	}
	oldKey := o.openKey(elsewhere(payments))

	return calls{
		"a short waiting period": func(as aws.Config) error { return o.scheduleDeletion(as, aws.Int32(29)) },
		"deleting imported key material": func(as aws.Config) error {
			key := o.createKey(as, &kms.CreateKeyInput{Origin: types.OriginTypeExternal})
			in := &kms.DeleteImportedKeyMaterialInput{KeyId: key}
			return errorOf(kms.NewFromConfig(as).DeleteImportedKeyMaterial(ctx, in))
		},
		"importing key material that expires": func(as aws.Config) error {
			return o.importMaterial(as, "", aws.Time(time.Now().Add(time.Hour)))
		},

		"sharing by key policy": func(as aws.Config) error { return o.encrypt(search, o.openKey(as)) },
		"sharing by grant": func(as aws.Config) error {
			key := o.createKey(as, nil)
			must.Get(kms.NewFromConfig(as).CreateGrant(ctx, &kms.CreateGrantInput{
				KeyId: key, GranteePrincipal: aws.String(arn.Root(o.search)),
				Operations: []types.GrantOperation{types.GrantOperationEncrypt},
			}))
			return o.encrypt(search, key)
		},
		"trusting another team": func(as aws.Config) error {
			return assumeTrusting(as, search, "guest")
		},
		"trusting the management account": func(as aws.Config) error {
			return assumeTrusting(as, o.Config(), "guest")
		},
		"opening the access role": func(as aws.Config) error {
			return assumeTrusting(as, search, accessRole)
		},

		"a new key in another Region": func(as aws.Config) error {
			return errorOf(kms.NewFromConfig(elsewhere(as)).CreateKey(ctx, nil))
		},
		"an old key in another Region": func(as aws.Config) error { return o.encrypt(elsewhere(as), oldKey) },
		"a replica in another Region":  func(as aws.Config) error { return o.replicate(as, "us-east-1") },
		"a backup in another Region": func(as aws.Config) error {
			in := &cloudhsmv2.CopyBackupToRegionInput{
				BackupId: aws.String("backup-abcdefghijk"), DestinationRegion: aws.String("us-east-1"),
			}
			return errorOf(cloudhsmv2.NewFromConfig(as).CopyBackupToRegion(ctx, in))
		},
	}
}

func (o *organization) allowedCalls() calls {
	return calls{
		"using a key": func(as aws.Config) error {
			return o.encrypt(as, o.createKey(as, nil))
		},
		"the default waiting period": func(as aws.Config) error {
			return o.scheduleDeletion(as, nil)
		},
		"a replica in an allowed Region": func(as aws.Config) error {
			return o.replicate(as, "eu-central-1")
		},
		"listing keys": func(as aws.Config) error {
			return errorOf(kms.NewFromConfig(as).ListKeys(o.T.Context(), nil))
		},
		"importing key material": func(as aws.Config) error {
			err := o.importMaterial(as, types.ExpirationModelTypeKeyMaterialDoesNotExpire, nil)
			if errorCode(err) == "InvalidImportTokenException" {
				return nil
			}
			return err
		},
	}
}

// checkFrozen checks that the team can neither get new credentials nor lift its guardrails.
func (o *organization) checkFrozen(payments, search aws.Config) {
	ctx := o.T.Context()
	detach := &organizations.DetachPolicyInput{PolicyId: aws.String("p-FullAWSAccess"), TargetId: &o.payments}
	user := &iam.CreateUserInput{UserName: aws.String("late")}

	for name, err := range map[string]error{
		"DetachPolicy": errorOf(organizations.NewFromConfig(payments).DetachPolicy(ctx, detach)),
		"CreateUser":   errorOf(iam.NewFromConfig(payments).CreateUser(ctx, user)),
		"AssumeRole":   errorOf(o.tryAssume(search, o.payments, "guest")),
	} {
		if !isDenied(err) {
			o.T.Errorf("%s in a frozen account: got %v, want a denial", name, err)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func errorCode(err error) string {
	if failure, ok := errors.AsType[smithy.APIError](err); ok {
		return failure.ErrorCode()
	}
	return ""
}

func isDenied(err error) bool { return strings.Contains(errorCode(err), "AccessDenied") }
