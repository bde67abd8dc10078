//go:build long

package recorded

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
)

// beyond returns the answer to a request whose member exceeds a limit. The answer does not repeat the value.
func beyond(member, constraint string) string {
	return "400 ValidationError: 1 validation error detected: Value at '" + member + "' failed to satisfy constraint: Member must have " + constraint
}

func compareLengths(c *comparison) {
	name := func(length int) *string { return aws.String(strings.Repeat("x", length)) }
	c.same("a name of 129 characters", &iam.CreateGroupInput{GroupName: name(129)}, beyond("groupName", "length less than or equal to 128"))
	c.same("a name of 129 characters", &iam.CreatePolicyInput{PolicyName: name(129), PolicyDocument: aws.String(readS3)},
		beyond("policyName", "length less than or equal to 128"))
	c.same("a path of 513 characters", &iam.CreateUserInput{UserName: name(5), Path: aws.String("/" + *name(511) + "/")}, beyond("path", "length less than or equal to 512"))
	c.same("a name of 65 characters", &iam.GetUserInput{UserName: name(65)}, "404 NoSuchEntity: The user with name "+*name(65)+" cannot be found.")
	c.same("a name with `/`", &iam.GetUserInput{UserName: aws.String("a/b")}, "400 ValidationError: The specified value for userName is invalid. "+badName)
	c.same("a name with `%`", &iam.PutRolePolicyInput{RoleName: aws.String("crew"), PolicyName: aws.String("a%2Fb"), PolicyDocument: aws.String(readS3)},
		"400 ValidationError: The specified value for policyName is invalid. "+badName)
	session := func(seconds int32) *iam.UpdateRoleInput {
		return &iam.UpdateRoleInput{RoleName: aws.String("crew"), MaxSessionDuration: &seconds}
	}
	c.same("sessions of 3599 seconds", session(3599), beyond("maxSessionDuration", "value greater than or equal to 3600"))
	c.same("sessions of 43201 seconds", session(43201), beyond("maxSessionDuration", "value less than or equal to 43200"))
	c.same("a description of 1001 characters", &iam.UpdateRoleInput{RoleName: aws.String("crew"), Description: name(1001)}, beyond("description", "length less than or equal to 1000"))
	var tags []types.Tag
	for i := range 51 {
		tags = append(tags, types.Tag{Key: aws.String(fmt.Sprint(i)), Value: aws.String("")})
	}
	c.same("51 tags", &iam.TagPolicyInput{PolicyArn: aws.String(policyARN + "own"), Tags: tags}, beyond("tags", "length less than or equal to 50"))
}

// sized returns a policy whose size without white space is as given, and some white space, also within a string.
func sized(length int) *string {
	const begin, end = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/`, `"}]}`
	return aws.String(" " + begin + strings.Repeat("k", length-len(begin+end)-1) + "  k" + end)
}

func compareSizes(c *comparison) {
	name := aws.String("sized")
	c.must(&iam.CreateUserInput{UserName: name})
	c.must(&iam.CreateGroupInput{GroupName: name})
	c.must(&iam.CreateRoleInput{RoleName: name, AssumeRolePolicyDocument: aws.String(trustEC2)})
	c.same("6144 characters without white space", &iam.CreatePolicyInput{PolicyName: name, PolicyDocument: sized(6144)}, `{"Policy": "…"}`)
	const quota = "409 LimitExceeded: Cannot exceed quota for PolicySize: 6144"
	c.same("6145 characters without white space", &iam.CreatePolicyInput{PolicyName: aws.String("larger"), PolicyDocument: sized(6145)}, quota)
	c.same("6145 characters without white space", &iam.CreatePolicyVersionInput{PolicyArn: aws.String(policyARN + "sized"), PolicyDocument: sized(6145)}, quota)

	user := func(policy string, length int) *iam.PutUserPolicyInput {
		return &iam.PutUserPolicyInput{UserName: name, PolicyName: &policy, PolicyDocument: sized(length)}
	}
	c.same("1000 characters without white space", user("a", 1000), `{}`)
	c.same("policies of 2048 characters together", user("b", 1048), `{}`)
	c.same("policies of 2049 characters together", user("b", 1049), "409 LimitExceeded: Maximum policy size of 2048 bytes exceeded for user sized")
	c.same("5121 characters without white space", &iam.PutGroupPolicyInput{GroupName: name, PolicyName: name, PolicyDocument: sized(5121)},
		"409 LimitExceeded: Maximum policy size of 5120 bytes exceeded for group sized")
	c.same("10241 characters without white space", &iam.PutRolePolicyInput{RoleName: name, PolicyName: name, PolicyDocument: sized(10241)},
		"409 LimitExceeded: Maximum policy size of 10240 bytes exceeded for role sized")
}

// compareCase compares names that differ from existing ones by case.
func compareCase(c *comparison) {
	name, other := aws.String("Mixed"), aws.String("mIXED")
	c.must(&iam.CreateUserInput{UserName: name})
	c.must(&iam.CreateGroupInput{GroupName: name})
	c.must(&iam.CreateRoleInput{RoleName: name, AssumeRolePolicyDocument: aws.String(trustEC2)})
	c.must(&iam.CreatePolicyInput{PolicyName: name, PolicyDocument: aws.String(readS3)})
	const differs = "an existing name with different capitalization"
	c.same(differs, &iam.CreateUserInput{UserName: other}, "409 EntityAlreadyExists: User with name mIXED already exists.")
	c.same(differs, &iam.CreateGroupInput{GroupName: other}, "409 EntityAlreadyExists: Group with name mIXED already exists.")
	c.same(differs, &iam.CreateRoleInput{RoleName: other, AssumeRolePolicyDocument: aws.String(trustEC2)}, "409 EntityAlreadyExists: Role with name mIXED already exists.")
	c.same(differs, &iam.CreatePolicyInput{PolicyName: other, PolicyDocument: aws.String(readS3)},
		"409 EntityAlreadyExists: A policy called mIXED already exists. Duplicate names are not allowed.")
	c.same(differs, &iam.GetUserInput{UserName: other}, `{"User": {"Arn": "`+userARN+`Mixed", "CreateDate": "…", "Path": "/", "UserId": "AIDA…", "UserName": "Mixed"}}`)
	c.same(differs, &iam.GetGroupInput{GroupName: other},
		`{"Group": {"Arn": "…:group/Mixed", "CreateDate": "…", "GroupId": "AGPA…", "GroupName": "Mixed", "Path": "/"}, "IsTruncated": false, "Users": []}`)
	c.differs(differs, &iam.GetPolicyInput{PolicyArn: aws.String(policyARN + "mIXED")}, `{"Policy": {}}`,
		"404 NoSuchEntity: Policy "+policyARN+"mIXED was not found.", "policies and condition keys compare ARNs exactly")
}
