package server

import (
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation/horizon"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/storage/sqlstore"
)

const (
	freezeSCP = `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}`
	freezeRCP = `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":["kms:*","sts:*"],"Resource":"*"}}`

	scpType = types.PolicyTypeServiceControlPolicy
	rcpType = types.PolicyTypeResourceControlPolicy
)

// platform is an installation with a team that has a key, which the management account may use too.
type platform struct {
	*lockSite
	api *organizations.Client
	key *string
}

func newPlatform(t *testing.T) *platform {
	p := &platform{lockSite: newLockSite(t)}
	p.api = organizations.NewFromConfig(p.adminConfig())

	shared := `{"Statement":{"Effect":"Allow","Action":"kms:*","Resource":"*","Principal":{"AWS":["` +
		strangerAccount + `","` + p.data.Home.Account + `"]}}}`
	p.key = must.Get(p.stranger.CreateKey(t.Context(), &kms.CreateKeyInput{Policy: &shared})).KeyMetadata.Arn
	return p
}

func (p *platform) createPolicy(kind types.PolicyType, name, content string) (*string, error) {
	out, err := p.api.CreatePolicy(p.Context(), &organizations.CreatePolicyInput{
		Type: kind, Name: &name, Description: aws.String(""), Content: &content,
	})
	if err != nil {
		return nil, err
	}
	return out.Policy.PolicySummary.Id, nil
}

func (p *platform) attach(policy *string, target string) error {
	_, err := p.api.AttachPolicy(p.Context(), &organizations.AttachPolicyInput{PolicyId: policy, TargetId: &target})
	return err
}

func (p *platform) detach(policy *string, target string) error {
	_, err := p.api.DetachPolicy(p.Context(), &organizations.DetachPolicyInput{PolicyId: policy, TargetId: &target})
	return err
}

func (p *platform) encrypt(as aws.Config) error {
	_, err := kms.NewFromConfig(as).Encrypt(p.Context(), &kms.EncryptInput{KeyId: p.key, Plaintext: []byte("text")})
	return err
}

func (p *platform) wantDenial(err error, text string) {
	p.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		p.Errorf("got %v, want a denial with %q", err, text)
	}
}

// repairSession returns the session with which an operator repairs the team's account.
func (p *platform) repairSession() aws.Config {
	return must.Get(p.openSession(p.adminConfig(), strangerAccount, must.Get(p.sealer.SealProof(strangerAccount))))
}

func TestGuardrailsBindCachedCredentials(t *testing.T) {
	p := newPlatform(t)
	ctx := t.Context()
	root := *must.Get(p.api.ListRoots(ctx, nil)).Roots[0].Id

	c := must.Get(sts.NewFromConfig(p.strangers).GetSessionToken(ctx, nil)).Credentials
	session := p.config(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken)
	key, secret, _, err := p.identity.CreateRootAccessKey(ctx, p.data.Event("RecoverAccess"), strangerAccount, false)
	must.Do(t, err)
	team := []aws.Config{p.strangers, session, p.config(key.AccessKeyID, string(secret.Expose()), "")}
	for _, caller := range append(team, p.adminConfig()) {
		must.Do(t, p.encrypt(caller))
	}

	scp := must.Get(p.createPolicy(scpType, "freeze", freezeSCP))
	must.Do(t, p.attach(scp, root))
	for _, caller := range team {
		p.wantDenial(p.encrypt(caller), "with an explicit deny in a service control policy: arn:aws:organizations::")
	}
	must.Do(t, p.attach(scp, p.data.Home.Account))
	must.Do(t, p.encrypt(p.adminConfig()))

	rcp := must.Get(p.createPolicy(rcpType, "freeze", freezeRCP))
	must.Do(t, p.attach(rcp, strangerAccount))
	p.wantDenial(p.encrypt(p.adminConfig()), "with an explicit deny in a resource control policy")

	_, err = sts.NewFromConfig(p.adminConfig()).AssumeRole(ctx, &sts.AssumeRoleInput{
		RoleArn: aws.String(arn.IAM(strangerAccount, "role/missing")), RoleSessionName: aws.String("test"),
	})
	p.wantDenial(err, "with an explicit deny in a resource control policy")

	must.Do(t, p.encrypt(p.repairSession()))
	examination := must.Get(p.openSession(p.adminConfig(), strangerAccount, nil))
	must.Get(kms.NewFromConfig(examination).ListKeys(ctx, nil))

	must.Do(t, p.detach(rcp, strangerAccount))
	harmless := strings.Replace(freezeSCP, `"Action":"*"`, `"Action":"iam:*"`, 1)
	must.Get(p.api.UpdatePolicy(ctx, &organizations.UpdatePolicyInput{PolicyId: scp, Content: &harmless}))
	must.Do(t, p.encrypt(session))
}

