package diagnosis

import (
	"fmt"
	"slices"

	"keyward/internal/base/terminal"
)

// LostKeys are keys that a cluster lacks, according to the manifests of its backups. The operation FindLostKeys returns it.
type LostKeys struct {
	Material []LostMaterial
	Forks    []Fork
}

// LostMaterial is the material of a KMS key.
type LostMaterial struct {
	KeyId    string
	Alias    string // of the KMS key, if it has one
	BackupId string // the newest backup that has it, unless there is a Problem
	Problem  string // why it cannot be restored
}

// Fork is a backup of a former HSM.
type Fork struct {
	BackupId string
	Labels   []string // of the keys of programs that the cluster lacks
}

// insertsKeys reports whether the server is a keyward that can insert keys from backups into a running cluster.
func (c *chain) insertsKeys() bool { return c.Lost.exists() }

// insertMaterial completes the finding about KMS keys without material. The store stays connected, and its other keys go on working.
func (c *chain) insertMaterial(f *found, ids []string) {
	var hopeless []string
	for _, m := range c.Lost.Value.Material {
		switch {
		case !slices.Contains(ids, m.KeyId):
		case m.Problem != "":
			hopeless = append(hopeless, m.KeyId)
			f.evidence = append(f.evidence, c.Lost.evidence(c.keyName(m.KeyId)+": "+m.Problem))
		default:
			f.evidence = append(f.evidence, c.Lost.evidence(m.BackupId+" contains the key material for "+c.keyName(m.KeyId)))
		}
	}
	f.evidence = f.evidence[:min(len(f.evidence), 1+listed)]
	var options []string
	ids = slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(hopeless, id) })
	if slices.ContainsFunc(c.Lost.Value.Material, func(m LostMaterial) bool { return m.Problem != "" }) {
		for _, id := range ids {
			options = append(options, "--key", id) // otherwise the command fails because of the others
		}
	}
	if len(hopeless) > 0 {
		f.needs.advice = []string{fmt.Sprintf("The key material for %s cannot be restored from any cluster backup. "+
			"If an HSM host that stored the key material still exists, start the node on that host. An older "+
			"backup file from \"keyward admin backup\" may also contain the key material. If you have neither, "+
			"schedule these KMS keys for deletion.", list(c.keyNames(hopeless)))}
	}
	if len(ids) > 0 {
		purpose := fmt.Sprintf("Restore the key material for %s from cluster backups. "+
			"The key store stays connected, and its other keys keep working.", count(len(ids), "KMS key"))
		f.needs.steps = []Step{c.restoreKeys(purpose, "", options...)}
	}
}

// restoreKeys returns a step that runs `keyward admin restore-keys`. Without a backup, it restores only the material of KMS keys.
func (c *chain) restoreKeys(purpose, backup string, options ...string) Step {
	input := []any{"ClusterId", c.clusterID(), "Username", c.admin().Name, "Password", adminPassword}
	if backup != "" {
		input, options = append(input, "BackupId", backup), append(options, "--backup", backup)
	}
	s := Step{Purpose: purpose, Cost: c.askPassword(), Calls: []Call{newCall("", "keyward", "RestoreKeys", input)}}
	s.PasswordFile = c.AdminPassword
	if c.admin().MFA {
		s = s.costs("This command cannot log in as " + c.admin().Name + ", who has MFA enabled. With --admin, specify an admin without MFA.")
	}
	options = append(options, "--ask-password")
	if c.admin().Name != "admin" {
		options = append(options, "--admin", c.admin().Name)
	}
	return s.line(c.program() + " " + terminal.Command(append([]string{"admin", "restore-keys", "--cluster", c.clusterID()}, options...)...))
}

// forks finds keys of programs that only the backup of a former HSM has. They are lost when that backup expires.
func forks(c *chain) (all []found) {
	for _, fork := range c.Lost.Value.Forks {
		var labels []string
		for _, label := range slices.Compact(slices.Sorted(slices.Values(fork.Labels))) {
			labels = append(labels, fmt.Sprintf("%q", label))
		}
		all = append(all, found{
			sentence: fmt.Sprintf("The cluster is missing %s that existed on a former HSM: %s.",
				count(len(fork.Labels), "key"), list(labels)),
			evidence: []Evidence{c.Lost.evidence(fork.BackupId + " is a fork (a backup of the former HSM)")},
			needs: needs{steps: []Step{c.restoreKeys(fmt.Sprintf(
				"Restore the missing keys from %s, the former HSM's backup. Use --dry-run to list them. "+
					"If the keys were deleted intentionally, delete this backup instead.", fork.BackupId), fork.BackupId)}},
		})
	}
	return all
}
