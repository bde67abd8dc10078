//go:build long

package commands

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/rogpeppe/go-internal/testscript"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	api "keyward/internal/operator"
)

// TestOperatorsCommands runs the scripts in testdata/operators on a running installation.
func TestOperatorsCommands(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	testscript.Run(t, testscript.Params{
		Dir: "testdata/operators",
		Setup: func(env *testscript.Env) error {
			env.Setenv("PATH", filepath.Dir(i.Binary)+":"+env.Getenv("PATH"))
			env.Setenv("KEYWARD_DATA", i.Data)
			return nil
		},
	})
}

// TestOperatorsCalls checks the permissions and events of the operators' API, and that it stores no new secret in clear.
func TestOperatorsCalls(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	admin := operatorclient.New(i.Config())
	const second = "444455556666"
	var made api.CreateAccountOutput
	if err := admin.Call(t.Context(), "CreateAccount", &api.CreateAccountInput{AccountId: aws.String(second)}, &made); err != nil {
		t.Fatal(err)
	}
	secretKey := *made.AccessKey.SecretAccessKey
	config := i.Config()
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, secretKey, "")
	stranger := config.Copy()
	alice := withUser(t, i, "alice")

	hsm := aws.String("hsm-abcdefghijk")
	for _, call := range []struct {
		operation string
		in        any
		stranger  string // error code for the administrator of the second account
	}{
		{"CreateAccount", &api.CreateAccountInput{AccountId: aws.String("777788889999")}, "AccessDeniedException"},
		{"ListAccounts", &api.ListAccountsInput{}, "AccessDeniedException"},
		{"OpenAccountSession", &api.OpenAccountSessionInput{AccountId: aws.String(second)}, "AccessDeniedException"},
		{"ListScopes", &api.ListScopesInput{}, ""},
		{"DeliverTrail", &api.DeliverTrailInput{}, "AccessDeniedException"},
		{"ReadTrail", &api.ReadTrailInput{}, "AccessDeniedException"},
		{"BeginBackup", &api.BeginBackupInput{}, "AccessDeniedException"},
		{"BackUpClusters", &api.BackUpClustersInput{}, "AccessDeniedException"},
		{"BeginContinuousBackup", &api.BeginContinuousBackupInput{Run: new("ABCDEFGH23"), Number: new(int64(1))}, "AccessDeniedException"},
		{"EndContinuousBackup", &api.EndContinuousBackupInput{Run: new("ABCDEFGH23"), Number: new(int64(1))}, "AccessDeniedException"},
		{"ReportContinuousBackups", &api.ReportContinuousBackupsInput{}, "AccessDeniedException"},
		{"EndBackup", &api.EndBackupInput{}, "AccessDeniedException"},
		{"AdvanceClock", &api.AdvanceClockInput{Seconds: aws.Int64(1)}, "AccessDeniedException"},
		{"ConfirmClock", &api.ConfirmClockInput{}, "AccessDeniedException"},
		{"PutEnclaveRoots", &api.PutEnclaveRootsInput{}, "AccessDeniedException"},
		{"ListEnclaveRoots", &api.ListEnclaveRootsInput{}, "AccessDeniedException"},
		{"AttestTestEnclave", &api.AttestTestEnclaveInput{PublicKey: []byte{1}}, "AccessDeniedException"},
		{"ListLostChanges", &api.ListLostChangesInput{}, "AccessDeniedException"},
		{"ConfirmLostChanges", &api.ConfirmLostChangesInput{LossId: aws.String("0123abcd")}, "AccessDeniedException"},
		{"GetClock", &api.GetClockInput{}, ""},
		{"ExplainPermission", &api.ExplainPermissionInput{
			PrincipalArn: aws.String("arn:aws:iam::111122223333:user/admin"), ActionName: aws.String("kms:ListKeys"),
		}, "AccessDeniedException"},
		{"ListEndingKeys", &api.ListEndingKeysInput{}, ""},
		{"ListEndings", &api.ListEndingsInput{}, ""},
		{"ListKeyAccess", &api.ListKeyAccessInput{KeyId: aws.String("1234abcd-12ab-34cd-56ef-1234567890ab")}, "NotFoundException"},
		{"ListLockedKeys", &api.ListLockedKeysInput{}, ""},
		{"ResetKeyPolicy", &api.ResetKeyPolicyInput{Request: []byte("none")}, "AccessDeniedException"},
		{"SetCiphertextFormat", &api.SetCiphertextFormatInput{KeyId: "alias/none", Format: "aws"}, "NotFoundException"},
		{"TraceCiphertext", &api.TraceCiphertextInput{Token: []byte("none")}, "AccessDeniedException"},
		{"ListUserActivity", &api.ListUserActivityInput{}, ""},
		{"ListAdministrators", &api.ListAdministratorsInput{}, ""},
		{"ListTrustedEntities", &api.ListTrustedEntitiesInput{}, ""},
		{"RevokeSessions", &api.RevokeSessionsInput{Person: aws.String("ada@example.com")}, ""},
		{"RevokeSessions", &api.RevokeSessionsInput{RoleName: aws.String("none")}, "NotFoundException"},
		{"ListRevokedPeople", &api.ListRevokedPeopleInput{}, ""},
		{"ReadmitPerson", &api.ReadmitPersonInput{Person: aws.String("ada@example.com")}, ""},
		{"ListSignInClients", &api.ListSignInClientsInput{}, ""},
		{"PutSignInClient", &api.PutSignInClientInput{Issuer: aws.String("none"), ClientId: aws.String("a"), Url: aws.String("none")}, "AccessDeniedException"},
		{"DeleteSignInClient", &api.DeleteSignInClientInput{ProviderId: aws.String("none")}, "AccessDeniedException"},
		{"PutIssuerAuthorities", &api.PutIssuerAuthoritiesInput{ProviderId: aws.String("none")}, "NotFoundException"},
		{"CheckIssuer", &api.CheckIssuerInput{ProviderId: aws.String("none")}, "NotFoundException"},
		{"FindKeys", &api.FindKeysInput{}, ""},
		{"ListKeyInventory", &api.ListKeyInventoryInput{}, ""},
		{"ListInstallationKeys", &api.ListKeyInventoryInput{}, "AccessDeniedException"},
		{"GetKeyReport", &api.GetKeyReportInput{KeyId: aws.String("alias/none")}, "AccessDeniedException"},
		{"CheckInstallation", &api.CheckInstallationInput{}, "AccessDeniedException"},
		{"ReplaceSecrets", &api.ReplaceSecretsInput{}, "AccessDeniedException"},
		{"ListSeals", &api.ListSealsInput{}, "AccessDeniedException"},
		{"DescribeInstallation", &api.DescribeInstallationInput{}, "AccessDeniedException"},
		{"GetActivity", &api.GetActivityInput{}, ""},
		{"DiagnoseScope", &api.DiagnoseScopeInput{}, ""},
		{"FindLastCopies", &api.FindLastCopiesInput{BackupIds: []string{"backup-abcdefghijk"}}, ""},
		{"GetOverload", &api.GetOverloadInput{}, ""},
		{"FindEvents", &api.FindEventsInput{}, ""},
		{"ExplainRefusal", &api.ExplainRefusalInput{AuthorizationId: aws.String("none")}, "ResourceNotFoundException"},
		{"GetHistory", &api.GetHistoryInput{}, ""},
		{"GetKeyUse", &api.GetKeyUseInput{KeyId: aws.String("alias/none")}, "NotFoundException"},
		{"GetHsmAuditLog", &api.GetHsmAuditLogInput{HsmId: hsm}, "NotFoundException"},
		{"AcceptExternalKey", &api.AcceptExternalKeyInput{KeyId: aws.String("alias/none")}, "NotFoundException"},
		{"AcceptHsmLoss", &api.AcceptHsmLossInput{HsmId: hsm}, "NotFoundException"},
		{"RestoreKeys", &api.RestoreKeysInput{ClusterId: aws.String("cluster-abcdefghijk"), Username: aws.String("admin"), Password: aws.String("password")}, "NotFoundException"},
		{"FindLostKeys", &api.FindLostKeysInput{ClusterId: aws.String("cluster-abcdefghijk")}, "NotFoundException"},
		{"ListOrphanedKeyMaterial", &api.ListOrphanedKeyMaterialInput{CustomKeyStoreId: aws.String("cks-1")}, "CustomKeyStoreNotFoundException"},
		{"DeleteOrphanedKeyMaterial", &api.DeleteOrphanedKeyMaterialInput{CustomKeyStoreId: aws.String("cks-1"), KeyArn: aws.String("none")}, "ValidationException"},
		{"FindKeyMaterial", &api.FindKeyMaterialInput{CustomKeyStoreId: aws.String("cks-1"), Filter: []byte("junk")}, "ValidationException"},
		{"BackUpKeyMaterial", &api.BackUpKeyMaterialInput{CustomKeyStoreId: aws.String("cks-1")}, "CustomKeyStoreNotFoundException"},
		{"CompareKeyMaterial", &api.CompareKeyMaterialInput{CustomKeyStoreId: aws.String("cks-1")}, "CustomKeyStoreNotFoundException"},
		{"TestKeyStore", &api.TestKeyStoreInput{CustomKeyStoreId: aws.String("cks-1")}, "CustomKeyStoreNotFoundException"},
		{"InspectHsmKeys", &api.InspectHsmKeysInput{ClusterId: aws.String("cluster-abcdefghijk")}, "NotFoundException"},
		{"LocateKey", &api.LocateKeyInput{Label: aws.String("tls")}, "AccessDeniedException"},
		{"ForgetBackupFiles", &api.ForgetBackupFilesInput{FileIds: aws.String(strings.Repeat("A", 26))}, "AccessDeniedException"},
		{"PurgeDeletedKeys", &api.PurgeDeletedKeysInput{}, "AccessDeniedException"},
		{"ListHsmUsers", &api.ListHsmUsersInput{ClusterId: aws.String("cluster-abcdefghijk")}, "NotFoundException"},
	} {
		if code := apitest.ErrorCode(t, operatorclient.New(alice).Call(t.Context(), call.operation, call.in, nil)); code != "AccessDeniedException" {
			t.Errorf("%s as a user without permissions: %q", call.operation, code)
		}
		if code := apitest.ErrorCode(t, operatorclient.New(stranger).Call(t.Context(), call.operation, call.in, nil)); code != call.stranger {
			t.Errorf("%s as the administrator of another account: %q, want %q", call.operation, code, call.stranger)
		}
	}

	var may api.GetCallerPermissionsOutput
	actions := &api.GetCallerPermissionsInput{Actions: []string{"iam:ListUsers", "keyward:ListAccounts", "keyward:GetClock"}}
	if err := operatorclient.New(stranger).Call(t.Context(), "GetCallerPermissions", actions, &may); err != nil || !slices.Equal(may.Denied, []string{"keyward:ListAccounts"}) {
		t.Errorf("the administrator of another account is denied %q: %v", may.Denied, err)
	}

	refuseToPromote(t, i, alice)
	listEndingKeys(t, i)
	findKeys(t, i, alice)
	listKeyAccess(t, i)
	listAccessOfOthers(t, i, stranger)
	listUserActivity(t, i)

	if got := apitest.Callers(t, i, "CreateAccount"); !slices.Equal(got, []string{
		"arn:aws:iam::111122223333:user/admin", "arn:aws:iam::111122223333:user/alice AccessDenied",
	}) {
		t.Errorf("the trail says of CreateAccount: %q", got)
	}
	i.Stop() // everything is on the disk
	if found := keywardtest.InFiles(t, i.Data, []byte(secretKey)); found != nil {
		t.Errorf("the new secret access key is in %v", found)
	}
	if strings.Contains(i.Log(), secretKey) {
		t.Error("the new secret access key is in the log")
	}
}

