//go:build long

package nodes

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// A seed file is applied while each request reaches another node.
func TestSeeds(t *testing.T) {
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{Args: []string{"--dev"}})
	all := keywardtest.Balance(t, nodes)
	out := all.Shell(t.TempDir(), `
cat >seed.yaml <<'END'
users:
  - name: app
    accessKey: {id: AKIAEXAMPLEAPP000001, secret: everybody-knows-this-secret}
keys:
  - id: mrk-1234abcd12ab34cd56ef1234567890ab
    replicas: [eu-west-1]
    aliases: [alias/app]
    tags: {team: app}
    material: 5cdaead27fe7da2de47945d73cd6d79e36494e73802f3cd3869f1d2cb0b5d7a9
    policy:
      Version: 2012-10-17
      Statement:
        - {Effect: Allow, Principal: {AWS: 111122223333}, Action: kms:*, Resource: "*"}
        - {Effect: Allow, Principal: {AWS: arn:aws:iam::111122223333:user/app}, Action: kms:*, Resource: "*"}
END
keyward admin seed seed.yaml
keyward admin seed seed.yaml
aws kms describe-key --key-id alias/app --region eu-west-1 --query KeyMetadata.KeyState --output text
export AWS_ACCESS_KEY_ID=AKIAEXAMPLEAPP000001 AWS_SECRET_ACCESS_KEY=everybody-knows-this-secret
aws kms list-resource-tags --key-id mrk-1234abcd12ab34cd56ef1234567890ab --query Tags[].TagValue --output text
`, "")
	if out != "Enabled\napp\n" {
		t.Errorf("got %q", out)
	}
}
