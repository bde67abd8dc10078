//go:build long

package recorded

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
)

func comparePolicies(c *comparison) {
	none, noPolicy := aws.String(policyARN+"none"), "404 NoSuchEntity: Policy "+policyARN+"none "
	c.same("a name and a document", &iam.CreatePolicyInput{PolicyName: aws.String("shown"), PolicyDocument: aws.String(readS3)}, `{"Policy": {
		"Arn": "`+policyARN+`shown", "AttachmentCount": 0, "CreateDate": "…", "DefaultVersionId": "v1", "IsAttachable": true, "Path": "/",
		"PermissionsBoundaryUsageCount": 0, "PolicyId": "ANPA…", "PolicyName": "shown", "UpdateDate": "…"}}`)
	c.same("a policy of the account", &iam.GetPolicyInput{PolicyArn: aws.String(policyARN + "shown")}, `{"Policy": {
		"Arn": "`+policyARN+`shown", "AttachmentCount": 0, "CreateDate": "…", "DefaultVersionId": "v1", "IsAttachable": true, "Path": "/",
		"PermissionsBoundaryUsageCount": 0, "PolicyId": "ANPA…", "PolicyName": "shown", "Tags": [], "UpdateDate": "…"}}`)
	c.same("an existing name", &iam.CreatePolicyInput{PolicyName: aws.String("shown"), PolicyDocument: aws.String(readS3)},
		"409 EntityAlreadyExists: A policy called shown already exists. Duplicate names are not allowed.")
	c.same("an unknown policy", &iam.GetPolicyInput{PolicyArn: none}, noPolicy+"was not found.")
	c.same("an unknown policy", &iam.DeletePolicyInput{PolicyArn: none}, noPolicy+"was not found.")
	c.same("an unknown policy", &iam.ListPolicyVersionsInput{PolicyArn: none}, noPolicy+"does not exist or is not attachable.")
	c.same("an unknown policy", &iam.CreatePolicyVersionInput{PolicyArn: none, PolicyDocument: aws.String(readS3)}, noPolicy+"does not exist or is not attachable.")
	c.same("an unknown policy", &iam.GetPolicyVersionInput{PolicyArn: none, VersionId: aws.String("v1")}, noPolicy+"version v1 does not exist or is not attachable.")
	c.same("an unknown policy", &iam.SetDefaultPolicyVersionInput{PolicyArn: none, VersionId: aws.String("v1")}, noPolicy+"version v1 does not exist or is not attachable.")
	c.same("an unknown version", &iam.GetPolicyVersionInput{PolicyArn: aws.String(policyARN + "own"), VersionId: aws.String("v9")},
		"404 NoSuchEntity: Policy "+policyARN+"own version v9 does not exist or is not attachable.")
	c.same("a version without `v`", &iam.GetPolicyVersionInput{PolicyArn: none, VersionId: aws.String("1")}, "400 ValidationError: 1 validation error detected: "+
		`Value at 'versionId' failed to satisfy constraint: Member must satisfy regular expression pattern: v[1-9][0-9]*(\.[A-Za-z0-9-]*)?`)
	c.same("the default version", &iam.DeletePolicyVersionInput{PolicyArn: aws.String(policyARN + "own"), VersionId: aws.String("v1")},
		"409 DeleteConflict: Cannot delete the default version of a policy.")
	c.same("no ARN", &iam.GetPolicyInput{PolicyArn: aws.String(noARN)}, "400 ValidationError: Invalid ARN:  Could not be parsed!")
	c.same("no ARN", &iam.ListEntitiesForPolicyInput{PolicyArn: aws.String(noARN)}, "400 ValidationError: Invalid ARN:  Could not be parsed!")
	c.differs("a policy of a service-linked role", &iam.GetPolicyInput{PolicyArn: aws.String(reservedPolicy)}, `{"Policy": {}}`,
		"404 NoSuchEntity: Policy "+reservedPolicy+" was not found.", "no AWS service uses a service-linked role in keyward")
}

