package server

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	ststypes "github.com/aws/aws-sdk-go-v2/service/sts/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// trustOf returns a trust policy for the users of an account.
func trustOf(account string, withTags bool) *string {
	actions := `"sts:AssumeRole"`
	if withTags {
		actions = `["sts:AssumeRole","sts:TagSession"]`
	}
	return new(policyOf(`{"Effect":"Allow","Principal":{"AWS":"` + account + `"},"Action":` + actions + `}`))
}

func (s *lockSite) createRole(as aws.Config, name string, trust *string, statements string) *iamtypes.Role {
	client := iam.NewFromConfig(as)
	in := &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: trust}
	role := must.Value(client.CreateRole(s.Context(), in))(s).Role

	must.Value(client.PutRolePolicy(s.Context(), &iam.PutRolePolicyInput{
		RoleName: &name, PolicyName: new("own"), PolicyDocument: new(policyOf(statements)),
	}))(s)
	return role
}

func (s *lockSite) withdrawSessionTags(as aws.Config, account, role string) {
	in := &iam.UpdateAssumeRolePolicyInput{RoleName: &role, PolicyDocument: trustOf(account, false)}
	must.Value(iam.NewFromConfig(as).UpdateAssumeRolePolicy(s.Context(), in))(s)
}

func (s *lockSite) sessionConfig(c *ststypes.Credentials) aws.Config {
	return s.config(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken)
}

func (s *lockSite) assume(as aws.Config, in sts.AssumeRoleInput) aws.Config {
	return s.sessionConfig(must.Value(sts.NewFromConfig(as).AssumeRole(s.Context(), &in))(s).Credentials)
}

func teamTag(value string) []ststypes.Tag { return []ststypes.Tag{{Key: new("team"), Value: &value}} }

const allowKMS = `{"Effect":"Allow","Action":"kms:*","Resource":"*"}`

