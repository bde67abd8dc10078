//go:build long

package nodes

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestRestoreRequestWorksOnce runs the chart's restore Job without the receipt that Helm provides.
func TestRestoreRequestWorksOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	original := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]

	const backUp = `keyward admin backup --to backups --database "$DATABASE" --seal-key "$SEAL_KEY"`
	oldFile := strings.TrimSpace(original.Shell(dir, "mkdir backups; "+backUp, ""))
	original.Stop()

	job := `restore() {
		KEYWARD_RESTORE_REQUEST=$1 KEYWARD_RESTORE_HISTORY=${4-backups} keyward prepare-database restore "$2" \
			--database "$3" --seal-key "$SEAL_KEY" --nodes ` + strings.TrimPrefix(original.Endpoint, "http://") + `
	}
	`
	first := postgrestest.Database(t, "")
	original.Shell(dir, job+`database='`+first+`'
		restore one backups "$database"
		restore one backups "$database"
		fails 1 restore two backups "$database"
		head -c 32 /dev/urandom | base64 > other.key
		SEAL_KEY=other.key fails 1 restore one backups "$database"`, "")

	restored := original.Join(first, keywardtest.Options{})
	restored.Shell(dir, "AWS_ENDPOINT_URL="+restored.Endpoint+" "+backUp, "")
	restored.Stop()

	original.Shell(dir, job+`database='`+postgrestest.Database(t, "")+`' old='`+oldFile+`'
		fails 1 restore one backups "$database"
		fails 1 restore one "$old" "$database"
		fails 1 restore one "$old" "$database" new-destination
		fails 1 restore one "$old" "$database" ''
		restore one backups '`+postgrestest.Database(t, "")+`' '' # a rehearsal
		restore two backups "$database"
		restore three "$old" '`+postgrestest.Database(t, "")+`' lost-destination`, "")
}

// TestUnrecordedRestoreRequest restores without a request, as the chart of 0.9.0 did.
func TestUnrecordedRestoreRequest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	original := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]

	const backUp = `keyward admin backup --to backups --database "$DATABASE" --seal-key "$SEAL_KEY"`
	oldFile := strings.TrimSpace(original.Shell(dir, "mkdir backups; "+backUp, ""))
	original.Stop()

	restore := func(database string) string {
		return `keyward prepare-database restore '` + oldFile + `' --database '` + database +
			`' --seal-key "$SEAL_KEY" --nodes ` + strings.TrimPrefix(original.Endpoint, "http://")
	}
	first := postgrestest.Database(t, "")
	original.Shell(dir, restore(first), "")

	const request = "KEYWARD_RESTORE_REQUEST=one "
	restored := original.Join(first, keywardtest.Options{})
	restored.Shell(dir, request+"AWS_ENDPOINT_URL="+restored.Endpoint+" "+backUp, "")
	restored.Stop()

	original.Shell(dir, request+"fails 1 "+restore(postgrestest.Database(t, "")), "")
}