func (p *platform) corrupt(statement string) {
	db := must.Get(sql.Open("sqlite", "file:"+p.data.Dir.DatabasePath()+"?_pragma=busy_timeout(10000)"))
	must.Get(db.ExecContext(p.Context(), statement))
	must.Do(p, db.Close())
	p.identity.ForgetAll()
}

func TestRepairedAccountRecord(t *testing.T) {
	p := newPlatform(t)
	ctx, db := t.Context(), p.data.DB
	must.Get(p.api.CloseAccount(ctx, &organizations.CloseAccountInput{AccountId: aws.String(strangerAccount)}))

	loseClosure := func() (bad []sqlstore.BadRow) {
		p.corrupt(`UPDATE org_target SET closed_ms = 0`)
		must.Do(t, db.CheckRows(ctx, func(row sqlstore.BadRow) { bad = append(bad, row) }))
		return bad
	}
	record := func() *identity.Target { return must.Get(p.identity.Target(ctx, strangerAccount)) }

	must.Do(t, db.RemoveRows(ctx, nil, loseClosure()))
	if record().Closed.IsZero() {
		t.Fatal("removing the record has reopened the account")
	}

	until := time.Now().Add(24 * time.Hour)
	must.Do(t, db.AcceptRows(ctx, nil, loseClosure(), until))
	if !record().HoldsDeletions(until.Add(-time.Minute)) || record().HoldsDeletions(until.Add(time.Minute)) {
		t.Errorf("after accepting the record, it is %+v", record())
	}
}

func TestCorruptedGuardrailDenies(t *testing.T) {
	for name, statement := range map[string]string{
		"edited policy":  `UPDATE org_policy SET description = 'edited'`,
		"deleted policy": `DELETE FROM org_policy`,
		"edited target":  `UPDATE org_target SET scps = '["p-FullAWSAccess"]'`,
		"renamed target": `UPDATE org_target SET id = '999999999999'`,
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlatform(t)
			scp := must.Get(p.createPolicy(scpType, "no-iam", strings.Replace(freezeSCP, `"*"`, `"iam:*"`, 1)))
			must.Do(t, p.attach(scp, strangerAccount))
			must.Do(t, p.encrypt(p.strangers))

			p.corrupt(statement)
			if name == "edited target" { // the account counts as closed
				p.refusedWith("UnrecognizedClientException", p.encrypt(p.strangers))
			} else {
				p.wantDenial(p.encrypt(p.strangers), "service control policy")
			}
			must.Get(p.admin.ListKeys(t.Context(), nil))

			if strings.HasSuffix(name, "policy") {
				in := organizations.ListPoliciesForTargetInput{Filter: scpType, TargetId: aws.String(strangerAccount)}
				if listed := must.Get(p.api.ListPoliciesForTarget(t.Context(), &in)).Policies; len(listed) != 2 {
					t.Errorf("%d policies are listed, so the operator cannot find the corrupted one", len(listed))
				}

				must.Do(t, p.detach(scp, strangerAccount))
				must.Do(t, p.encrypt(p.strangers))
			}
		})
	}
}

