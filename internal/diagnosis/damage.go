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
		Text: "A backup has found damage in the database: " + terminal.Visible(f.Damage.Text) + ". Older backups may have the last good copies.",
	}
	if len(f.Damage.Keys) > 0 {
		words := []string{"restore-keys", "--file", f.Damage.Place}
		for _, key := range f.Damage.Keys {
			words = append(words, "--key", key)
		}
		c.Repair = []Step{{
			Purpose: "Put back the damaged parts of the keys from the newest complete backup. Newer changes stay: a policy that may be outdated is only printed.", Cost: asOwner,
			Command: f.command(append(words, f.sealFlag()...)...),
		}}
	}
	c.Repair = append(c.Repair, Step{
		Purpose: `Repair other records as "Corrupted records" in docs/operations/backup.md says. Then make a new backup, which ends this finding.`,
		Cost:    "Until then, remove no backup file.",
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
