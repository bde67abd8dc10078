//go:build long

package commands

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os/exec"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/operation"
	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	api "keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/network/ec2client"
	"keyward/internal/storage/postgrestest"
)

const (
	tenantAccount = "444455556666"
	powerUser     = "arn:aws:iam::aws:policy/PowerUserAccess"
	// storedInvitation is what the console of 0.4.0 wrote for a colleague who reads.
	storedInvitation = `{"Version":"2012-10-17","Statement":[{"Sid":"ReadInConsole","Effect":"Allow",
		"Action":["keyward:Diagnose*","keyward:Explain*","keyward:Find*","keyward:Get*","keyward:List*"],"Resource":"*"}]}`
	allowKeyward = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"keyward:*","Resource":"*"}}`
	ownClusters  = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"keyward:*","Resource":"arn:aws:cloudhsm:*:111122223333:*"}}`
)

// TestPowers calls every row of the operators' API as each of AWS's managed policies and each kind of invited colleague. The inputs name the
// resources of another account.
func TestPowers(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("Node.js is not installed")
	}
	w := newPowersWorld(t)
	i := w.Installation
	callers := map[string]aws.Config{
		"stored-reader": withPermissions(t, i, "stored-reader", permission{PolicyDocument: storedInvitation}),
		"own-clusters":  withPermissions(t, i, "own-clusters", permission{PolicyDocument: ownClusters}),
		"named":         withPermissions(t, i, "named", permission{PolicyDocument: allowKeyward}, permission{PolicyArn: "arn:aws:iam::aws:policy/IAMFullAccess"}),
	}
	for policy := range identity.AWSPolicies {
		callers[path.Base(policy)] = withPermissions(t, i, path.Base(policy), permission{PolicyArn: policy})
	}
	for _, task := range []string{"use", "read", "administer"} {
		callers["invited-to-"+task] = withPermissions(t, i, "invited-to-"+task, invitation(t, task)...)
	}
	rows := api.API(&api.Groups{}).Rows
	for _, name := range []string{"CreateAccount", "ReadTrail", "BeginBackup", "RotateRootKey", "ForgetMachine", "ConfirmClock", "CreateAccessKey"} {
		if !slices.ContainsFunc(rows, func(row operation.Row) bool { return row.Name == name && !row.InAccount }) {
			t.Errorf("%s is no power", name)
		}
	}
	for name, config := range callers {
		t.Run(name, func(t *testing.T) {
			powerful := slices.Contains([]string{"AdministratorAccess", "invited-to-administer", "named"}, name)
			for _, row := range rows {
				if row.InAccount {
					w.checkInAccount(t, config, row, powerful)
				} else {
					w.checkPower(t, config, name, row, powerful)
				}
			}
		})
	}
	t.Run("own account", func(t *testing.T) {
		for _, name := range []string{"PowerUserAccess", "invited-to-read", "stored-reader"} {
			w.checkOwnWork(t, callers[name])
		}
		if err := operatorclient.New(callers["own-clusters"]).Call(t.Context(), "GetHsmAuditLog", &api.GetHsmAuditLogInput{HsmId: &w.ownHsm}, nil); err != nil {
			t.Error(err)
		}
	})
	t.Run("session", func(t *testing.T) { w.checkSession(t, callers["PowerUserAccess"]) })
}

// powersWorld is a node whose machine runs an HSM of the first account and one of another account.
type powersWorld struct {
	*keywardtest.Installation
	ownHsm, hsm, cluster, key string // all but ownHsm belong to the other account
}

func newPowersWorld(t *testing.T) *powersWorld {
	t.Helper()
	w := &powersWorld{Installation: keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{Machines: t.TempDir()})[0]}
	tenant := newTenant(t, w.Installation)
	w.key = doomedKey(t, tenant)
	_, w.ownHsm = w.newHsm(w.Config())
	w.cluster, w.hsm = w.newHsm(tenant)
	w.Await("both HSMs to answer", func() bool {
		return !slices.ContainsFunc([]string{w.ownHsm, w.hsm}, func(id string) bool {
			return operatorclient.New(w.Config()).Call(t.Context(), "GetHsmAuditLog", &api.GetHsmAuditLogInput{HsmId: &id}, nil) != nil
		})
	})
	return w
}

// newTenant creates a second account, and returns the configuration of its administrator.
func newTenant(t *testing.T, i *keywardtest.Installation) aws.Config {
	t.Helper()
	var made api.CreateAccountOutput
	config := i.Config()
	if err := operatorclient.New(config).Call(t.Context(), "CreateAccount", &api.CreateAccountInput{AccountId: new(tenantAccount)}, &made); err != nil {
		t.Fatal(err)
	}
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	return config
}

// doomedKey returns the ARN of a new key that will be deleted in a week.
func doomedKey(t *testing.T, config aws.Config) string {
	t.Helper()
	keys := kms.NewFromConfig(config)
	made, err := keys.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err == nil {
		_, err = keys.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: made.KeyMetadata.Arn, PendingWindowInDays: aws.Int32(7)})
	}
	if err != nil {
		t.Fatal(err)
	}
	return *made.KeyMetadata.Arn
}

