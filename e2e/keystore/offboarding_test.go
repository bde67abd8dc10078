//go:build long

package keystore

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// TestOffboarding follows the manual from a team's first guardrail to the deletion of its keys and HSMs.
func TestOffboarding(t *testing.T) {
	keywardtest.NeedTools(t)
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	dir := t.TempDir()
	writeRecipes(t, dir)

	guide := func(page, name string) string {
		return keywardtest.Script(keywardtest.Blocks(t, page, name, "sh"))
	}
	run := func(script string) string {
		t.Helper()
		return strings.TrimSpace(i.Shell(dir, `
			as_team() { (source search.env && "$@"); }
			enter() { session=$(keyward admin open-session --account 444455556666); eval "$session"; }
			`+script, ""))
	}

	run(guide(teamsPage, "onboard") + `
		as_team keyward admin create-key-store Search --to search
		as_team aws kms describe-custom-key-stores --query 'CustomKeyStores[0]' >store.json`)
	store, cluster := run("jq -r .CustomKeyStoreId store.json"), run("jq -r .CloudHsmClusterId store.json")
	key := run(`as_team aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id ` + store +
		` --query KeyMetadata.KeyId --output text`)
	withIDs := strings.NewReplacer("KEY-ID", key, "STORE-ID", store, "CLUSTER-ID", cluster).Replace

	run(withIDs(guide(guardrailsPage, "attach") + `
		fails as_team aws kms schedule-key-deletion --key-id KEY-ID --pending-window-in-days 7 2>error
		grep 'with an explicit deny in a service control policy: arn:aws:organizations::' error
		` + guide(guardrailsPage, "detach") + `
		as_team aws kms schedule-key-deletion --key-id KEY-ID --pending-window-in-days 7`))

	// The key outlives its deletion date, and the operator can still use it.
	run(withIDs(guide(teamsPage, "close") + `
		fails as_team aws kms list-keys 2>error
		grep UnrecognizedClientException error
		keyward clock advance 40d

		enter
		aws kms cancel-key-deletion --key-id KEY-ID
		aws kms enable-key --key-id KEY-ID
		aws kms encrypt --key-id KEY-ID --plaintext YQ==`))

	run(`freeze() {
			id=$(aws organizations create-policy --type "$1" --name "$2" --description '' \
				--content "file://$2.json" --query Policy.PolicySummary.Id --output text)
			aws organizations attach-policy --policy-id "$id" --target-id 444455556666
		}
		freeze SERVICE_CONTROL_POLICY freeze-principals
		freeze RESOURCE_CONTROL_POLICY freeze-resources
		` + guide(teamsPage, "reopen") + `
		fails as_team aws kms list-keys 2>error
		grep AccessDeniedException error`)

	run(withIDs(guide(teamsPage, "delete-keys")))
	run("keyward clock advance 31d")

	remaining := func(command string) string { return run("enter; aws " + command + " --output text") }
	i.Await("the deletion of the key", func() bool { return remaining("kms list-keys --query Keys") == "" })

	// Some of the manual's commands are repeated for each HSM or backup.
	const (
		hsms    = "cloudhsmv2 describe-clusters --query 'Clusters[].Hsms[].HsmId'"
		backups = "cloudhsmv2 describe-backups --query 'Backups[?BackupState!=`DELETED`].BackupId'"
	)
	for line := range strings.Lines(withIDs(guide(teamsPage, "delete-store"))) {
		forEach := func(placeholder, list string) {
			for _, id := range strings.Fields(remaining(list)) {
				run("enter; " + strings.ReplaceAll(line, placeholder, id))
			}
		}

		switch {
		case strings.Contains(line, "HSM-ID"):
			forEach("HSM-ID", hsms)
			i.Await("the deletion of the HSMs", func() bool { return remaining(hsms) == "" })
		case strings.Contains(line, "BACKUP-ID"):
			forEach("BACKUP-ID", backups)
		default:
			run("enter; " + line)
		}
	}

	run("keyward clock advance 8d")
	i.Await("the deletion of the backups", func() bool { return remaining(backups) == "" })
	run(guide(teamsPage, "close"))
}
