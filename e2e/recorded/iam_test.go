//go:build long

package recorded

import (
	"encoding/csv"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
)

const (
	userARN   = "arn:aws:iam::111122223333:user/"
	roleARN   = "arn:aws:iam::111122223333:role/"
	policyARN = "arn:aws:iam::111122223333:policy/"
	awsPolicy = "arn:aws:iam::aws:policy/"
	// reservedPolicy belongs to a service-linked role.
	reservedPolicy = awsPolicy + "aws-service-role/BatchServiceRolePolicy"

	trustEC2 = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"ec2.amazonaws.com"},"Action":"sts:AssumeRole"}]}`
	readS3   = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:Get*","Resource":"*"}]}`

	noARN   = "longpolicynamebutnoarn"
	badName = "It must contain only alphanumeric characters and/or the following: +=,.@_-"
)

func compareIAM(c *comparison) {
	c.must(&iam.CreateUserInput{UserName: aws.String("alice")})
	c.must(&iam.CreateGroupInput{GroupName: aws.String("team")})
	c.must(&iam.CreateRoleInput{RoleName: aws.String("crew"), AssumeRolePolicyDocument: aws.String(trustEC2)})
	c.must(&iam.CreatePolicyInput{PolicyName: aws.String("own"), PolicyDocument: aws.String(readS3)})
	compareRoles(c)
	compareTrust(c)
	compareLinkedRoles(c)
	compareUsers(c)
	compareNames(c)
	compareLengths(c)
	compareSizes(c)
	compareCase(c)
	compareStatements(c)
	compareProtectedRole(c)
	compareFullProvider(c)
	compareAccessKeys(c)
	compareRefusals(c)
	comparePolicies(c)
	compareAttachments(c)
	compareBoundaries(c)
	compareDocuments(c)
	compareProviders(c)
	compareTags(c)
	compareKeysAndCredentials(c)
	compareQuotas(c)
	compareAbsent(c)
}

func compareRoles(c *comparison) {
	name, path := aws.String("shown"), aws.String("/recorded/")
	common := `"Arn": "` + roleARN + `recorded/shown", "AssumeRolePolicyDocument": ` + trustEC2 + `,
		"CreateDate": "…", "Path": "/recorded/", "RoleId": "AROA…", "RoleName": "shown"`
	c.same("with a path and a tag", &iam.CreateRoleInput{
		RoleName: name, Path: path, AssumeRolePolicyDocument: aws.String(trustEC2), Tags: []types.Tag{{Key: aws.String("test"), Value: aws.String("value")}},
	}, `{"Role": {`+common+`, "Tags": [{"Key": "test", "Value": "value"}]}}`)
	c.same("a role that was never used", &iam.GetRoleInput{RoleName: name},
		`{"Role": {`+common+`, "MaxSessionDuration": 3600, "RoleLastUsed": {}, "Tags": [{"Key": "test", "Value": "value"}]}}`)
	c.same("by path", &iam.ListRolesInput{PathPrefix: path}, `{"IsTruncated": false, "Roles": [{`+common+`, "MaxSessionDuration": 3600}]}`)
	c.same("a role", &iam.UpdateRoleDescriptionInput{RoleName: name, Description: aws.String("new")},
		`{"Role": {`+common+`, "Description": "new", "Tags": [{"Key": "test", "Value": "value"}]}}`)
	c.same("an existing role", &iam.DeleteRoleInput{RoleName: name}, `{}`)
	c.same("a deleted role", &iam.GetRoleInput{RoleName: name}, "404 NoSuchEntity: The role with name shown cannot be found.")
	c.same("an existing name", &iam.CreateRoleInput{RoleName: aws.String("crew"), AssumeRolePolicyDocument: aws.String(trustEC2)},
		"409 EntityAlreadyExists: Role with name crew already exists.")
}

