//go:build long

package backup

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestProductionRepairsWorkInOrder follows the repairs of doctor --production from top to bottom.
// Its placeholders, such as FILE, serve as relative paths.
func TestProductionRepairsWorkInOrder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	args := []string{"--empty", "--tls-self-signed", "--database", postgrestest.Start(t).Database(t, "")}
	i := keywardtest.Start(t, keywardtest.Options{Args: args})
	i.Shell(dir, "umask 077; mkdir DIR; echo '"+recoveryPassphrase+"' >FILE", "")

	examine := func(prelude string, want ...string) (steps []diagnosis.Step) {
		t.Helper()
		var report diagnosis.Report
		printed := i.Shell(dir, prelude+"keyward doctor --production --json || test $? = 3", "")
		must.Do(t, json.Unmarshal([]byte(printed), &report))

		var atRisk []string
		for _, check := range report.Installation {
			if check.State == diagnosis.StateAtRisk {
				atRisk = append(atRisk, check.Name)
				steps = append(steps, check.Repair...)
			}
		}
		if !slices.Equal(atRisk, want) {
			t.Fatalf("at risk: %v, want %v\n%s", atRisk, want, printed)
		}
		return steps
	}

	steps := examine("", "postgres", "alerts", "spare", "nightly", "seal", "events", "people")
	keywardtest.WantTexts(t, steps[0].Purpose, "fsync is off")
	for _, step := range steps {
		switch {
		case step.Command != "":
			i.Shell(dir, step.Command, "")
		case strings.HasPrefix(step.Purpose, "Restart keyward with --seal-key NEWKEY"):
			i.Stop()
			args = append(args, "--seal-key", filepath.Join(dir, "NEWKEY"))
			i = keywardtest.Start(t, keywardtest.Options{Args: args, Data: i.Data})
		case strings.HasPrefix(step.Purpose, "Move "):
			i.Shell(dir, `mv "$KEYWARD_DATA/seal.key" .`, "")
		}
	}

	const asPerson = "source ./NAME.env; "
	examine(asPerson, "postgres", "storage", "alerts", "events") // DIR is beside the data

	// A person cannot use transfer-admin to retire the initial access key.
	keywardtest.NeedTools(t)
	i.Shell(dir, asPerson+`aws iam update-access-key --user-name admin --status Active --access-key-id \
		"$(aws iam list-access-keys --user-name admin --query 'AccessKeyMetadata[0].AccessKeyId' --output text)"`, "")
	steps = examine(asPerson, "postgres", "storage", "alerts", "events", "people")
	examine(asPerson+steps[len(steps)-1].Command+"; ", "postgres", "storage", "alerts", "events")
}