// refuseToPromote lets alice do everything outside of IAM. This must not suffice for an administrator's access key.
func refuseToPromote(t *testing.T, i *keywardtest.Installation, alice aws.Config) {
	t.Helper()
	_, err := iam.NewFromConfig(i.Config()).AttachUserPolicy(t.Context(), &iam.AttachUserPolicyInput{
		UserName: aws.String("alice"), PolicyArn: aws.String("arn:aws:iam::aws:policy/PowerUserAccess"),
	})
	if err == nil {
		_, err = iam.NewFromConfig(i.Config()).PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{
			UserName: aws.String("alice"), PolicyName: aws.String("powers"), PolicyDocument: aws.String(allowKeyward),
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	err = operatorclient.New(alice).Call(t.Context(), "CreateAccessKey", &api.CreateAccessKeyInput{
		UserName: aws.String("admin"), AccessKeyId: aws.String("AKIAEXAMPLEEXAMPLE01"), SecretAccessKey: aws.String("everybody-knows-this"),
	}, nil)
	if code := apitest.ErrorCode(t, err); code != "AccessDeniedException" {
		t.Errorf("an access key for the administrator: %v", err)
	}
}

// listEndingKeys reads the keys that will be deleted page by page. The primary key waits for its replica.
func listEndingKeys(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	keys := kms.NewFromConfig(i.Config())
	var want []string
	for _, days := range []int32{7, 8, 9, 7} {
		made, err := keys.CreateKey(t.Context(), &kms.CreateKeyInput{MultiRegion: aws.Bool(len(want) == 3)})
		if err == nil && len(want) == 3 {
			_, err = keys.ReplicateKey(t.Context(), &kms.ReplicateKeyInput{KeyId: made.KeyMetadata.KeyId, ReplicaRegion: aws.String("eu-west-1")})
		}
		if err == nil {
			_, err = keys.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: made.KeyMetadata.KeyId, PendingWindowInDays: &days})
		}
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, *made.KeyMetadata.KeyId)
	}
	var got []string
	for token := (*string)(nil); ; {
		var page api.ListEndingKeysOutput
		if err := operatorclient.New(i.Config()).Call(t.Context(), "ListEndingKeys", &api.ListEndingKeysInput{MaxResults: aws.Int64(1), NextToken: token}, &page); err != nil {
			t.Fatal(err)
		}
		for _, k := range page.Keys {
			got = append(got, *k.KeyId)
		}
		if token = page.NextToken; token == nil {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("keys that will be deleted: %q, want %q", got, want)
	}
}