// TestAccessReportOfPolicies shows that the report is no vaguer than necessary, which the property test
// cannot. The keys belong to the second account.
func TestAccessReportOfPolicies(t *testing.T) {
	s := newSiteWithoutKeys(t)
	const other = installation.DefaultAccount

	plain := s.createRole(s.strangers, "plain", trustOf(strangerAccount, false), allowKMS)
	s.createRole(s.strangers, "tagged", trustOf(strangerAccount, true), allowKMS)
	former := s.createRole(s.strangers, "former", trustOf(strangerAccount, true), allowKMS)
	s.assume(s.strangers, sts.AssumeRoleInput{RoleArn: former.Arn, RoleSessionName: new("job"), Tags: teamTag("a")})
	s.withdrawSessionTags(s.strangers, strangerAccount, "former")
	app := s.createRole(s.adminConfig(), "app", trustOf(other, false), allowKMS)

	expand := strings.NewReplacer(
		"OWN:", arn.IAM(strangerAccount, ""), "OTHER:", arn.IAM(other, ""),
		"JOB", arn.STS(strangerAccount, "assumed-role/plain/job"),
		"OWN", strangerAccount, "OTHER", other, "PLAIN_ID", *plain.RoleId, "APP_ID", *app.RoleId,
	)
	rule := func(effect, principal, condition string) string {
		const format = `{"Effect":%q,"Principal":{"AWS":%q},"Action":"kms:Decrypt","Resource":"*","Condition":{%s}}`
		return fmt.Sprintf(format, effect, principal, condition)
	}
	allow := func(principal, condition string) string { return rule("Allow", principal, condition) }
	except := func(principal, denied, condition string) string {
		return allow(principal, "") + "," + rule("Deny", denied, condition)
	}
	const roles = "OWN:role/former OWN:role/plain OWN:role/tagged"
	const owners = roles + " OWN:root OWN:user/admin"

	// A question mark stands for conditional access.
	cases := []struct{ statements, want string }{
		{allow("OWN", ""), owners},
		{allow("OTHER", ""), "OTHER:root"},
		{allow("OTHER:role/app", ""), "OTHER:role/app"},
		{allow("APP_ID", ""), "APP_ID"},
		{allow("*", ""), "* " + owners},

		// Conditions that keep a key private.
		{allow("*", `"StringEquals":{"kms:CallerAccount":"OWN"}`), owners},
		{allow("*", `"StringEquals":{"aws:ResourceAccount":"${aws:PrincipalAccount}"}`), owners},
		{allow("*", `"ArnLike":{"aws:PrincipalArn":"arn:*:iam::444455556666:role/*"}`), roles},
		{allow("*", `"StringLike":{"aws:userid":"PLAIN_ID:*"}`), "OWN:role/plain"},
		{allow("*", `"StringEquals":{"aws:PrincipalOrgID":"o-elsewhere1"}`), ""},
		{allow("*", `"StringEquals":{"kms:ViaService":"s3.us-east-1.amazonaws.com"}`), ""},
		{allow("OTHER", `"Bool":{"aws:MultiFactorAuthPresent":"true"}`), ""},
		{except("*", "*", `"StringNotEquals":{"aws:PrincipalAccount":"OWN"}`), owners},
		{except("OTHER", "OTHER", ""), ""},

		// Conditions on the callers of another account.
		{allow("*", `"StringEquals":{"kms:CallerAccount":"OTHER"}`), "OTHER:root"},
		{allow("*", `"StringLike":{"kms:CallerAccount":"1111*"}`), "*?"},
		{allow("*", `"ArnEquals":{"aws:PrincipalArn":"OTHER:role/app"}`), "OTHER:role/app"},
		{allow("*", `"ArnLike":{"aws:PrincipalArn":"OTHER:role/*"}`), "OTHER:root?"},
		{allow("OTHER", `"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:role/app"}`), "OTHER:root?"},
		{allow("OTHER", `"StringLike":{"aws:userid":"APP_ID:*"}`), "OTHER:root?"},
		{allow("OTHER", `"StringEquals":{"aws:PrincipalType":"AssumedRole"}`), "OTHER:root?"},
		{allow("OTHER:role/app", `"StringEquals":{"aws:PrincipalTag/team":"a"}`), "OTHER:role/app?"},

		// Denies that spare some.
		{except("OTHER", "*", `"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:root"}`), "OTHER:root?"},
		{except("OTHER", "*", `"ArnNotLike":{"aws:PrincipalArn":"OTHER:role/app"}`), "OTHER:role/app"},
		{except("OTHER", "OTHER:role/app", ""), "OTHER:root?"},
		{except("*", "OTHER", ""), "*? " + owners},
		{except("OWN:role/plain", "JOB", ""), "OWN:role/plain?"},
		{
			allow("OWN:role/plain", "") +
				`,{"Effect":"Deny","NotPrincipal":{"AWS":["OWN","OWN:role/plain","JOB"]},"Action":"kms:*","Resource":"*"}`,
			"JOB",
		},

		// Sessions. The root user and the administrator can create federated users with tags.
		{allow("OWN", `"StringEquals":{"aws:PrincipalTag/team":"a"}`), "OWN:role/former? OWN:role/tagged? OWN:root? OWN:user/admin?"},
		{allow("OWN", `"StringEquals":{"aws:userid":"PLAIN_ID:job"}`), "OWN:role/plain?"},
		{allow("OWN", `"Bool":{"aws:MultiFactorAuthPresent":"false"}`), roles + " OWN:root? OWN:user/admin?"},
	}
	keyARNs := make([]string, len(cases))
	for n, c := range cases {
		keyARNs[n] = s.createKey(s.strangers, expand.Replace(c.statements))
	}

	all := s.accessByKey(operator.ListKeyInventoryInput{WithAccess: new(true)})
	shared := s.accessByKey(operator.ListKeyInventoryInput{Shared: new(true)})
	for n, c := range cases {
		access := all[keyARNs[n]]
		decrypting := access.Who(func(p operator.InventoryPrincipal) string { return p.Decrypt })
		want := strings.Fields(expand.Replace(c.want))
		outsiders := slices.DeleteFunc(slices.Clone(want), func(name string) bool { return strings.Contains(name, strangerAccount) })

		text := func(names []string) string {
			return strings.ReplaceAll(strings.Join(names, " "), " (conditional)", "?")
		}
		if text(decrypting) != text(want) || text(access.Outsiders()) != text(outsiders) {
			t.Errorf("%s:\ngot  %q, shared with %q\nwant %q", c.statements, decrypting, access.Outsiders(), want)
		}
		if listed := shared[keyARNs[n]] != nil; listed != (len(outsiders) > 0) {
			t.Errorf("%s: listed as shared: %t", c.statements, listed)
		}
	}
}

