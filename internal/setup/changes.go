package setup

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"keyward/internal/base/settings"
	"keyward/internal/systemd"
)

// reachedLastStep reports whether an earlier run has set up the backup jobs. The marker file is
// written too early for that: after an interruption, the operator has not seen the advice yet.
func reachedLastStep(s *systemd.Service) bool {
	return (s.Timer.Enabled || s.Timer.Masked) && (s.Continuous.Enabled || s.Continuous.Masked)
}

// printChanges is the plan of a repeated setup.
func (h *host) printChanges() {
	name := h.service.ShortName()
	newSeal := h.seal.target != h.service.Seal()

	switch {
	case isInForce(h.planned()) && !newSeal:
		h.printf("%s is already running with the configured settings.\n", name)
	case h.service.Active:
		h.printf("Setup will restart %s to apply its configuration.\n", name)
	default:
		h.printf("Setup will start %s.\n", name)
	}

	for _, change := range changedSettings(lastStartedSettings(h.service), h.effective(), h.Redact) {
		h.row(change.name, change.description)
	}
	if newSeal {
		h.printSeal()
	}
	if current := h.service.Backup.Flag("to"); current != h.backupDirectory() {
		h.row("backups", current+" → "+h.backupDirectory())
	}
	h.printAdministrator()
}

// lastStartedSettings returns the settings from before the operator's edits. It uses the current
// values for whatever the snapshot lacks.
func lastStartedSettings(service *systemd.Service) settings.Set {
	saved, err := readSnapshot(service)
	if err != nil {
		return service.Settings
	}
	text, err := readOptional(optionsFileOf(service))
	if err != nil {
		return service.Settings
	}

	environment := maps.Clone(service.Environment)
	saved.revertVariables(service, text, environment)

	previous, err := saved.withConfig(service, environment)
	if err != nil {
		return service.Settings
	}
	return previous.Settings
}

type settingChange struct{ name, description string }

// changedSettings describes the differences without revealing secrets.
func changedSettings(before, after settings.Set, redact Redactor) (changes []settingChange) {
	describe := func(s settings.Setting) string {
		if s.Source == settings.FromDefault {
			return "(default)"
		}
		return cmp.Or(strings.Join(redact(s), " "), "(empty)")
	}

	for _, s := range after.Sorted() {
		storedInDatabase := s.Is(settings.Permanent) && !s.Is(settings.Storage)
		if storedInDatabase || slices.Equal(before[s.Name].Values, s.Values) {
			continue
		}

		from, to := describe(before[s.Name]), describe(s)
		description := from + " → " + to
		if from == to { // only a secret differs
			description = "(changed)"
		}
		changes = append(changes, settingChange{s.Name, description})
	}
	return changes
}

// printNewAdvice prints only the advice that concerns this run's flags.
func (h *host) printNewAdvice() {
	if h.BackupTo != "" || h.S3Config != "" {
		h.printBucketNote()
	}
	h.printCredentialsNote()
}