func compareAttachments(c *comparison) {
	alice, team, crew := aws.String("alice"), aws.String("team"), aws.String("crew")
	bad, none, own := aws.String(noARN), aws.String(policyARN+"none"), aws.String(policyARN+"own")
	unattachable := "404 NoSuchEntity: Policy " + *none + " does not exist or is not attachable."
	c.same("no ARN", &iam.AttachUserPolicyInput{UserName: alice, PolicyArn: bad}, "400 ValidationError: ARN "+noARN+" is not valid.")
	c.same("no ARN", &iam.AttachGroupPolicyInput{GroupName: team, PolicyArn: bad}, "400 ValidationError: ARN "+noARN+" is not valid.")
	c.same("no ARN", &iam.AttachRolePolicyInput{RoleName: crew, PolicyArn: bad}, "400 ValidationError: ARN "+noARN+" is not valid.")
	const earlier, newer = "400 ValidationError: Invalid ARN:  Could not be parsed!", "keyward uses the message from a more recent AWS recording"
	c.differs("a malformed ARN (recorded in 2025)", &iam.AttachUserPolicyInput{UserName: alice, PolicyArn: bad}, earlier, "400 ValidationError: ARN "+noARN+" is not valid.", newer)
	c.differs("a malformed ARN (recorded in 2025)", &iam.AttachRolePolicyInput{RoleName: crew, PolicyArn: bad}, earlier, "400 ValidationError: ARN "+noARN+" is not valid.", newer)
	c.same("no ARN", &iam.DetachUserPolicyInput{UserName: alice, PolicyArn: bad}, "400 ValidationError: Invalid ARN:  Could not be parsed!")
	c.same("no ARN", &iam.DetachGroupPolicyInput{GroupName: team, PolicyArn: bad}, "400 ValidationError: Invalid ARN:  Could not be parsed!")
	c.same("no ARN", &iam.DetachRolePolicyInput{RoleName: crew, PolicyArn: bad}, "400 ValidationError: Invalid ARN:  Could not be parsed!")
	c.same("an unknown policy", &iam.AttachUserPolicyInput{UserName: alice, PolicyArn: none}, unattachable)
	c.same("an unknown policy", &iam.AttachRolePolicyInput{RoleName: crew, PolicyArn: none}, unattachable)
	c.same("a policy that is not attached", &iam.DetachUserPolicyInput{UserName: alice, PolicyArn: own}, "404 NoSuchEntity: Policy "+*own+" was not found.")
	c.same("a policy that is not attached", &iam.DetachRolePolicyInput{RoleName: crew, PolicyArn: own}, "404 NoSuchEntity: Policy "+*own+" was not found.")
	c.same("a policy of service-linked roles", &iam.AttachUserPolicyInput{UserName: alice, PolicyArn: aws.String(reservedPolicy)},
		"400 PolicyNotAttachable: Cannot attach AWS reserved policy to an IAM user.")
	c.same("a policy of service-linked roles", &iam.AttachRolePolicyInput{RoleName: crew, PolicyArn: aws.String(reservedPolicy)},
		"400 PolicyNotAttachable: Cannot attach AWS reserved policy to an IAM role.")
	c.same("a policy of the account", &iam.AttachRolePolicyInput{RoleName: crew, PolicyArn: own}, `{}`)
	c.same("a policy of the account", &iam.AttachUserPolicyInput{UserName: alice, PolicyArn: own}, `{}`)
	c.same("an attached policy", &iam.DeletePolicyInput{PolicyArn: own}, "409 DeleteConflict: Cannot delete a policy attached to entities.")
	c.same("a user with attached policies", &iam.DeleteUserInput{UserName: alice}, "409 DeleteConflict: Cannot delete entity, must detach all policies first.")
	c.same("a role with attached policies", &iam.DeleteRoleInput{RoleName: crew}, "409 DeleteConflict: Cannot delete entity, must detach all policies first.")
}