// accessByKey returns the complete inventory of all accounts, by key ARN.
func (s *lockSite) accessByKey(in operator.ListKeyInventoryInput) map[string]*operator.InventoryAccess {
	list := s.inventory(s.adminConfig(), allKeys, in)
	if len(list.gaps) > 0 {
		s.Fatalf("the inventory has the gaps %q", list.gaps)
	}

	all := map[string]*operator.InventoryAccess{}
	for _, k := range list.keys {
		all[k.KeyArn] = k.Access
	}
	return all
}

// A real request skips the costly comparisons after a condition that it does not meet.
func TestAccessReportOfCostlyPolicy(t *testing.T) {
	s := newSiteWithoutKeys(t)
	long := strings.Repeat("${aws:PrincipalArn}", 500)
	costly := fmt.Sprintf(`{"Effect":"Allow","Principal":"*","Action":"kms:Encrypt","Resource":"*","Condition":{
		"StringEquals":{"aws:UserAgent":"none"},"StringLike":{"aws:PrincipalArn":"*?%s*"}}}`, long)
	role := s.createRole(s.adminConfig(), strings.Repeat("r", 64), trustOf(installation.DefaultAccount, false), allowKMS)
	key := s.teamKey("us-east-1", costly, statement("Allow", *role.Arn, "kms:Encrypt"))
	must.Do(t, s.encrypt(s.assume(s.adminConfig(), sts.AssumeRoleInput{RoleArn: role.Arn, RoleSessionName: new("job")}), key))

	access := s.accessByKey(operator.ListKeyInventoryInput{WithAccess: new(true)})[key]
	if !slices.Contains(access.SharedWith, *role.Arn) {
		t.Errorf("the key is shared with %q", access.SharedWith)
	}
}

func TestKeyReport(t *testing.T) {
	s := newSiteWithoutKeys(t)
	ctx := t.Context()
	admin := s.adminConfig()

	app := s.createRole(admin, "app", trustOf(installation.DefaultAccount, false), allowKMS)
	key := s.teamKey("eu-west-1", statement("Allow", *app.Arn, "kms:Encrypt"))
	team := inRegion(s.strangers, "eu-west-1")
	alias := &kms.CreateAliasInput{AliasName: new("alias/app"), TargetKeyId: &key}
	must.Value(kms.NewFromConfig(team).CreateAlias(ctx, alias))(t)

	session := s.assume(admin, sts.AssumeRoleInput{RoleArn: app.Arn, RoleSessionName: new("job")})
	must.Do(t, s.encrypt(team, key), s.encrypt(inRegion(session, "eu-west-1"), key))

	report := func(as aws.Config, name string) (out operator.GetKeyReportOutput, err error) {
		err = operatorclient.New(as).Call(ctx, "GetKeyReport", &operator.GetKeyReportInput{KeyId: &name}, &out)
		return out, err
	}
	refused := func(code string, as aws.Config, name string) {
		t.Helper()
		_, err := report(as, name)
		s.refusedWith(code, err)
	}

	_, auditor := s.createUser(admin, "auditor")
	s.putUserPolicy(admin, "auditor", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)
	refused("AccessDeniedException", auditor, key)
	refused("AccessDeniedException", s.strangers, s.createKey(admin, statement("Allow", "*", "kms:*")))

	s.putUserPolicy(admin, "auditor", `{"Effect":"Allow","Action":"keyward:ListInstallationKeys","Resource":"*"}`)
	refused("NotFoundException", auditor, "alias/app")
	refused("NotFoundException", auditor, "1234abcd-12ab-34cd-56ef-1234567890ab")

	aliasARN := arn.Scope{Account: strangerAccount, Region: "eu-west-1"}.Alias("alias/app")
	for _, name := range []string{key, path.Base(key), aliasARN} {
		got := must.Value(report(auditor, name))(t)
		if got.Key.KeyArn != key || got.Key.LastUse == nil || len(got.Key.Aliases) != 1 || len(got.Principals) != 3 {
			t.Errorf("%s: got %+v with %d principals", name, got.Key, len(got.Principals))
		}

		uses := map[string]int64{}
		for _, use := range got.Usage.Uses {
			uses[*use.PrincipalArn] += *use.Count
		}
		want := map[string]int64{"arn:aws:iam::111122223333:*": 1, arn.User(strangerAccount, "admin"): 1}
		if !maps.Equal(uses, want) {
			t.Errorf("%s: the uses are %v", name, uses)
		}
	}
}