func TestOrganizationNeedsInstallationWidePermission(t *testing.T) {
	p := newPlatform(t)
	ctx := t.Context()
	admin := p.adminConfig()

	in := &organizations.CreateAccountInput{AccountName: aws.String("search"), Email: aws.String("search@example.com")}
	account := *must.Get(p.api.CreateAccount(ctx, in)).CreateAccountStatus.AccountId
	if again := must.Get(p.api.CreateAccount(ctx, in)).CreateAccountStatus; again.State != types.CreateAccountStateFailed {
		t.Errorf("a repeated request is %s", again.State)
	}

	assume := func(as aws.Config) error {
		_, err := sts.NewFromConfig(as).AssumeRole(ctx, &sts.AssumeRoleInput{
			RoleArn: aws.String(arn.IAM(account, "role/OrganizationAccountAccessRole")), RoleSessionName: aws.String("test"),
		})
		return err
	}
	must.Do(t, assume(admin))

	_, developer := p.createUser(admin, "developer")
	p.putUserPolicy(admin, "developer", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)
	for _, caller := range []aws.Config{developer, p.strangers} {
		client := organizations.NewFromConfig(caller)
		must.Get(client.DescribeOrganization(ctx, nil))

		_, err := client.CloseAccount(ctx, &organizations.CloseAccountInput{AccountId: &account})
		p.refusedWith("AccessDeniedException", err)
		p.refusedWith("AccessDenied", assume(caller))
	}

	p.putUserPolicy(admin, "developer", `{"Effect":"Allow","Action":"sts:AssumeRole","Resource":"*"}`)
	must.Do(t, assume(developer))
}

func TestClosedAccountLosesNothing(t *testing.T) {
	p := newPlatform(t)
	ctx := t.Context()
	const day = 24 * time.Hour

	doomed := must.Get(p.stranger.CreateKey(ctx, nil)).KeyMetadata.KeyId
	must.Get(p.stranger.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: doomed}))
	exists := func(after time.Duration) bool {
		rehearsal := horizon.RehearsalClock{Clock: p.clock, Horizon: p.horizon, Allowed: true}
		must.Do(t, rehearsal.Advance(ctx, p.data.Event("AdvanceClock"), after))
		must.Do(t, p.standalone.keys.Life.CatchUp(ctx))

		_, err := kms.NewFromConfig(p.repairSession()).DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: doomed})
		return err == nil
	}

	must.Get(p.api.CloseAccount(ctx, &organizations.CloseAccountInput{AccountId: aws.String(strangerAccount)}))
	p.refusedWith("UnrecognizedClientException", p.encrypt(p.strangers))
	p.refusedWith("AccessDeniedException", p.encrypt(p.adminConfig()))
	if !exists(100 * day) {
		t.Fatal("a key of a closed account was deleted")
	}

	var listed operator.ListEndingsOutput
	must.Do(t, operatorclient.New(p.adminConfig()).Call(ctx, "ListEndings", &operator.ListEndingsInput{}, &listed))
	if slices.ContainsFunc(listed.Endings, func(e operator.Ending) bool { return e.Kind == "key-deletion" }) {
		t.Error("a suspended deletion is announced")
	}

	in := operator.ReopenAccountInput{AccountId: aws.String(strangerAccount)}
	must.Do(t, operatorclient.New(p.adminConfig()).Call(ctx, "ReopenAccount", &in, nil))
	must.Do(t, p.encrypt(p.strangers))
	if !exists(6 * day) {
		t.Fatal("a key was deleted before its owner could cancel that")
	}
	if exists(2 * day) {
		t.Error("deletions do not resume")
	}
}

