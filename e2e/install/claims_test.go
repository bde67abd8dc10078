//go:build long

package install

import "testing"

// TestSetupVerifiesEarlierResults repeats setup on a host where results only appear to exist.
func TestSetupVerifiesEarlierResults(t *testing.T) {
	h := newUnpackagedHost(t, newNetwork(t))
	h.sh(writePaper + emptySetup)

	const asBob = "keyward setup --yes --admin bob; source bob.env; aws iam list-users\n"
	h.sh(asAlice + "aws iam create-user --user-name bob; aws iam create-access-key --user-name bob")
	h.sh(asBob + "aws iam delete-access-key --access-key-id $AWS_ACCESS_KEY_ID")

	// An outdated file is replaced only if the user has no other key, as after a rotation.
	h.sh("cp bob.env outdated; keyward setup --yes --admin bob; cmp bob.env outdated")
	h.sh(asAlice + `aws iam delete-access-key --user-name bob --access-key-id \
		"$(aws iam list-access-keys --user-name bob --query 'AccessKeyMetadata[0].AccessKeyId' --output text)"`)
	h.sh(asBob)

	h.sh(asAlice + `aws iam put-user-policy --user-name bob --policy-name deny --policy-document \
		'{"Version": "2012-10-17", "Statement": {"Effect": "Deny", "NotAction": "iam:List*", "Resource": "*"}}'`)
	h.fails(1, "keyward setup --yes --admin bob")

	h.sh(`truncate --size=100 /var/backups/keyward/*.kwb; keyward setup --yes
		keyward admin restore --check --passphrase-file paper ` + newestBackup)
}
