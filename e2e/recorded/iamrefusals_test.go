//go:build long

package recorded

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
)

func compareStatements(c *comparison) {
	for _, wrong := range []struct{ what, statement, answer string }{
		{"a policy without statements", `[]`, "Syntax errors in policy."},
		{"a text as `Statement`", `"none"`, "Syntax errors in policy."},
		{"an unknown effect", `[{"Effect":"Maybe","Action":"s3:Get*","Resource":"*"}]`, "Syntax errors in policy."},
		{"a statement without actions", `[{"Effect":"Allow","Resource":"*"}]`, "Policy statement must contain actions."},
		{"a statement with a principal", `[{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"s3:Get*","Resource":"*"}]`, "Policy document should not specify a principal."},
	} {
		document := aws.String(`{"Version":"2012-10-17","Statement":` + wrong.statement + `}`)
		c.same(wrong.what, &iam.CreatePolicyInput{PolicyName: aws.String("wrong"), PolicyDocument: document}, "400 MalformedPolicyDocument: "+wrong.answer)
	}
	for _, kind := range []struct {
		name  string
		input any
	}{
		{"role", &iam.GetRolePolicyInput{RoleName: aws.String("crew"), PolicyName: aws.String("none")}},
		{"group", &iam.GetGroupPolicyInput{GroupName: aws.String("team"), PolicyName: aws.String("none")}},
	} {
		c.same("an unknown inline policy", kind.input, "404 NoSuchEntity: The "+kind.name+" policy with name none cannot be found.")
	}
	c.must(&iam.PutRolePolicyInput{RoleName: aws.String("Mixed"), PolicyName: aws.String("p"), PolicyDocument: aws.String(readS3)})
	c.same("a role with inline policies", &iam.DeleteRoleInput{RoleName: aws.String("Mixed")}, "409 DeleteConflict: Cannot delete entity, must delete policies first.")
}

// compareProtectedRole changes a service-linked role.
func compareProtectedRole(c *comparison) {
	role := aws.String("AWSServiceRoleForAutoScaling_suffix")
	protected := "400 UnmodifiableEntity: Cannot perform the operation on the protected role '" + *role + "' - this role is only modifiable by AWS"
	c.same("a service-linked role", &iam.DeleteRoleInput{RoleName: role}, protected)
	c.same("a service-linked role", &iam.DeleteRolePermissionsBoundaryInput{RoleName: role}, protected)
	c.same("a service-linked role", &iam.AttachRolePolicyInput{RoleName: role, PolicyArn: aws.String(policyARN + "own")}, protected)
	c.same("a service-linked role", &iam.PutRolePolicyInput{RoleName: role, PolicyName: aws.String("x"), PolicyDocument: aws.String(readS3)}, protected)
	c.same("a service-linked role", &iam.UpdateAssumeRolePolicyInput{RoleName: role, PolicyDocument: aws.String(trustEC2)}, protected)
	c.same("the description of a service-linked role", &iam.UpdateRoleInput{RoleName: role, Description: aws.String("new")}, `{}`)
}

func compareFullProvider(c *comparison) {
	provider := &iam.CreateOpenIDConnectProviderInput{Url: aws.String("https://full.example.com"), ThumbprintList: []string{strings.Repeat("b", 40)}}
	for i := range 100 {
		provider.ClientIDList = append(provider.ClientIDList, fmt.Sprint("client-", i))
	}
	url := *provider.Url
	arn := c.must(provider).(*iam.CreateOpenIDConnectProviderOutput).OpenIDConnectProviderArn
	c.same("the 101st client ID", &iam.AddClientIDToOpenIDConnectProviderInput{OpenIDConnectProviderArn: arn, ClientID: aws.String("another")},
		"409 LimitExceeded: Cannot exceed quota for ClientIdsPerOpenIdConnectProvider: 100")
	c.same("an existing URL", provider, "409 EntityAlreadyExists: Provider with url "+url+" already exists.")
	none := aws.String("arn:aws:iam::111122223333:oidc-provider/none.example.com")
	c.same("an unknown provider", &iam.AddClientIDToOpenIDConnectProviderInput{OpenIDConnectProviderArn: none, ClientID: aws.String("x")},
		"404 NoSuchEntity: OpenIDConnect Provider not found for arn "+*none)
}

