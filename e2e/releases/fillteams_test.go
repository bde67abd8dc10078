//go:build long

package releases

import "strings"

// team is an account with a key and one of its ciphertexts.
type team struct {
	accessKey       []string // the administrator's ID and secret
	key, ciphertext any
}

// newTeam creates an account whose key the management account may use too.
func (f *filler) newTeam(account string) team {
	f.t.Helper()

	exported := f.i.Shell(f.t.TempDir(), `
		keyward admin create-account --env-file env --account `+account+` >&2
		. ./env
		echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY`, "")
	accessKey := strings.Fields(exported)

	asTeam := func(operation string, input members) members {
		c := call{AccessKey: accessKey, Operation: operation, Input: input}
		out, err := c.do(f.t.Context(), f.i.Config())
		if err != nil {
			f.t.Fatalf("%s in account %s: %v", operation, account, err)
		}
		return out
	}

	created := asTeam("CreateKey", members{"Policy": `{"Version": "2012-10-17", "Statement": {
		"Effect": "Allow", "Action": "kms:*", "Resource": "*",
		"Principal": {"AWS": ["111122223333", "` + account + `"]}}}`})
	key := created["KeyMetadata"].(members)["Arn"]
	encrypted := asTeam("Encrypt", members{"KeyId": key, "Plaintext": message})

	return team{accessKey: accessKey, key: key, ciphertext: encrypted["CiphertextBlob"]}
}

// guardrails attaches an SCP and an RCP to a team, and saves a call that each of them denies.
func (f *filler) guardrails() {
	f.t.Helper()
	const account = "555555555555"
	team := f.newTeam(account)

	for kind, statement := range map[string]string{
		"SERVICE_CONTROL_POLICY":  `"Action": "kms:DisableKey"`,
		"RESOURCE_CONTROL_POLICY": `"Action": "kms:Encrypt", "Principal": "*"`,
	} {
		created := f.call("", "organizations:CreatePolicy", members{
			"Name": kind, "Description": "a guardrail", "Type": kind,
			"Content": `{"Version": "2012-10-17", "Statement": [
				{"Effect": "Deny", "Resource": "*", ` + statement + `}]}`,
		})
		id := created["Policy"].(members)["PolicySummary"].(members)["Id"]

		f.call("", "organizations:AttachPolicy", members{"PolicyId": id, "TargetId": account})
		f.keep("guardrail", "", "organizations:DescribePolicy", members{"PolicyId": id},
			members{"Policy": created["Policy"]})
	}

	f.saved.Calls = append(f.saved.Calls,
		call{
			Name: "under guardrails", AccessKey: team.accessKey, Operation: "Decrypt",
			Input: members{"CiphertextBlob": team.ciphertext}, Want: members{"Plaintext": message},
		},
		call{
			Name: "SCP", AccessKey: team.accessKey, Operation: "DisableKey",
			Input: members{"KeyId": team.key}, Error: "AccessDeniedException",
		},
		call{
			Name: "RCP", Operation: "Encrypt",
			Input: members{"KeyId": team.key, "Plaintext": message}, Error: "AccessDeniedException",
		},
	)
}

// closedAccount closes a team's account, after which nobody can use its key.
func (f *filler) closedAccount() {
	f.t.Helper()
	const account = "777788889999"
	team := f.newTeam(account)

	decrypt := members{"CiphertextBlob": team.ciphertext}
	f.call("", "Decrypt", decrypt)
	f.call("", "organizations:CloseAccount", members{"AccountId": account})

	f.saved.Calls = append(f.saved.Calls,
		call{Name: "closed account", Operation: "Decrypt", Input: decrypt, Error: "AccessDeniedException"},
		call{
			Name: "closed account", AccessKey: team.accessKey, Operation: "Decrypt",
			Input: decrypt, Error: "UnrecognizedClientException",
		},
	)
}
