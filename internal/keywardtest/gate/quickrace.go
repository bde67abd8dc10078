package main

import (
	"os"
	"os/exec"
	"slices"
)

// runQuickRace runs the quick tests of the packages that the core runs with the race detector.
// Unlike their long tests, these need neither root nor other programs.
func runQuickRace(t *table) error {
	args := slices.Concat([]string{"test", "-vet=off", "-timeout=30m"}, builds[race].flags)
	for _, r := range t.rows {
		if r.suite == "core" && r.build == race {
			args = append(args, "./"+r.target)
		}
	}

	command := exec.Command("go", args...)
	command.Env = append(os.Environ(), builds[race].env...)
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	return command.Run()
}