// compareRefusals compares the reasons of refusals.
func compareRefusals(c *comparison) {
	allowExcept := func(user string) *string {
		return aws.String(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
			{"Effect":"Deny","Action":"iam:GetUser","Resource":"` + userARN + user + `"}]}`)
	}
	c.must(&iam.CreatePolicyInput{PolicyName: aws.String("limit"), PolicyDocument: allowExcept("bob")})
	caller := c.by(c.user("caller"))
	get := func(user string) *iam.GetUserInput { return &iam.GetUserInput{UserName: &user} }
	refused := func(user, reason string) string {
		return "403 AccessDenied: User: " + userARN + "caller is not authorized to perform: iam:GetUser on resource: user " + user + " " + reason
	}
	caller.same("a caller without permission", get("alice"), refused("alice", "because no identity-based policy allows the iam:GetUser action"))
	lacks := func(input any, resource string) {
		action := "iam:" + operationOf(input)
		caller.same("a caller without permission", input, "403 AccessDenied: User: "+userARN+"caller is not authorized to perform: "+action+" on resource: "+resource+
			" because no identity-based policy allows the "+action+" action")
	}
	lacks(&iam.ListUsersInput{}, userARN)
	lacks(&iam.ListAttachedRolePoliciesInput{RoleName: aws.String("crew")}, "role crew")
	c.must(&iam.PutUserPolicyInput{UserName: aws.String("caller"), PolicyName: aws.String("p"), PolicyDocument: allowExcept("alice")})
	caller.same("a user that the caller's policy denies", get("alice"), refused("alice", "with an explicit deny in an identity-based policy"))
	c.must(&iam.PutUserPermissionsBoundaryInput{UserName: aws.String("caller"), PermissionsBoundary: aws.String(policyARN + "limit")})
	c.must(&iam.AttachUserPolicyInput{UserName: aws.String("caller"), PolicyArn: aws.String(policyARN + "limit")})
	caller.same("a user that the caller's managed policy denies", get("bob"), refused("bob", "with an explicit deny in an identity-based policy: "+policyARN+"limit"))
	c.must(&iam.DetachUserPolicyInput{UserName: aws.String("caller"), PolicyArn: aws.String(policyARN + "limit")})
	caller.same("a user that the caller's permissions boundary denies", get("bob"), refused("bob", "with an explicit deny in a permissions boundary: "+policyARN+"limit"))
}

func compareAccessKeys(c *comparison) {
	name := aws.String("Mixed")
	key := c.must(&iam.CreateAccessKeyInput{UserName: name}).(*iam.CreateAccessKeyOutput).AccessKey
	c.same("an unused key", &iam.GetAccessKeyLastUsedInput{AccessKeyId: key.AccessKeyId},
		`{"UserName": "Mixed", "AccessKeyLastUsed": {"Region": "N/A", "ServiceName": "N/A"}}`)
	c.must(&iam.UpdateAccessKeyInput{UserName: name, AccessKeyId: key.AccessKeyId, Status: types.StatusTypeInactive})
	c.by(credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")).same("an inactive key", &iam.GetUserInput{},
		"403 InvalidClientTokenId: The security token included in the request is invalid.")
	unknown := aws.String("AKIAIOSFODNN7EXAMPLE")
	notFound := "404 NoSuchEntity: The Access Key with id " + *unknown + " cannot be found."
	c.same("an unknown key", &iam.DeleteAccessKeyInput{UserName: name, AccessKeyId: unknown}, notFound)
	c.same("an unknown key", &iam.UpdateAccessKeyInput{UserName: name, AccessKeyId: unknown, Status: types.StatusTypeInactive}, notFound)
}