// newHsm creates a cluster with an HSM in the zone of the first machine.
func (w *powersWorld) newHsm(config aws.Config) (cluster, hsm string) {
	w.T.Helper()
	var network ec2client.Subnets
	if err := ec2client.New(config).Call(w.T.Context(), "DescribeSubnets", nil, &network); err != nil {
		w.T.Fatal(err)
	}
	client, zone, subnets := cloudhsmv2.NewFromConfig(config), config.Region+"a", []string{}
	for _, s := range network.Items {
		if s.Zone == zone {
			subnets = append(subnets, s.ID)
		}
	}
	made, err := client.CreateCluster(w.T.Context(), &cloudhsmv2.CreateClusterInput{HsmType: new("hsm2m.medium"), Mode: hsmtypes.ClusterModeFips, SubnetIds: subnets})
	if err != nil {
		w.T.Fatal(err)
	}
	var added *cloudhsmv2.CreateHsmOutput
	w.Await("the cluster to accept an HSM", func() bool {
		added, err = client.CreateHsm(w.T.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: made.Cluster.ClusterId, AvailabilityZone: &zone})
		return err == nil
	})
	return *made.Cluster.ClusterId, *added.Hsm.HsmId
}

// permission is a managed or an inline policy.
type permission struct{ PolicyArn, PolicyName, PolicyDocument string }

// invitation returns the permissions that the console's code gives to an invited colleague.
func invitation(t *testing.T, task string) (all []permission) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "node", "--experimental-default-type=module", "--input-type=module", "--eval", `
		import { permissionsFor } from '../../internal/console/web/pages/access/invitationpolicy.js'
		console.log(JSON.stringify(permissionsFor('name', process.argv[1], '111122223333').map(({ input }) => input)))`, task).Output()
	if err := cmp.Or(err, json.Unmarshal(out, &all)); err != nil || len(all) == 0 {
		t.Fatalf("the invitation to %s is %q: %v", task, out, err)
	}
	return all
}