// findKeys looks for keys as the administrator, and as alice, who may list keys but describe only some.
func findKeys(t *testing.T, i *keywardtest.Installation, alice aws.Config) {
	t.Helper()
	keys := kms.NewFromConfig(i.Config())
	ids := map[string]string{}
	for n, name := range []string{"c", "a", "b"} {
		made, err := keys.CreateKey(t.Context(), &kms.CreateKeyInput{
			Description: aws.String("Found " + name), Tags: []kmstypes.Tag{{TagKey: aws.String("team"), TagValue: aws.String([]string{"shop", "shop", "bank"}[n])}},
		})
		if err == nil {
			_, err = keys.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: aws.String("alias/found/" + name), TargetKeyId: made.KeyMetadata.KeyId})
		}
		if err != nil {
			t.Fatal(err)
		}
		ids[*made.KeyMetadata.KeyId] = name
	}
	find := func(as aws.Config, in api.FindKeysInput) (names string, hidden int64) {
		t.Helper()
		for {
			var page api.FindKeysOutput
			if err := operatorclient.New(as).Call(t.Context(), "FindKeys", &in, &page); err != nil {
				t.Fatal(err)
			}
			for _, k := range page.Keys {
				names += ids[*k.KeyId]
			}
			hidden = *page.Hidden
			if in.NextToken = page.NextToken; in.NextToken == nil {
				return names, hidden
			}
		}
	}
	one := aws.Int64(1)
	for _, c := range []struct {
		in   api.FindKeysInput
		want string
	}{
		{api.FindKeysInput{Text: aws.String("FOUND"), MaxResults: one}, "abc"},
		{api.FindKeysInput{Text: aws.String("found"), MaxResults: one, SortBy: aws.String("-Alias")}, "cba"},
		{api.FindKeysInput{Text: aws.String("found"), SortBy: aws.String("CreationDate")}, "cab"},
		{api.FindKeysInput{Text: aws.String("found bank")}, "b"},
		{api.FindKeysInput{Text: aws.String("alias/found/a")}, "a"},
		{api.FindKeysInput{Text: aws.String("alias")}, ""},
		{api.FindKeysInput{TagKey: aws.String("team"), TagValue: aws.String("shop"), KeyStates: []string{"Enabled", "Disabled"}}, "ac"},
		{api.FindKeysInput{TagKey: aws.String("team"), KeyStates: []string{"Disabled"}}, ""},
	} {
		if got, hidden := find(i.Config(), c.in); got != c.want || hidden != 0 {
			t.Errorf("%+v: %q, %d hidden; want %q", c.in, got, hidden, c.want)
		}
	}
	_, err := iam.NewFromConfig(i.Config()).PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{
		UserName: aws.String("alice"), PolicyName: aws.String("shop"),
		PolicyDocument: aws.String(`{"Version": "2012-10-17", "Statement": {"Effect": "Deny", "Action": "kms:DescribeKey", "Resource": "*",
			"Condition": {"StringNotEquals": {"aws:ResourceTag/team": "shop"}}}}`),
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, hidden := find(alice, api.FindKeysInput{Text: aws.String("found")}); got != "ac" || hidden != 5 { // also those of listEndingKeys
		t.Errorf("alice finds %q, and %d keys are hidden", got, hidden)
	}
}