func compareBoundaries(c *comparison) {
	alice, crew, none := aws.String("alice"), aws.String("crew"), aws.String(policyARN+"none")
	c.same("no ARN", &iam.PutRolePermissionsBoundaryInput{RoleName: crew, PermissionsBoundary: aws.String(noARN)}, "400 InvalidInput: ARN "+noARN+" is not valid.")
	c.same("an ARN that is no policy's", &iam.PutRolePermissionsBoundaryInput{RoleName: crew, PermissionsBoundary: aws.String("arn:aws:iam::111122223333:not_a_policy/x")},
		"400 InvalidInput: ARN arn:aws:iam::111122223333:not_a_policy/x is not valid.")
	c.same("an unknown policy", &iam.PutRolePermissionsBoundaryInput{RoleName: crew, PermissionsBoundary: none},
		"404 NoSuchEntity: Scope ARN: "+*none+" does not exist or is not attachable.")
	c.same("an unknown permissions boundary", &iam.CreateUserInput{UserName: aws.String("x"), PermissionsBoundary: none},
		"404 NoSuchEntity: Scope ARN: "+*none+" does not exist or is not attachable.")
	c.same("a policy of service-linked roles", &iam.PutUserPermissionsBoundaryInput{UserName: alice, PermissionsBoundary: aws.String(reservedPolicy)},
		"400 PolicyNotAttachable: Cannot attach AWS reserved policy to an IAM user.")
	c.same("a policy of service-linked roles", &iam.PutRolePermissionsBoundaryInput{RoleName: crew, PermissionsBoundary: aws.String(reservedPolicy)},
		"400 PolicyNotAttachable: Cannot attach AWS reserved policy to an IAM role.")
	c.same("a user without one", &iam.DeleteUserPermissionsBoundaryInput{UserName: alice}, "404 NoSuchEntity: Principal AIDA… does not have scope")
	c.same("a role without one", &iam.DeleteRolePermissionsBoundaryInput{RoleName: crew}, "404 NoSuchEntity: Principal AROA… does not have scope")
	c.same("an unknown user", &iam.DeleteUserPermissionsBoundaryInput{UserName: aws.String("none")}, "404 NoSuchEntity: User none was not found.")
	c.same("a permissions boundary", &iam.CreateUserInput{UserName: aws.String("bounded"), PermissionsBoundary: aws.String(policyARN + "own")}, `{"User": {
		"Arn": "`+userARN+`bounded", "CreateDate": "…", "Path": "/", "UserId": "AIDA…", "UserName": "bounded",
		"PermissionsBoundary": {"PermissionsBoundaryArn": "`+policyARN+`own", "PermissionsBoundaryType": "Policy"}}}`)
}

func compareDocuments(c *comparison) {
	alice, name := aws.String("alice"), aws.String("encoded")
	put := func(document string) *iam.PutUserPolicyInput {
		return &iam.PutUserPolicyInput{UserName: alice, PolicyName: name, PolicyDocument: &document}
	}
	c.same("a policy that is no JSON", put("{"), "400 MalformedPolicyDocument: Syntax errors in policy.")
	old := aws.String(strings.Replace(readS3, `"Version":"2012-10-17",`, "", 1))
	const tooOld = "400 MalformedPolicyDocument: Policy document must be version 2012-10-17 or greater."
	c.same("a document without version", &iam.CreatePolicyInput{PolicyName: name, PolicyDocument: old}, tooOld)
	c.same("a document without version", &iam.CreatePolicyVersionInput{PolicyArn: aws.String(policyARN + "own"), PolicyDocument: old}, tooOld)
	escaped := strings.Replace(readS3, `"*"`, `"arn:aws:apigateway:us-east-1::/tags/arn%3Aaws%3Aapigateway%3Aus-east-1%3A%3A%2Frestapis%2Fx"`, 1)
	c.must(put(escaped))
	c.same("a document with escaped characters", &iam.GetUserPolicyInput{UserName: alice, PolicyName: name},
		`{"UserName": "alice", "PolicyName": "encoded", "PolicyDocument": `+escaped+`}`)
	c.same("an unknown inline policy", &iam.GetUserPolicyInput{UserName: alice, PolicyName: aws.String("none")},
		"404 NoSuchEntity: The user policy with name none cannot be found.")
}

func compareProviders(c *comparison) {
	none := aws.String("arn:aws:iam::111122223333:oidc-provider/none.example.com")
	create := func(url string, thumbprints int) *iam.CreateOpenIDConnectProviderInput {
		return &iam.CreateOpenIDConnectProviderInput{Url: &url, ThumbprintList: strings.Fields(strings.Repeat(strings.Repeat("b", 40)+" ", thumbprints))}
	}
	c.same("a URL without TLS", create("http://issuer.example.com", 1), "400 InvalidInput")
	c.same("six thumbprints", create("https://issuer.example.com", 6), "400 InvalidInput: Thumbprint list must contain fewer than 5 entries.")
	c.same("an unknown provider", &iam.GetOpenIDConnectProviderInput{OpenIDConnectProviderArn: none}, "404 NoSuchEntity: OpenIDConnect Provider not found for arn "+*none)
	c.same("an unknown provider", &iam.DeleteOpenIDConnectProviderInput{OpenIDConnectProviderArn: none}, "404 NoSuchEntity: OpenId connect Provider "+*none+" cannot be found.")
}

