# The calls with which auditing tools begin, as their sources make them. docs/keys/clients.md has the tools. $KEY is a key in eu-west-1.

aws iam create-account-alias --account-alias shop-test
aws iam create-role --role-name auditor --assume-role-policy-document '{"Version": "2012-10-17", "Statement":
  {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::111122223333:root"}, "Action": "sts:AssumeRole"}}' >/dev/null
aws iam attach-role-policy --role-name auditor --policy-arn arn:aws:iam::aws:policy/SecurityAudit
aws iam attach-role-policy --role-name auditor --policy-arn arn:aws:iam::aws:policy/job-function/ViewOnlyAccess
session=$(aws sts assume-role --role-arn arn:aws:iam::111122223333:role/auditor --role-session-name audit \
  --query 'Credentials.[AccessKeyId,SecretAccessKey,SessionToken]' --output text)
read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN <<<"$session"
export AWS_SESSION_TOKEN AWS_DEFAULT_OUTPUT=text

# All tools
aws sts get-caller-identity --query Arn

# aws-nuke: pkg/awsutil/account.go
aws ec2 describe-regions --all-regions --query "Regions[?RegionName=='eu-west-1'].OptInStatus"
aws iam list-account-aliases --query AccountAliases

# Cloud Custodian: c7n/resources/aws.py
aws ec2 describe-regions --filters Name=opt-in-status,Values=opt-in-not-required,opted-in --query 'length(Regions)'

# Prowler 2: prowler, checks/check28
aws ec2 describe-regions --query 'Regions[].RegionName' --region-names | grep -o eu-west-1
export AWS_REGION=eu-west-1 AWS_DEFAULT_REGION=eu-west-1
aws kms list-keys --query 'length(Keys)'
aws kms describe-key --key-id "$KEY" --query KeyMetadata.KeyManager
aws kms get-key-rotation-status --key-id "$KEY" --query KeyRotationEnabled

# ScoutSuite: base.py, kms.py and cloudtrail.py in providers/aws/facade
aws ec2 describe-regions --all-regions --filters Name=opt-in-status,Values=not-opted-in --query 'length(Regions)'
aws kms get-key-policy --key-id "$KEY" --policy-name default --query PolicyName
aws kms list-aliases --key-id "$KEY" --query 'length(Aliases)'
aws kms list-grants --key-id "$KEY" --query 'length(Grants)'
trail=$(aws cloudtrail describe-trails --query 'trailList[0].TrailARN')
aws cloudtrail get-trail-status --name "$trail" --query IsLogging
aws cloudtrail get-event-selectors --trail-name "$trail" --query 'EventSelectors[0].ReadWriteType'

(aws kms generate-data-key --key-id "$KEY" --key-spec AES_256 2>&1 || true) | grep -o AccessDeniedException
