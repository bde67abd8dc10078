//go:build long

package backup

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/storage/postgrestest"
)

// TestRestoreNamesWhatItUndoes changes keys, an access key and the seals after a backup, and restores it beside what is left of the original.
func TestRestoreNamesWhatItUndoes(t *testing.T) {
	t.Parallel()
	for name, args := range map[string]func(*testing.T) []string{
		"SQLite":     func(*testing.T) []string { return nil },
		"PostgreSQL": func(t *testing.T) []string { return []string{"--database", postgrestest.Database(t, "")} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			database := args(t)
			i := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "keyward-data.lost"), Args: append(database, "--empty", "--dev")})
			c := changeAfterBackup(t, i, dir)
			i.Stop()
			expect := func(script string, lines ...string) string {
				t.Helper()
				said := i.Shell(dir, "exec 2>&1\n"+script, "")
				for _, line := range lines {
					if !regexp.MustCompile("(?m)" + line).MatchString(said) {
						t.Errorf("%s: no line %q in:\n%s", script, line, said)
					}
				}
				return said
			}
			page := keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/restore.md", "undone", "sh"))
			page = strings.ReplaceAll(page, "/mnt/backups/FILE", "old.kwb")
			unchanged := "before=$(ls keyward-data.lost)\n" + page + "\n" + `[ "$(ls keyward-data.lost)" = "$before" ]` // it may be on a read-only disk
			expect(unchanged, "original database: 5$",
				*c.disabled+": Enabled in the backup, Disabled in the original$",
				*c.scheduled+": Enabled in the backup, PendingDeletion in the original; the original has changed its description$",
				*c.deleted+": Enabled in the backup, deleted in the original$",
				*c.created+": exists only in the original$",
				*c.accessKey+".*: Active in the backup, Inactive in the original$",
				"in the seals: 2$", `seal 2 \(key file\): removed in the original`, `seal 3 \(key file\): exists only in the original`)
			if database != nil {
				expect(strings.Replace(page, "keyward-data.lost", "'"+database[1]+"'", 1), "original database: 5$", "seals were not compared")
			}

			const revive = "keyward admin restore old.kwb --data revived --seal-key stolen.key --original keyward-data.lost"
			expect("fails 1 "+revive+"; test ! -e revived", *c.disabled, *c.scheduled, *c.deleted, *c.accessKey, "seal 2")
			said := expect(revive+" --allow-revoked-access",
				"^warning: seal 2 was removed from the original", *c.disabled+": Enabled")
			repair := strings.Join(regexp.MustCompile(`(?m)^  keyward admin seal .*`).FindAllString(said, 2), "\n")
			expect(strings.ReplaceAll(repair, "FILE", "fresh.key") + "\nfails keyward admin seal list --data revived --seal-key stolen.key")

			expect("keyward admin restore old.kwb --data blind --seal-key stolen.key",
				"disabled, scheduled for deletion or deleted", "rotate it again", "To list all changes", "Seal 2 of the original installation also unlocks this one. If you removed")
			expect("fails keyward admin restore old.kwb --data none --original missing", "^hint: set --original to a data directory")
			expect("rm -f keyward-data.lost/{keyward.db*,database}\n"+page, "^warning: .*keyward.db", "Z DisableKey .*"+*c.disabled,
				"Z UpdateAccessKey .*"+*c.accessKey, "Z DeleteKey .*"+*c.deleted, "audit log was not verified", "in the seals: 2$")
			expect("fails 1 keyward admin restore old.kwb --data logged --seal-key stolen.key --original keyward-data.lost/trail",
				*c.disabled, *c.accessKey)
		})
	}
}

// laterChanges has the IDs of resources by what happened to them after a backup.
type laterChanges struct{ disabled, scheduled, deleted, created, accessKey *string }

func changeAfterBackup(t *testing.T, i *keywardtest.Installation, dir string) (c laterChanges) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, users := t.Context(), iam.NewFromConfig(i.Config())
	c.disabled, c.scheduled, c.deleted = apitest.CreateKey(t, i), apitest.CreateKey(t, i), apitest.CreateKey(t, i)
	check(users.CreateUser(ctx, &iam.CreateUserInput{UserName: new("ann")}))
	key, err := users.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: new("ann")})
	check(key, err)
	c.accessKey = key.AccessKey.AccessKeyId
	apitest.CreateKey(t, i) // does not change
	i.Shell(dir, `umask 077; echo correct horse battery staple >backup-passphrase
keyward admin seal add --new-seal-key stolen.key
keyward admin backup --to old.kwb --passphrase-file backup-passphrase
keyward admin seal add --new-seal-key new.key
keyward admin seal remove 2
keyward admin rotate-root-key`, "")
	c.created = apitest.CreateKey(t, i)
	check(users.UpdateAccessKey(ctx, &iam.UpdateAccessKeyInput{UserName: new("ann"), AccessKeyId: c.accessKey, Status: "Inactive"}))
	check(i.KMS().DisableKey(ctx, &kms.DisableKeyInput{KeyId: c.disabled}))
	check(i.KMS().UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: c.scheduled, Description: new("unused")}))
	check(i.KMS().ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: c.scheduled}))
	check(i.KMS().ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: c.deleted, PendingWindowInDays: new(int32(7))}))
	i.Shell(dir, "keyward clock advance 200h", "")
	i.Await("the key's deletion", func() bool {
		events, err := cloudtrail.NewFromConfig(i.Config()).LookupEvents(ctx, &cloudtrail.LookupEventsInput{
			LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: new("DeleteKey")}},
		})
		return err == nil && len(events.Events) > 0
	})
	i.Shell(dir, "keyward admin trail deliver", "")
	return c
}
