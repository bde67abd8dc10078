package diagnosis

import (
	"slices"

	"keyward/internal/base/terminal"
)

// sealStep returns a step that runs a command of `keyward admin` with the installation's seal.
// Only the doctor knows where its reader works, so it calls Report.CompleteSealCommands.
func sealStep(purpose string, words ...string) Step {
	return Step{
		Purpose:   purpose,
		Command:   terminal.Command(slices.Concat([]string{"keyward", "admin"}, words)...),
		NeedsSeal: true,
	}
}

// OwnerFlags returns the flags with which a command on the server's host opens this installation.
func (f InstallationFacts) OwnerFlags() []string {
	if f.Data == "" {
		return append([]string{"--database-from-env"}, f.sealFlag()...)
	}
	return append([]string{"--data", f.Data}, f.sealFlag()...)
}

// CompleteSealCommands replaces the command of each step that needs the seal. complete gets the
// flags for the server's host, which begin with ownerFlags.
func (r *Report) CompleteSealCommands(ownerFlags []string, complete func(command string, flags []string) string) {
	inSteps := func(steps []Step) []Step {
		steps = slices.Clone(steps) // a finding may share its steps with the whole repair
		for n, step := range steps {
			if step.NeedsSeal {
				steps[n].Command = complete(step.Command, slices.Concat(ownerFlags, step.hostFlags))
			}
		}
		return steps
	}
	inFindings := func(findings []Finding) {
		for n := range findings {
			findings[n].Repair = inSteps(findings[n].Repair)
		}
	}

	for n := range r.Installation {
		r.Installation[n].Repair = inSteps(r.Installation[n].Repair)
	}
	for n := range r.KeyStores {
		r.KeyStores[n].Repair = inSteps(r.KeyStores[n].Repair)
		inFindings(r.KeyStores[n].Findings)
	}
	for n := range r.LockedKeys {
		r.LockedKeys[n].Repair = inSteps(r.LockedKeys[n].Repair)
	}
	if r.AfterRestore != nil {
		r.AfterRestore.Repair = inSteps(r.AfterRestore.Repair)
	}
	if r.Clients != nil {
		r.Clients.Repair = inSteps(r.Clients.Repair)
		inFindings(r.Clients.Findings)
	}
}

// SealCommand runs a command in a pod that has the seal and, if possible, the backups.
func (p PodFacts) SealCommand(command string) string {
	pod := "deploy/" + p.Name
	if p.HasJobs {
		pod = p.continuousJob()
	}
	return terminal.Command("kubectl", "exec", "-it", pod, "--") + " " + command
}