func compareTrust(c *comparison) {
	for _, trust := range []struct{ what, statement, reason string }{
		{"a trust policy that is no JSON", `{`, "This policy contains invalid Json"},
		{"a trust policy without statements", ``, "Policy has no statements"},
		{"a trust policy without principal", `{"Effect":"Allow","Action":"sts:AssumeRole"}`, "Missing required field Principal"},
		{"a trust policy with `Resource`", `{"Effect":"Allow","Principal":"*","Action":"sts:AssumeRole","Resource":"*"}`, "Has prohibited field Resource"},
		{"a trust policy that allows with `NotPrincipal`", `{"Effect":"Allow","NotPrincipal":{"AWS":"*"},"Action":"sts:AssumeRole"}`, "Allow with NotPrincipal is not allowed."},
		{"a trust policy that denies with `NotPrincipal`", `{"Effect":"Deny","NotPrincipal":{"AWS":"*"},"Action":"sts:AssumeRole"}`, "AssumeRole policy must not contain NotPrincipal field."},
		{"a trust policy for actions of other services", `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject"}`, "AssumeRole policy may only specify STS AssumeRole actions."},
	} {
		document := `{"Version":"2012-10-17","Statement":[` + trust.statement + `]}`
		c.same(trust.what, &iam.CreateRoleInput{RoleName: aws.String("none"), AssumeRolePolicyDocument: &document}, "400 MalformedPolicyDocument: "+trust.reason)
	}
	c.same("a trust policy", &iam.UpdateAssumeRolePolicyInput{RoleName: aws.String("crew"), PolicyDocument: aws.String(trustEC2)}, `{}`)
}

// compareLinkedRoles uses the list of recorded roles, which keyward is built with.
func compareLinkedRoles(c *comparison) {
	list, err := os.Open("../../internal/services/identity/iam/linkedroles.csv")
	if err != nil {
		c.Fatal(err)
	}
	defer list.Close() //nolint:errcheck // opened for reading
	rows, err := csv.NewReader(list).ReadAll()
	if err != nil {
		c.Fatal(err)
	}
	for _, row := range rows[1:] {
		compareLinkedRole(c, row[0], row[1], row[2], row[3] != "")
	}
	const batch, batchRole = "batch.amazonaws.com", "AWSServiceRoleForBatch"
	c.same("an existing role", &iam.CreateServiceLinkedRoleInput{AWSServiceName: aws.String(batch)},
		"400 InvalidInput: Service role name "+batchRole+" has been taken in this account, please try a different suffix.")
	c.same("an unknown service", &iam.CreateServiceLinkedRoleInput{AWSServiceName: aws.String("example")},
		"403 AccessDenied: example is not a valid AWS service name (Service Principal)")
	remove := &iam.DeleteServiceLinkedRoleInput{RoleName: aws.String(batchRole)}
	c.same("a service-linked role", remove, `{"DeletionTaskId": "task/aws-service-role/`+batch+`/`+batchRole+`/…"}`)
	c.must(&iam.CreateServiceLinkedRoleInput{AWSServiceName: aws.String(batch)})
	task := c.must(remove).(*iam.DeleteServiceLinkedRoleOutput).DeletionTaskId
	c.same("a deleted role", &iam.GetServiceLinkedRoleDeletionStatusInput{DeletionTaskId: task}, `{"Status": "SUCCEEDED"}`)
	c.same("a path of service-linked roles", &iam.CreateRoleInput{
		RoleName: aws.String("x"), Path: aws.String("/aws-service-role/x/"), AssumeRolePolicyDocument: aws.String(trustEC2),
	}, "400 InvalidInput: Paths beginning with '/aws-service-role' are reserved for AWS Service Linked Roles")
	c.same("a name of service-linked roles", &iam.CreateRoleInput{RoleName: aws.String("AWSServiceRoleForX"), AssumeRolePolicyDocument: aws.String(trustEC2)},
		"400 InvalidInput: Role name prefix AWSServiceRoleFor can only be used for AWS Service Linked Roles")
}