// TestRecoverAccess deletes the last access key, and gets in again with `keyward admin recover`, while the installation runs and
// while it does not. --replace deletes the access keys of earlier recoveries, and none of users.
func TestRecoverAccess(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	config := i.Config()
	key, err := config.Credentials.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = iam.NewFromConfig(config).DeleteAccessKey(t.Context(), &iam.DeleteAccessKeyInput{UserName: aws.String("admin"), AccessKeyId: &key.AccessKeyID})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	const recover = `unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
head -c 32 /dev/urandom > other.key; chmod 600 other.key
fails keyward admin recover --seal-key other.key 2> refused
grep -q '^keyward: recovering access: the root key cannot be unlocked' refused
fails keyward admin recover --account 999999999999 2> refused
grep -q 'account 999999999999 does not exist' refused
keyward admin recover`
	const replace = `keyward admin recover --replace 2> replaced
grep -q 'deleted an access key' replaced`
	out := i.Shell(dir, `fails keyward admin list-accounts 2> refused
grep -q UnrecognizedClientException refused
grep -q "^hint: keyward admin recover --data $KEYWARD_DATA" refused
`+recover+`
. "$KEYWARD_DATA/env"
earlier=$AWS_ACCESS_KEY_ID
old="env AWS_ACCESS_KEY_ID=$earlier AWS_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY"
aws iam create-access-key --user-name admin >/dev/null
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
`+replace+`
fails $old aws sts get-caller-identity 2> refused
grep -q InvalidClientTokenId refused
grep -q "$earlier" replaced
. "$KEYWARD_DATA/env"
test "$(aws iam list-access-keys --query 'AccessKeyMetadata[].AccessKeyId' --output text)" = "$AWS_ACCESS_KEY_ID"
aws iam list-access-keys --user-name admin | grep -q AKIA
aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=RecoverAccess | grep -q "deletedAccessKeyIds.*$earlier"
keyward admin list-accounts`, "")
	if want := strings.Repeat(". "+i.Data+"/env\n", 2) + "111122223333  "; !strings.HasPrefix(out, want) {
		t.Errorf("while the installation runs: %q", out)
	}
	changeSeal(t, i)
	i.Stop()
	if out := i.Shell(dir, recover+"\n"+replace, ""); out != strings.Repeat(". "+i.Data+"/env\n", 2) {
		t.Errorf("while it does not run: %q", out)
	}
	i.Up() // reads DIR/env
	if err := operatorclient.New(i.Config()).Call(t.Context(), "ListAccounts", &api.ListAccountsInput{}, nil); err != nil {
		t.Error(err)
	}
	if got := apitest.Callers(t, i, "RecoverAccess"); len(got) != 4 {
		t.Errorf("the trail has %d recoveries, want 4", len(got))
	}
	key, err = i.Config().Credentials.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i.Stop()
	if found := keywardtest.InFiles(t, i.Data, []byte(key.SecretAccessKey)); !slices.Equal(found, []string{i.Data + "/env"}) {
		t.Errorf("the new secret access key is in %v", found)
	}
}

