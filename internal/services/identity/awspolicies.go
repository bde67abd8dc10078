package identity

import (
	"embed"
	"path"
	"strings"
	"time"
)

// AdministratorAccess is the ARN of the policy that allows everything.
const AdministratorAccess = "arn:aws:iam::aws:policy/AdministratorAccess"

// LinkedPolicies is the prefix of the ARNs of AWS's policies for service-linked roles. keyward does not have their documents, because
// no service acts through its role.
const LinkedPolicies = "arn:aws:iam::aws:policy/aws-service-role/"

// AWSPolicies are AWS's managed policies by ARN. They are limited to the services that keyward has, and grant the same
// permissions for them as AWS's.
var AWSPolicies = map[string]*ManagedPolicy{}

//go:embed awspolicies
var awsDocuments embed.FS

func init() {
	for _, p := range []struct{ name, id, description string }{
		{"AdministratorAccess", "ANPAIWMBCKSKIEE64ZLYK", "Provides full access to AWS services and resources."},
		{"PowerUserAccess", "ANPAJYRXTHIB4FOVS3ZXS", "Provides full access to AWS services and resources, but does not allow management of Users and groups."},
		{"ReadOnlyAccess", "ANPAILL3HVNFSB6DCOWYQ", "Provides read-only access to AWS services and resources."},
		{"AWSKeyManagementServicePowerUser", "ANPAJNPP7PPPPMJRV2SA4", "Provides access to AWS Key Management Service (KMS)."},
		{"AWSCloudHSMFullAccess", "ANPAIMBQYQZM7F63DA2UU", "Provides full access to all CloudHSM resources."},
		{"AWSCloudHSMReadOnlyAccess", "ANPAISVCBSY7YDBOT67KE", "Provides read only access to all CloudHSM resources."},
		{"IAMFullAccess", "ANPAI7XKCFMBPM3QQRRVQ", "Provides full access to IAM via the AWS Management Console."},
		{"IAMReadOnlyAccess", "ANPAJKSO7NDY4T57MWDSQ", "Provides read only access to IAM via the AWS Management Console."},
		{"AmazonEC2ReadOnlyAccess", "ANPAIGDT4SV4GSETWTBZK", "Provides read only access to Amazon EC2 via the AWS Management Console."},
		{"SecurityAudit", "ANPAIX2T3QCXHR2OGGCTO", "The security audit template grants access to read security configuration metadata."},
		{"job-function/ViewOnlyAccess", "ANPAID22R6XPJATWOFDK6", "This policy grants permissions to view resources and basic metadata across all AWS services."},
		// This policy allows nothing in keyward. Tests attach it to the roles of functions that run in another emulator.
		{"service-role/AWSLambdaBasicExecutionRole", "ANPAJNCQGXC42545SKXIK", "Provides write permissions to CloudWatch Logs."},
	} {
		prefix, name := path.Split("/" + p.name)
		document, err := awsDocuments.ReadFile("awspolicies/" + name + ".json")
		if err != nil {
			panic(err)
		}
		m := &ManagedPolicy{
			Name: name, ID: p.id, Path: prefix, Description: p.description, Created: awsEpoch, Updated: awsEpoch, Default: "v1",
			Versions: []PolicyVersion{{"v1", strings.TrimSuffix(string(document), "\n"), awsEpoch}}, Next: 2,
		}
		AWSPolicies[m.ARN()] = m
	}
}

// AWSPolicyARN returns the ARN of AWS's policy with a name, or "". The name may lack its path, such as service-role/.
func AWSPolicyARN(name string) string {
	for arn, p := range AWSPolicies {
		if name == p.Name || "/"+name == p.Path+p.Name {
			return arn
		}
	}
	return ""
}

// awsEpoch is the time when AWS published its first managed policies.
var awsEpoch = time.Date(2015, 2, 6, 18, 39, 46, 0, time.UTC)