func TestControlPolicyErrors(t *testing.T) {
	p := newPlatform(t)
	ctx := t.Context()
	create := func(kind types.PolicyType, name, content string) error {
		_, err := p.createPolicy(kind, name, content)
		return err
	}
	remove := func(id *string) error {
		_, err := p.api.DeletePolicy(ctx, &organizations.DeletePolicyInput{PolicyId: id})
		return err
	}

	scp := must.Get(p.createPolicy(scpType, "freeze", freezeSCP))
	p.refusedWith("DuplicatePolicyException", create(scpType, "freeze", freezeSCP))
	p.refusedWith("MalformedPolicyDocumentException", create(rcpType, "freeze", freezeSCP))
	p.refusedWith("ConstraintViolationException", create(rcpType, "large", freezeRCP+strings.Repeat(" ", 5120)))
	p.refusedWith("PolicyTypeNotAvailableForOrganizationException", create(types.PolicyTypeTagPolicy, "tags", "{}"))

	unit := organizations.CreateOrganizationalUnitInput{Name: aws.String("unit"), ParentId: aws.String("r-1234")}
	_, err := p.api.CreateOrganizationalUnit(ctx, &unit)
	p.refusedWith("UnknownOperationException", err)

	full := aws.String("p-FullAWSAccess")
	p.refusedWith("TargetNotFoundException", p.attach(scp, "999999999999"))
	p.refusedWith("PolicyNotAttachedException", p.detach(scp, strangerAccount))
	p.refusedWith("ConstraintViolationException", p.detach(full, strangerAccount))
	p.refusedWith("InvalidInputException", p.detach(aws.String("p-RCPFullAWSAccess"), strangerAccount))
	p.refusedWith("InvalidInputException", remove(full))

	must.Do(t, p.attach(scp, strangerAccount))
	p.refusedWith("DuplicatePolicyAttachmentException", p.attach(scp, strangerAccount))
	p.refusedWith("PolicyInUseException", remove(scp))

	for _, name := range []string{"a", "b", "c", "d"} {
		must.Do(t, p.attach(must.Get(p.createPolicy(rcpType, name, freezeRCP)), strangerAccount))
	}
	p.refusedWith("ConstraintViolationException", p.attach(must.Get(p.createPolicy(rcpType, "e", freezeRCP)), strangerAccount))

	var listed int
	in := &organizations.ListPoliciesInput{Filter: rcpType, MaxResults: aws.Int32(4)}
	for pages := organizations.NewListPoliciesPaginator(p.api, in); pages.HasMorePages(); {
		listed += len(must.Get(pages.NextPage(ctx)).Policies)
	}
	if listed != 6 {
		t.Errorf("listed %d RCPs, want five and the managed one", listed)
	}
}

func TestReportsKnowGuardrails(t *testing.T) {
	p := newPlatform(t)
	ctx := t.Context()
	admin := p.adminConfig()
	teamAdmin := arn.User(strangerAccount, "admin")

	open := policyOf(statement("Allow", "*", "kms:*"))
	openKey := *must.Get(p.stranger.CreateKey(ctx, &kms.CreateKeyInput{Policy: &open})).KeyMetadata.Arn
	sharedByOperator := *must.Get(p.admin.CreateKey(ctx, &kms.CreateKeyInput{Policy: &open})).KeyMetadata.Arn
	access := func(key string) *operator.InventoryAccess {
		return p.accessByKey(operator.ListKeyInventoryInput{WithAccess: aws.Bool(true)})[key]
	}
	if len(access(*p.key).SharedWith) == 0 || len(access(openKey).SharedWith) == 0 {
		t.Fatal("the keys are not shared to begin with")
	}

	private := strings.Replace(freezeRCP, `"Resource"`,
		`"Condition":{"StringNotEquals":{"aws:PrincipalAccount":"${aws:ResourceAccount}"}},"Resource"`, 1)
	must.Do(t, p.attach(must.Get(p.createPolicy(rcpType, "private", private)), strangerAccount))
	for _, key := range []string{*p.key, openKey} {
		if got := access(key); len(got.SharedWith) > 0 || len(got.Principals) == 0 {
			t.Errorf("under an RCP for private keys, the report is %+v", got)
		}
	}

	root := *must.Get(p.api.ListRoots(ctx, nil)).Roots[0].Id
	scp := must.Get(p.createPolicy(scpType, "freeze", freezeSCP))
	must.Do(t, p.attach(scp, root))
	if got := access(openKey); len(got.Principals) > 0 {
		t.Errorf("a frozen team has access: %+v", got)
	}
	if len(access(sharedByOperator).SharedWith) == 0 {
		t.Error("the SCPs of other accounts hide that a key is open to them")
	}
	p.wantLocked(admin, operator.ListLockedKeysInput{})

	var explained operator.ExplainPermissionOutput
	in := operator.ExplainPermissionInput{PrincipalArn: &teamAdmin, ActionName: aws.String("kms:Encrypt"), KeyId: p.key}
	must.Do(t, operatorclient.New(admin).Call(ctx, "ExplainPermission", &in, &explained))
	if *explained.Allowed || !strings.Contains(*explained.By, *scp) {
		t.Errorf("the explanation names %s", *explained.By)
	}
}
