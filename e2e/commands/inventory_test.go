//go:build long

package commands

import (
	"testing"

	"keyward/internal/keywardtest"
)

// TestKeyList checks the command's formats and exit statuses. The server's tests cover what is listed.
func TestKeyList(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	guide := func(name string) string {
		return keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/teams.md", name, "sh"))
	}

	i.Shell(t.TempDir(), `
		keyward admin key list --json | jq -e '.complete and .keys == []'

		own=$(aws kms create-key --description '=1+1' --query KeyMetadata.Arn --output text)
		`+guide("onboard")+`
		as_team() { (source search.env && "$@"); }
		team=$(as_team aws kms create-key --region eu-west-1 --query KeyMetadata.Arn --output text)

		keyward clock advance 31d
		aws kms encrypt --key-id "$own" --plaintext YQ==
		aws kms enable-key-rotation --key-id "$own"
		aws kms create-grant --key-id "$own" --grantee-principal arn:aws:iam::444455556666:root --operations Decrypt

		lists() {
			want=$1; shift
			keyward admin key list --json "$@" >list.json
			jq -e --arg want "$want" '.complete and ([.keys[].keyArn] | join(" ")) == $want' list.json
		}
		lists "$own $team" --all
		lists "$team" --all --unused-days 30
		lists "$team" --all --not-rotated
		lists "$own" --all --shared
		jq -e '.keys[0].access.sharedWith == ["arn:aws:iam::444455556666:root"]' list.json
		as_team lists "$team"

		# The operator sees who used a team's key, and the team does not see the operator's.
		as_team aws kms encrypt --region eu-west-1 --key-id "$team" --plaintext YQ==
		for name in "$team" "${team##*/}"; do
			keyward admin key access "$name" --json >access.json
			jq -e --arg key "$team" '.keyArn == $key and .lastUsed and (.principals | length) > 0' access.json
			jq -e '[.uses[].principalArn] == ["arn:aws:iam::444455556666:user/admin"]' access.json
		done
		fails 1 as_team keyward admin key access "$own"

		fails 1 as_team keyward admin key list --all --json >list.json
		jq -e '.complete == false and .error' list.json

		keyward admin key list --all --access >table
		grep -F "$team" table
		`+guide("audit")+`
		[ "$(wc -l <keys.csv)" = 3 ]
		grep -F ",'=1+1," keys.csv

		aws kms create-key --policy '{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
			"Principal": {"AWS": "111122223333"}, "NotAction": "kms:DescribeKey", "Resource": "*"}}'
		fails 75 keyward admin key list --csv
		fails 75 keyward admin key list --json >list.json
		jq -e '.complete == false and (.keys | length) == 1 and .gaps[0].reason == "hiddenKeys"' list.json
	`, "")
}
