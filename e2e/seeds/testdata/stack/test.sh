source ./prelude.sh
source ./deploy.sh

aws kms encrypt --key-id alias/app --plaintext c2VjcmV0 --query CiphertextBlob --output text | base64 -d >blob
aws s3 cp blob s3://reports/
aws s3 cp s3://reports/blob returned
test "$(aws kms decrypt --ciphertext-blob fileb://returned --query KeyId --output text)" = "$KEY"

# The key policy excludes even an administrator.
aws iam create-user --user-name other
aws iam attach-user-policy --user-name other --policy-arn arn:aws:iam::aws:policy/AdministratorAccess
other=$(aws iam create-access-key --user-name other --query 'AccessKey.[AccessKeyId,SecretAccessKey]' --output text)
read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <<<"$other"

fails aws kms decrypt --ciphertext-blob fileb://returned 2>denied
grep AccessDeniedException denied
