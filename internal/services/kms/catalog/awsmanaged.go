package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// AWS services encrypt with AWS managed keys, whose aliases begin with alias/aws/. Here no service does, but clients such as Terraform
// look them up. As in AWS, an alias has no key until the first DescribeKey (AWS KMS API Reference, DescribeKey). The key policy lets the
// account only read the key.

// awsService is a service with an AWS managed key.
type awsService struct {
	name     string // in the alias
	endpoint string // in kms:ViaService
	title    string // in the key policy
	revision int    // of the key policy
	protects string // in the description
	grants   bool   // the service uses grants
}

// awsServices is sorted by name. The texts are copied from keys in AWS.
var awsServices = []awsService{
	{"acm", "acm", "ACM", 4, "ACM private keys", true},
	{"backup", "backup", "Backup", 1, "Backup data", true},
	{"dynamodb", "dynamodb", "Amazon DynamoDB", 3, "DynamoDB data", true},
	{"ebs", "ec2", "EBS", 2, "EBS volumes", true},
	{"elasticfilesystem", "elasticfilesystem", "EFS", 1, "EFS filesystems", true},
	{"es", "es", "OpenSearch Service", 2, "Amazon OpenSearch Service (successor to Amazon Elasticsearch Service) data", true},
	{"glue", "glue", "Glue", 1, "Glue data", true},
	{"kinesis", "kinesis", "Amazon Kinesis", 1, "Kinesis data", false},
	{"kinesisvideo", "kinesisvideo", "Kinesis Video Streams", 1, "Kinesis Video Streams data", true},
	{"lambda", "lambda", "AWS Lambda", 3, "Lambda functions", true},
	{"rds", "rds", "RDS", 2, "RDS database volumes", true},
	{"redshift", "redshift", "RedShift", 3, "Redshift clusters", true},
	{"s3", "s3", "S3", 2, "S3 objects", false},
	{"secretsmanager", "secretsmanager", "AWS Secrets Manager", 2, "Secrets Manager data", true},
	{"sns", "sns", "SNS", 2, "SNS data", true},
	{"sqs", "sqs", "SQS", 1, "SQS messages", true},
	{"ssm", "ssm", "SSM", 1, "SSM parameters", false},
	{"xray", "xray", "X-Ray", 1, "X-Ray data", true},
}

func (s *awsService) alias() string { return keys.AliasPrefix + "aws/" + s.name }

// serviceOf returns the service whose alias a caller named, or nil.
func serviceOf(scope arn.Scope, name string) *awsService {
	for i := range awsServices {
		if alias := awsServices[i].alias(); name == alias || name == scope.Alias(alias) {
			return &awsServices[i]
		}
	}
	return nil
}

// addPredefined adds the aliases without a key to a part of the sorted list of aliases, which continues after a name.
func addPredefined(found []keys.Alias, scope arn.Scope, after string) []keys.Alias {
	for i := range awsServices {
		name := awsServices[i].alias()
		at, exists := slices.BinarySearchFunc(found, name, func(a keys.Alias, name string) int { return strings.Compare(a.Name, name) })
		if !exists && name > after {
			found = slices.Insert(found, at, keys.Alias{Scope: scope, Name: name})
		}
	}
	return found
}

// createManaged creates the AWS managed key of a service if the caller may describe it.
func (s *Service) createManaged(ctx context.Context, call *operation.Call, q *access.Request, of *awsService) error {
	now := s.Now.Instant()
	k := &keys.Key{
		Scope: call.Scope, ID: uuid.NewString(), Version: 1, Created: now, Managed: true,
		Description: "Default key that protects my " + of.protects + " when no other key is defined",
		Spec:        types.KeySpecSymmetricDefault, Usage: types.KeyUsageTypeEncryptDecrypt, Origin: types.OriginTypeAwsKms,
		State: types.KeyStateEnabled, Policy: of.policy(call.Scope),
		Rotation: keys.Rotation{Enabled: true, Period: managedPeriod, Next: now.AddDate(0, 0, managedPeriod)},
	}
	var err error
	if k.Material, err = s.Material.Generate(ctx, k); err != nil {
		return exception.Internal("making key material", err)
	}
	made, err := s.Records.Prepare(k, nil)
	if err != nil {
		return err
	}
	if err := s.Access.Authorize(ctx, call, q, &access.Target{Key: made, ARN: made.ARN, Account: k.Scope.Account, Alias: of.alias()}); err != nil {
		return err
	}
	event := keys.ServiceEvent(now, "CreateKey", k)
	event.Response.Add("keyMetadata", keys.MetadataMembers(s.Records.Metadata(made)))
	t := keys.OneKey(k)
	t.Aliases, t.Labels = []keys.AliasRef{{Scope: k.Scope, Name: of.alias()}}, []keys.KeyRef{made.Ref()}
	err = s.Records.Change(ctx, event, t, func(tx keys.Tx) error {
		if err := tx.InsertKey(k); err != nil {
			return err
		}
		return tx.InsertAlias(&keys.Alias{Scope: k.Scope, Name: of.alias(), KeyID: k.ID, Created: now, Updated: now})
	})
	if err != nil && !errors.Is(err, fault.ErrExists) { // another call may have created it
		return exception.Internal("creating an AWS managed key", err)
	}
	return nil
}

// managedPeriod is the rotation period of AWS managed keys in days (AWS KMS API Reference, EnableKeyRotation).
const managedPeriod = 365

// policy returns the key policy: the two statements that the policies of all services have in AWS.
func (s *awsService) policy(scope arn.Scope) string {
	create, revoke := "", ""
	if s.grants {
		create, revoke = `"kms:CreateGrant", `, `, "kms:RevokeGrant"`
	}
	return fmt.Sprintf(`{
  "Version" : "2012-10-17",
  "Id" : "auto-%[1]s-%[2]d",
  "Statement" : [ {
    "Sid" : "Allow access through %[3]s for all principals in the account that are authorized to use %[3]s",
    "Effect" : "Allow",
    "Principal" : {
      "AWS" : "*"
    },
    "Action" : [ "kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GenerateDataKey*", %[4]s"kms:DescribeKey" ],
    "Resource" : "*",
    "Condition" : {
      "StringEquals" : {
        "kms:ViaService" : "%[5]s.%[6]s.amazonaws.com",
        "kms:CallerAccount" : "%[7]s"
      }
    }
  }, {
    "Sid" : "Allow direct access to key metadata to the account",
    "Effect" : "Allow",
    "Principal" : {
      "AWS" : "%[8]s"
    },
    "Action" : [ "kms:Describe*", "kms:Get*", "kms:List*"%[9]s ],
    "Resource" : "*"
  } ]
}`, s.name, s.revision, s.title, create, s.endpoint, scope.Region, scope.Account, arn.Root(scope.Account), revoke)
}