func compareLinkedRole(c *comparison, service, role, policy string, suffixed bool) {
	input := &iam.CreateServiceLinkedRoleInput{AWSServiceName: &service, CustomSuffix: aws.String("suffix")}
	if suffixed {
		role += "_suffix"
	} else {
		c.same("a suffix for a service whose role has none", input, "400 InvalidInput: Custom suffix is not allowed for …")
		input.CustomSuffix = nil
	}
	common := `"Arn": "` + roleARN + `aws-service-role/` + service + `/` + role + `", "CreateDate": "…", "Path": "/aws-service-role/` + service + `/",
		"RoleId": "AROA…", "RoleName": "` + role + `", "AssumeRolePolicyDocument": {"Version": "2012-10-17", "Statement": [
			{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "` + service + `"}}]}`
	c.must(input)
	c.same("service-linked roles", &iam.GetRoleInput{RoleName: &role}, `{"Role": {`+common+`, "MaxSessionDuration": 3600, "RoleLastUsed": {}}}`)
	c.same("service-linked roles", &iam.ListRolePoliciesInput{RoleName: &role}, `{"IsTruncated": false, "PolicyNames": []}`)
	c.same("service-linked roles", &iam.ListAttachedRolePoliciesInput{RoleName: &role},
		`{"IsTruncated": false, "AttachedPolicies": [{"PolicyArn": "`+awsPolicy+`aws-service-role/`+policy+`", "PolicyName": "`+policy+`"}]}`)
}

func compareUsers(c *comparison) {
	name := aws.String("shown")
	c.same("a name", &iam.CreateUserInput{UserName: name}, `{"User": {"Arn": "`+userARN+`shown", "CreateDate": "…", "Path": "/", "UserId": "AIDA…", "UserName": "shown"}}`)
	c.same("an existing name", &iam.CreateUserInput{UserName: name}, "409 EntityAlreadyExists: User with name shown already exists.")
	c.same("an existing name", &iam.CreateGroupInput{GroupName: aws.String("team")}, "409 EntityAlreadyExists: Group with name team already exists.")
	c.same("an unknown user", &iam.GetUserInput{UserName: aws.String("none")}, "404 NoSuchEntity: The user with name none cannot be found.")
	c.same("an unknown group", &iam.GetGroupInput{GroupName: aws.String("none")}, "404 NoSuchEntity: The group with name none cannot be found.")
	c.must(&iam.AddUserToGroupInput{UserName: name, GroupName: aws.String("team")})
	c.same("a group with users", &iam.DeleteGroupInput{GroupName: aws.String("team")}, "409 DeleteConflict: Cannot delete entity, must remove users from group first.")
}

func compareNames(c *comparison) {
	bad := aws.String("no space")
	c.same("a name with a space", &iam.CreateUserInput{UserName: bad}, "400 ValidationError: The specified value for userName is invalid. "+badName)
	c.same("a name with a space", &iam.CreateGroupInput{GroupName: bad}, "400 ValidationError: The specified value for groupName is invalid. "+badName)
	c.same("a name with a space", &iam.CreateRoleInput{RoleName: bad, AssumeRolePolicyDocument: aws.String(trustEC2)},
		"400 ValidationError: The specified value for roleName is invalid. "+badName)
	c.same("a name with a space", &iam.CreatePolicyInput{PolicyName: bad, PolicyDocument: aws.String(readS3)},
		"400 ValidationError: The specified value for policyName is invalid. "+badName)
	c.same("a path without slashes", &iam.CreateUserInput{UserName: aws.String("x"), Path: aws.String("division")},
		"400 ValidationError: The specified value for path is invalid. It must begin and end with / and contain only alphanumeric characters and/or / characters.")
	c.same("a path prefix without slash", &iam.ListUsersInput{PathPrefix: aws.String("division")}, "400 ValidationError: The specified value for pathPrefix "+
		"is invalid. It must begin with the / character and contain only alphanumeric characters and/or / characters.")
	c.same("a name of 65 characters", &iam.CreateUserInput{UserName: aws.String(strings.Repeat("x", 65))},
		"400 ValidationError: 1 validation error detected: Value at 'userName' failed to satisfy constraint: Member must have length less than or equal to 64")
}
