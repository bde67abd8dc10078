package diagnosis

import (
	"strings"

	"keyward/internal/base/terminal"
)

// Damage is what `keyward admin backup` could not open or parse. Its JSON is the stored form.
type Damage struct {
	Text  string   `json:"text"`
	Keys  []string `json:"keys,omitempty"`  // ARNs of the KMS keys that Text names
	Place string   `json:"place,omitempty"` // the newest complete backup file
}

func (f InstallationFacts) checkDamage() Check {
	c := Check{
		Name: CheckRecords, State: StateAtRisk,
		Text: "A backup detected database corruption: " + terminal.Visible(f.Damage.Text) +
			". Older backups may contain the only intact copies.",
	}
	if len(f.Damage.Keys) > 0 {
		words := []string{"restore-keys", "--file", f.Damage.Place}
		for _, key := range f.Damage.Keys {
			words = append(words, "--key", key)
		}
		c.Repair = []Step{{
			Purpose: "Restore the corrupted key records from the latest complete backup. Changes made since the " +
				"backup are preserved. If a policy in the backup may be outdated, the command prints the policy " +
				"instead of restoring it.", Cost: asOwner,
			Command: f.command(append(words, f.sealFlag()...)...),
		}}
	}
	c.Repair = append(c.Repair, Step{
		Purpose: `To repair other records, see "Repair a corrupted record" in docs/troubleshooting/corruption.md. ` +
			"Then create a new backup to clear this finding.",
		Cost:    "Do not delete any backup files until the new backup is complete.",
		Command: f.command(append([]string{"records", "check"}, f.sealFlag()...)...),
	})
	return c
}

// sealFlag returns the flag with which one of the processes has unlocked the root key, or nil.
func (f InstallationFacts) sealFlag() []string {
	for _, p := range f.Processes {
		if p.Seal != "" && p.SealFlags != nil {
			return p.SealFlags
		}
		if p.Seal != "" && len(p.NewSealFlag) == 2 {
			return []string{strings.Replace(p.NewSealFlag[0], "--new-", "--", 1), p.NewSealFlag[1]}
		}
	}
	return nil
}
