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
	h.sh(asBob)

	h.sh(asAlice + `aws iam put-user-policy --user-name bob --policy-name deny --policy-document \
		'{"Version": "2012-10-17", "Statement": {"Effect": "Deny", "NotAction": "iam:List*", "Resource": "*"}}'`)
	h.fails(1, "keyward setup --yes --admin bob")

	h.sh(`truncate --size=100 /var/backups/keyward/*.kwb; keyward setup --yes
		keyward admin restore --check --passphrase-file paper ` + newestBackup)
}