// changeSeal replaces DIR/seal.key while the installation runs. Later starts and commands need the new one.
func changeSeal(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	out := i.Shell(t.TempDir(), `keyward admin seal add --new-seal-key new.key 2> made
grep -q '^created new.key' made
keyward admin seal add --new-seal-key new.key
fails keyward admin seal remove 1 2> refused
grep -q '^hint: specify a seal other than the one you are removing, with --seal-key FILE' refused
keyward admin seal remove 1 --seal-key new.key --yes 2> copies
grep -q '^earlier copies of root.key and backups can still be unlocked' copies
fails keyward up --data "$KEYWARD_DATA" --listen 127.0.0.1:0 2> running
grep -q '^hint: stop the other process' running
cp -r "$KEYWARD_DATA" copy
fails keyward up --data copy --listen 127.0.0.1:0 2> refused
grep -q "the root key's seals are 2 (key file)$" refused
grep -q '^hint: specify one of these seals: keyward up --data copy --seal-key FILE' refused
echo 'a passphrase on paper' > paper; chmod 600 paper
keyward admin seal add --seal-key new.key --new-seal-passphrase-file paper
KEYWARD_SEAL_PASSPHRASE='a passphrase on paper' keyward admin seal remove 3 --seal-key new.key 2> copies
mv new.key "$KEYWARD_DATA/seal.key"
fails keyward admin seal remove 2 2> refused
grep -q '^hint: keyward admin seal add' refused
keyward admin seal list`, "")
	want := `added seal 2 (key file)
seal 2 (key file) already unlocks the root key
removed seal 1 (key file)
added seal 3 (passphrase)
removed seal 3 (passphrase)
2  key file (used by this command)
`
	if out != want {
		t.Errorf("%s, want %s", out, want)
	}
}

// withUser creates a user without permissions and returns a configuration with its access key.
func withUser(t *testing.T, i *keywardtest.Installation, name string) aws.Config {
	t.Helper()
	directory := iam.NewFromConfig(i.Config())
	if _, err := directory.CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name}); err != nil {
		t.Fatal(err)
	}
	made, err := directory.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &name})
	if err != nil {
		t.Fatal(err)
	}
	config := i.Config()
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	return config
}
