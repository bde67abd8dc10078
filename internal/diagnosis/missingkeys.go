package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// returnStep searches the backups for a key or its key material. holder is the destination of a
// backup that should have it, or "".
func returnStep(purpose, key string, files []BackupFile, holder string) Step {
	words := []string{"restore-keys", "--missing", "--key", key}

	destination := CurrentDestination(files)
	if holder != "" && holder != destination {
		destination = holder
		words = append(words, "--file", holder)
	}

	step := sealStep(purpose, words...)
	step.Cost = "Nothing is overwritten, and other keys are not affected."
	step.hostFlags = bucketFlags(files, destination)
	return step
}

// enableStep has no calls, so that --fix cannot skip the review.
func enableStep(keyARN string) Step {
	return Step{
		Purpose: "The key returns disabled. Check who can use it, and then enable it.",
		Command: terminal.Command("aws", "kms", "enable-key", "--key-id", keyARN),
	}
}

// passARNStep is for clients that decrypt a key's data through an alias of another key.
func passARNStep(alias, keyARN string) Step {
	return Step{Purpose: fmt.Sprintf("%s now belongs to another key, whose data needs it, so do not move it. "+
		"To decrypt the older data, clients must omit KeyId, or pass %s.", alias, keyARN)}
}

// missingKeys finds keys that have vanished without a deletion in the audit log.
func missingKeys(c *chain) (all []found) {
	if !c.storeless() {
		return nil
	}

	for _, k := range c.DeletedKeys {
		worst, call := k.worstCall()
		if worst != missingKey {
			continue
		}

		// The ciphertext does not show the key's account, but an ID would select all of its Regions.
		id := keyID(k.ARN)
		name := id
		if strings.HasPrefix(id, "mrk-") {
			name = k.ARN
		}

		when, seen := "long ago", ""
		if !c.HistorySince.IsZero() {
			when = "before " + date(c.HistorySince)
			seen = " since " + date(c.HistorySince)
		}

		purpose := "Bring the key back, unless it was deleted on purpose " + when + ". " + outlookAfterRestore
		enable := enableStep(k.ARN)
		enable.Purpose += " If it belongs to another account, use the command that the previous step prints."
		steps := []Step{returnStep(purpose, name, k.Files.Value, ""), enable}

		all = append(all, found{
			sentence: fmt.Sprintf("Clients need KMS key %s, which encrypted their data here, "+
				"but no longer exists in any account or Region.", id),
			evidence: []Evidence{
				(&streak{Event: *call}).evidence(),
				{Source: "cloudtrail:LookupEvents", Text: "The audit log shows no deletion" + seen + "."},
			},
			needs: needs{steps: append(steps, k.aliasSteps()...)},
		})
	}
	return all
}

// missingMaterial finds keys that lack the key material of ciphertexts which they have issued.
func missingMaterial(c *chain) (all []found) {
	for k, streaks := range c.withCause(lostMaterial) {
		steps := []Step{returnStep("Bring the key material back. "+outlookAfterRestore, k.ARN, k.Files.Value, "")}
		if k.Withdrawn() {
			steps = append(steps, enableStep(k.ARN))
		}

		all = append(all, found{
			key:      k,
			sentence: k.Name + " lacks the key material that encrypted some of its clients' data.",
			evidence: []Evidence{streaks[0].evidence()},
			needs:    needs{steps: steps},
		})
	}
	return all
}

// MaterialReturns are the events that can give a key missing key material.
var MaterialReturns = []string{"RestoreKey", "ImportKeyMaterial"}

// importedMaterialSteps returns the way back after DeleteImportedKeyMaterial, or nil. Expired key
// material never returns, and AWS has no backups.
func (k *Key) importedMaterialSteps() []Step {
	changes := slices.DeleteFunc(slices.Clone(k.Changes.Value), func(e Event) bool {
		return !strings.HasSuffix(e.Name, "KeyMaterial")
	})
	if !k.Files.exists() || len(changes) == 0 || changes[0].Name != "DeleteImportedKeyMaterial" {
		return nil
	}

	imported := *k.Metadata.CreationDate
	if at := slices.IndexFunc(changes, func(e Event) bool { return e.Name == "ImportKeyMaterial" }); at >= 0 {
		imported = changes[at].Time
	}

	outlook, holder := backupOutlook(k.Files, imported, changes[0].Time)
	purpose := "If you do not have the original, bring the key material back from a backup. " + outlook
	return []Step{returnStep(purpose, *k.Metadata.Arn, k.Files.Value, holder), enableStep(*k.Metadata.Arn)}
}