func compareTags(c *comparison) {
	twice := func(a, b string) []types.Tag {
		return []types.Tag{{Key: &a, Value: aws.String("1")}, {Key: &b, Value: aws.String("2")}}
	}
	c.same("the same key twice", &iam.TagUserInput{UserName: aws.String("alice"), Tags: twice("a", "A")},
		"400 InvalidInput: Duplicate tag keys found. Please note that Tag keys are case insensitive.")
	c.same("the same key twice", &iam.TagPolicyInput{PolicyArn: aws.String(policyARN + "own"), Tags: twice("a", "a")}, "400 InvalidInput: Duplicate tag keys found.")
}

func compareKeysAndCredentials(c *comparison) {
	alice := aws.String("alice")
	c.same("an unknown key", &iam.GetAccessKeyLastUsedInput{AccessKeyId: aws.String("AKIAIOSFODNN7EXAMPLE")},
		"403 AccessDenied: User: "+userARN+"… is not authorized to perform iam:GetAccessKeyLastUsed on resource: access key AKIAIOSFODNN7EXAMPLE")
	c.same("a user without password", &iam.GetLoginProfileInput{UserName: alice}, "404 NoSuchEntity: Login Profile for User alice cannot be found.")
	c.same("an unknown service", &iam.ListServiceSpecificCredentialsInput{UserName: alice, ServiceName: aws.String("nonexistentservice.amazonaws.com")},
		"404 NoSuchEntity: No such service nonexistentservice.amazonaws.com is supported for Service Specific Credentials")
	c.same("another service", &iam.ListServiceSpecificCredentialsInput{UserName: alice, ServiceName: aws.String("cassandra.amazonaws.com")},
		`{"ServiceSpecificCredentials": []}`)
}

func compareQuotas(c *comparison) {
	alice, own := aws.String("alice"), aws.String(policyARN+"own")
	for i := range 10 {
		group := aws.String(fmt.Sprint("group", i))
		c.must(&iam.CreateGroupInput{GroupName: group})
		c.must(&iam.AddUserToGroupInput{UserName: alice, GroupName: group})
	}
	c.same("the eleventh group", &iam.AddUserToGroupInput{UserName: alice, GroupName: aws.String("team")},
		"409 LimitExceeded: The maximum number of groups per user is exceeded for user: alice.")
	version := &iam.CreatePolicyVersionInput{PolicyArn: own, PolicyDocument: aws.String(readS3)}
	for range 4 {
		c.must(version)
	}
	c.same("the sixth version", version, "409 LimitExceeded: A managed policy can have up to 5 versions. Before you create a new version, you must delete an existing version.")
	c.must(&iam.CreateAccessKeyInput{UserName: alice})
	c.must(&iam.CreateAccessKeyInput{UserName: alice})
	c.same("the third access key", &iam.CreateAccessKeyInput{UserName: alice}, "409 LimitExceeded: Cannot exceed quota for AccessKeysPerUser: 2")
}

// compareAbsent has recorded answers of operations that keyward does not have.
func compareAbsent(c *comparison) {
	alice := aws.String("alice")
	absent := func(operation string) string {
		return "400 InvalidAction: keyward does not have the operation " + operation + " of iam."
	}
	c.differs("an unknown service", &iam.CreateServiceSpecificCredentialInput{UserName: alice, ServiceName: aws.String("none.amazonaws.com")},
		"404 NoSuchEntity: No such service none.amazonaws.com is supported for Service Specific Credentials", absent("CreateServiceSpecificCredential"),
		"keyward does not have these services")
	c.differs("a user's permissions", &iam.SimulatePrincipalPolicyInput{PolicySourceArn: aws.String(userARN + "alice"), ActionNames: []string{"s3:GetObject"}},
		`{"EvaluationResults": "…", "IsTruncated": false}`, absent("SimulatePrincipalPolicy"), "`keyward admin explain` also shows key policies and grants")
	c.same("a name", &iam.CreateInstanceProfileInput{InstanceProfileName: aws.String("x")}, `{"InstanceProfile": "…"}`)
}
