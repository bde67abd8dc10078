package keywardtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/must"
)

// sealPolicy lets a user use a key as a seal, and the administrators of the account everything.
const sealPolicy = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Principal": {"AWS": "%[1]s:root"}, "Action": "kms:*", "Resource": "*"},
	{"Effect": "Allow", "Principal": {"AWS": "%[1]s:user/keyward"}, "Action": ["kms:Encrypt", "kms:Decrypt"], "Resource": "*",
		"Condition": {"StringEquals": {"kms:EncryptionContext:keyward": "root key"}}}]}`

// SealForOthers makes a key with which another installation can seal its root key. It returns the key's name for --seal, and the variables that
// the other installation needs. endpoint leads to i.
func (i *Installation) SealForOthers(t testing.TB, endpoint string) (name string, env []string) {
	t.Helper()
	users := iam.NewFromConfig(i.Config())
	_, err := users.CreateUser(t.Context(), &iam.CreateUserInput{UserName: aws.String("keyward")})
	must.Do(t, err)
	access, err := users.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: aws.String("keyward")})
	must.Do(t, err)
	policy := fmt.Sprintf(sealPolicy, "arn:aws:iam::111122223333")
	made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Policy: &policy})
	must.Do(t, err)
	profiles := filepath.Join(t.TempDir(), "config")
	err = os.WriteFile(profiles, fmt.Appendf(nil, "[profile seal]\nendpoint_url = %s\naws_access_key_id = %s\naws_secret_access_key = %s\n",
		endpoint, *access.AccessKey.AccessKeyId, *access.AccessKey.SecretAccessKey), 0o600)
	must.Do(t, err)
	return "aws-kms:" + *made.KeyMetadata.Arn, []string{"KEYWARD_SEAL_PROFILE=seal", "AWS_CONFIG_FILE=" + profiles, "AWS_EC2_METADATA_DISABLED=true"}
}

// SealNode lets later starts of one of Nodes unlock the root key with the key name instead of the seal key.
func (i *Installation) SealNode(name string) {
	command := slices.Clone(i.options.command)
	at := slices.Index(command, "--seal-key")
	command[at], command[at+1] = "--seal", name
	i.options.command = command
}
