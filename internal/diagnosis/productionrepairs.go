package diagnosis

import (
	"slices"
	"strings"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
)

// enableTLS is the repair for an endpoint without TLS.
func (f InstallationFacts) enableTLS() Step {
	if f.Data == "" {
		return Step{Purpose: "Restart keyward with --tls-cert and --tls-key, or with --acme-directory. " +
			"Then change AWS_ENDPOINT_URL to https."}
	}
	return Step{
		Purpose: "Restart keyward with --tls-self-signed, with --tls-cert and --tls-key, or with --acme-directory. " +
			"Then load the new endpoint settings into this shell.",
		Command: servicedir.LoadCommand("source", f.Data+"/env"),
	}
}

// backupCommand returns a backup command. Its passphrase makes it work with every seal, including
// those that would be lost with the host.
func (f InstallationFacts) backupCommand(seal []string) string {
	return f.command(slices.Concat([]string{"backup", "--to", "DIR", "--passphrase-file", "FILE"}, seal)...)
}

func (f InstallationFacts) backUpNightly() Step {
	return Step{
		Purpose: "Make a verified backup, and schedule the same command to run every night " +
			"(docs/operations/backup.md). DIR is a directory mounted from another host, and FILE contains the " +
			"recovery passphrase.",
		Cost:    asOwner,
		Command: f.backupCommand(f.sealFlag()),
	}
}

// moveSeal is the repair for Setup.SealBeside.
func (f InstallationFacts) moveSeal(p Process) []Step {
	move := Step{Purpose: "Move " + p.SealBeside + " out of the data directory. Do not delete the file, because you " +
		"may need it to restore earlier backups."}
	used := f.TriedSeals()
	if len(used) == 0 || !slices.Contains(f.sealFlag(), p.SealBeside) {
		return []Step{move}
	}

	id, _, _ := strings.Cut(used[0].Name, " ")
	newSeal := []string{"--seal-key", "NEWKEY"}
	return []Step{
		{
			Purpose: "Create a new seal (a key file that unlocks the root key). NEWKEY is a new file outside the data directory.",
			Cost:    asOwner,
			Command: f.command(slices.Concat([]string{"seal", "add", "--new-seal-key", "NEWKEY"}, f.sealFlag())...),
		},
		{Purpose: "Restart keyward with --seal-key NEWKEY instead of the old seal, and update your backup job to match."},
		{
			Purpose: "Make a backup in DIR with the new seal. FILE contains the recovery passphrase.",
			Command: f.backupCommand(newSeal),
		},
		{Purpose: "Remove the old seal.", Command: f.command(slices.Concat([]string{"seal", "remove", id}, newSeal)...)},
		move,
	}
}

// retireKeys is the repair for ProductionFacts.SharedKeys. transfer-admin deactivates only the key that
// calls it, so it comes last.
func (p ProductionFacts) retireKeys() (steps []Step) {
	for _, key := range p.SharedKeys {
		deactivate := terminal.Command("aws", "iam", "update-access-key", "--access-key-id", key, "--status", "Inactive")
		switch key {
		case p.CallerKey:
		case p.InitialKey:
			steps = append(steps, Step{
				Purpose: "Deactivate the initial access key.",
				Cost:    "Applications that still use it lose access.",
				Command: deactivate + " --user-name admin",
			})
		default:
			steps = append(steps, Step{Purpose: "In a shell that uses the root user's access key " + key +
				", run keyward admin transfer-admin NAME --to NAME.env. If you already have your own user, run: " + deactivate})
		}
	}

	if slices.Contains(p.SharedKeys, p.CallerKey) {
		steps = append(steps, Step{
			Purpose: "Create your own user NAME. This deactivates the access key that you are using now.",
			Command: "keyward admin transfer-admin NAME --to NAME.env && source ./NAME.env",
		})
	}
	return steps
}