// withPermissions creates a user of the first account.
func withPermissions(t *testing.T, i *keywardtest.Installation, name string, permissions ...permission) aws.Config {
	t.Helper()
	config, directory := withUser(t, i, name), iam.NewFromConfig(i.Config())
	for _, p := range permissions {
		var err error
		if p.PolicyArn != "" {
			_, err = directory.AttachUserPolicy(t.Context(), &iam.AttachUserPolicyInput{UserName: &name, PolicyArn: &p.PolicyArn})
		} else {
			_, err = directory.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{
				UserName: &name, PolicyName: new(cmp.Or(p.PolicyName, "invitation")), PolicyDocument: &p.PolicyDocument,
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return config
}

// rawAnswer is the body of an answer.
type rawAnswer string

func (r *rawAnswer) UnmarshalJSON(text []byte) error {
	*r = rawAnswer(text)
	return nil
}

// call calls a row with a valid input. Members that have no sample here are absent.
func (w *powersWorld) call(t *testing.T, config aws.Config, row operation.Row) (answer rawAnswer, err error) {
	in := row.NewInput()
	for member, sample := range map[string]any{
		"HsmId": &w.hsm, "ClusterId": &w.cluster, "KeyId": &w.key, "PrincipalArn": new("arn:aws:iam::" + tenantAccount + ":user/admin"),
		"AccountId": new("777788889999"), "ActionName": new("kms:Encrypt"), "Seconds": new(int64(1)), "Machine": new("none"),
		"CustomKeyStoreId": new("cks-1234567890abcdef0"), "UserName": new("admin"), "Username": new("admin"), "Password": new("password"),
		"AccessKeyId": new("AKIAEXAMPLEEXAMPLE01"), "SecretAccessKey": new("everybody-knows-this"), "KeyMaterial": make([]byte, 32),
		"FileIds": new(strings.Repeat("A", 26)), "LossId": new("0123abcd"), "AuthorizationId": new("none"), "PublicKey": []byte{1}, "Proof": make([]byte, 32),
		"Exporter": new("siem"),
		"Run":      new("ABCDEFGHIJ"), "Number": new(int64(1)), "Request": []byte{1}, "Token": []byte{1},
	} {
		if field := reflect.ValueOf(in).Elem().FieldByName(member); field.IsValid() && field.Type() == reflect.TypeOf(sample) {
			field.Set(reflect.ValueOf(sample))
		}
	}
	err = operatorclient.New(config).Call(t.Context(), row.Name, in, &answer)
	return answer, err
}

// checkPower checks that the call, the console's question and `keyward admin explain` decide alike. Powerful callers only read.
func (w *powersWorld) checkPower(t *testing.T, config aws.Config, user string, row operation.Row, powerful bool) {
	t.Helper()
	action := "keyward:" + row.Name
	var may api.GetCallerPermissionsOutput
	err := operatorclient.New(config).Call(t.Context(), "GetCallerPermissions", &api.GetCallerPermissionsInput{Actions: []string{action}}, &may)
	if err != nil || slices.Contains(may.Allowed, action) != powerful {
		t.Errorf("GetCallerPermissions: %+v, %v", may, err)
	}
	var explained api.ExplainPermissionOutput
	err = operatorclient.New(w.Config()).Call(t.Context(), "ExplainPermission", &api.ExplainPermissionInput{
		PrincipalArn: new("arn:aws:iam::111122223333:user/" + user), ActionName: &action,
	}, &explained)
	if err != nil || *explained.Allowed != powerful {
		t.Fatalf("ExplainPermission for %s: allowed %t, %v", action, aws.ToBool(explained.Allowed), err)
	}
	if powerful && !row.ReadOnly {
		return
	}
	switch _, err := w.call(t, config, row); {
	case powerful && strings.Contains(fmt.Sprint(err), "perform: "+action):
		t.Errorf("%v", err)
	case !powerful && (apitest.ErrorCode(t, err) != "AccessDeniedException" || !strings.Contains(err.Error(), *explained.Message)):
		t.Errorf("%s: %v; want %s (a required member needs a sample in powersWorld.call)", row.Name, err, *explained.Message)
	}
}

// checkInAccount checks that a row that is no power reaches the other account only for powerful callers.
func (w *powersWorld) checkInAccount(t *testing.T, config aws.Config, row operation.Row, powerful bool) {
	t.Helper()
	if powerful && !row.ReadOnly {
		return
	}
	answer, err := w.call(t, config, row)
	if slices.Contains([]string{"GetHsmAuditLog", "AcceptHsmLoss", "ExplainPermission"}, row.Name) {
		if refused := slices.Contains([]string{"AccessDeniedException", "NotFoundException"}, apitest.ErrorCode(t, err)); refused == powerful {
			t.Errorf("%s in the other account: %v", row.Name, err)
		}
	}
	if row.Name == "GetHistory" || row.Name == "FindEvents" {
		return // the first account's own trail has the creation of the other account, and this test's calls
	}
	for _, theirs := range []string{tenantAccount, w.hsm, w.cluster, path.Base(w.key)} {
		if !powerful && strings.Contains(string(answer), theirs) {
			t.Errorf("%s shows %s: %s", row.Name, theirs, answer)
		}
	}
}

// checkOwnWork checks what the doctor and the console read about the caller's own account.
func (w *powersWorld) checkOwnWork(t *testing.T, config aws.Config) {
	t.Helper()
	if got := ask[api.ListMachinesOutput](t, config, "ListHsmMachines").Machines; len(got) != 1 || !slices.Equal(got[0].HsmIds, []string{w.ownHsm}) {
		t.Errorf("machines: %+v", got)
	}
	for name, in := range map[string]any{
		"GetHsmAuditLog":    &api.GetHsmAuditLogInput{HsmId: &w.ownHsm},
		"ExplainPermission": &api.ExplainPermissionInput{PrincipalArn: new("arn:aws:iam::111122223333:user/admin"), ActionName: new("kms:ListKeys")},
		"ListWarnings":      &api.ListWarningsInput{},
		"GetClock":          &api.GetClockInput{},
	} {
		if err := operatorclient.New(config).Call(t.Context(), name, in, nil); err != nil {
			t.Error(err)
		}
	}
}

// checkSession lets a caller without powers choose a session policy that names them.
func (w *powersWorld) checkSession(t *testing.T, config aws.Config) {
	t.Helper()
	made, err := sts.NewFromConfig(config).GetFederationToken(t.Context(), &sts.GetFederationTokenInput{Name: new("more"), Policy: new(allowKeyward)})
	if err != nil {
		t.Fatal(err)
	}
	c := made.Credentials
	config.Credentials = credentials.NewStaticCredentialsProvider(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken)
	ask[api.ClockOutput](t, config, "GetClock")
	err = operatorclient.New(config).Call(t.Context(), "ListAccounts", &api.ListAccountsInput{}, nil)
	if !strings.Contains(fmt.Sprint(err), "no identity-based policy allows the keyward:ListAccounts action by name") {
		t.Errorf("ListAccounts: %v", err)
	}
}

// TestHeldBackKeysOfOthers checks that warnings about the clock name another account's keys only to administrators.
func TestHeldBackKeysOfOthers(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	own, theirs := doomedKey(t, i.Config()), doomedKey(t, newTenant(t, i))
	developer, err := withPermissions(t, i, "developer", permission{PolicyArn: powerUser}).Credentials.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i.Stop()
	i = keywardtest.Start(t, keywardtest.Options{Data: i.Data, Args: []string{"--empty"}, Binary: keywardtest.WithWrongClock(t, i.Binary, 8*24*time.Hour)})
	as := fmt.Sprintf("AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s ", developer.AccessKeyID, developer.SecretAccessKey)
	for _, command := range []string{"keyward clock show 2>&1", "keyward doctor 2>&1 || true"} {
		i.Await("the administrator to see the key", func() bool { return strings.Contains(i.Shell(t.TempDir(), command, ""), theirs) })
		if said := i.Shell(t.TempDir(), as+command, ""); !strings.Contains(said, own) || strings.Contains(said, theirs) {
			t.Errorf("%s as a developer:\n%s", command, said)
		}
	}
}
