package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/runas"
	"keyward/internal/base/settings"
	"keyward/internal/base/usertext"
	"keyward/internal/systemd"
)

const rejectedSuffix = ".rejected"

// settingsError is a planning error that shows that the service cannot start with its settings.
type settingsError struct{ error }

func (e settingsError) Unwrap() error { return e.error }

// isPinned reports whether a setting must never be reverted. The previous seal may have been
// removed, and the previous database may lack keys.
func isPinned(s settings.Setting) bool { return s.Is(settings.Seal, settings.Storage) }

// revertibleVariables omits variables that are not settings, because a seal may depend on them.
func revertibleVariables(service *systemd.Service) []string {
	names := []string{optionsVariable}
	for _, s := range service.Settings.Sorted() {
		if s.Variable != "" && !isPinned(s) {
			names = append(names, s.Variable)
		}
	}
	return names
}

// rejectPlan returns the error for a failed plan. If the operator's edit is the cause, it reverts
// that edit, which would otherwise prevent the next startup.
func (h *host) rejectPlan(ctx context.Context, cause error, unchanged string) error {
	_, invalid := errors.AsType[settingsError](cause)
	if unreadable, ok := errors.AsType[*systemd.ConfigError](cause); ok && unreadable.Service.IsNode() == h.Node {
		h.service = unreadable.Service
		invalid = true
	}

	mayRevert := invalid && !h.Check && h.Restore == "" && (h.service.Enabled || h.service.Running)
	if mayRevert && (h.Config != "" || len(h.Names) > 0) { // the flags may be the only cause
		mayRevert = h.service.CheckSettings(ctx) != nil
	}

	if mayRevert && ctx.Err() == nil {
		if outcome := h.revert(uninterruptible(ctx), cause); outcome != nil {
			return outcome
		}
	}
	return fmt.Errorf("%w\n%s", cause, unchanged)
}

// revert puts back the last settings that started. It returns cause together with the outcome, or
// nil if there is nothing to put back.
func (h *host) revert(ctx context.Context, cause error) error {
	files, err := planRevert(h.service)
	if err != nil {
		return fmt.Errorf("%w\nThe previous settings were not put back: %w", cause, err)
	}
	if len(files) == 0 {
		return nil
	}

	report := "Put back the last settings that started."
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if exists(path) {
			report += "\nThe rejected version is in " + path + rejectedSuffix + "."
		}
		if err := h.replaceRejected(path, files[path]); err != nil {
			return fmt.Errorf("%w\nPutting back %s failed: %w", cause, path, err)
		}
	}

	if err := h.resume(ctx); err != nil {
		return &Error{
			fmt.Errorf("%w\n%s\nThose settings now fail too: %w", cause, report, err),
			"fix the cause, copy your edit back from the rejected version, and repeat the command",
		}
	}
	return &Error{
		fmt.Errorf("%w\n%s\n%s", cause, report, describeState(h.service)),
		"make the change again with a corrected value, and repeat the command",
	}
}

// planRevert returns the new content of each file that differs from the snapshot.
func planRevert(service *systemd.Service) (map[string][]byte, error) {
	saved, err := readSnapshot(service)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	files := make(map[string][]byte)
	if path := saved.ConfigPath; path != "" {
		if current, err := os.ReadFile(path); err != nil || !bytes.Equal(current, saved.Config) {
			files[path] = saved.Config
		}
	}

	text, err := readOptional(optionsFileOf(service))
	if err != nil {
		return nil, err
	}
	environment := maps.Clone(service.Environment)
	if reverted := saved.revertVariables(service, text, environment); reverted != text {
		files[optionsFileOf(service)] = []byte(reverted)
	}

	for path := range files {
		if !mayCopy(service, path) {
			return nil, fmt.Errorf("%s now leads to /run or to a directory of the service", path)
		}
	}

	previous, err := saved.withConfig(service, environment)
	if err != nil {
		return nil, err
	}
	return files, requireSamePinned(service, previous)
}

// revertVariables returns the new text of the options file, and updates environment to match.
func (saved snapshot) revertVariables(service *systemd.Service, text string,
	environment map[string]string,
) string {
	current := systemd.ParseEnvironment(text)

	for _, name := range revertibleVariables(service) {
		value, isSet := current[name]
		switch previous, wasSet := saved.Variables[name]; {
		case isSet && !wasSet:
			text = systemd.UnsetVariable(text, name)
			delete(environment, name)
		case value != previous:
			text = systemd.SetVariable(text, name, previous)
			environment[name] = previous
		}
	}
	return text
}

func requireSamePinned(current, previous *systemd.Service) error {
	text, unread := os.ReadFile(current.ConfigPath())

	for _, s := range current.Settings.Sorted() {
		same := slices.Equal(s.Values, previous.Settings[s.Name].Values)
		if current.Err != nil && !s.OverridesFile() { // the file is missing, or is not valid YAML
			same = unread != nil || slices.Equal(linesOf(s.Name, text), linesOf(s.Name, previous.Config.Text))
		}

		if isPinned(s) && !same {
			return fmt.Errorf("%s has changed, and setup never reverts that setting", s.Name)
		}
	}
	return nil
}

// linesOf returns the lines that appear to set a setting.
func linesOf(name string, file []byte) (lines []string) {
	text, err := usertext.Decode(file)
	if err != nil {
		text = file
	}

	for line := range strings.Lines(string(text)) {
		words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t:=\"'", r) })
		if len(words) > 0 && words[0] == name {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// replaceRejected keeps a copy of a file before it replaces its content.
func (h *host) replaceRejected(path string, content []byte) error {
	rejected, err := os.ReadFile(path)
	if err == nil {
		err = runas.Root.ReplaceFile(path+rejectedSuffix, 0o600, bytes.NewReader(rejected))
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return h.writeConfig(path, 0o640, content)
}

// resume starts a service that is failing. One that is serving, or that was stopped, stays as it is.
func (h *host) resume(ctx context.Context) error {
	if err := h.reload(ctx); err != nil {
		return err
	}
	if h.service.Stopped || h.service.RestartPrevented {
		return h.service.CheckSettings(ctx)
	}

	if h.service.Active { // systemd's own retry may have been faster
		h.startCompanions(ctx)
		return h.service.CheckSettings(ctx)
	}

	if _, err := h.applySettings(ctx); err != nil {
		return err
	}
	h.startCompanions(ctx)
	return nil
}

func (h *host) startCompanions(ctx context.Context) {
	for _, unit := range []*systemd.Unit{h.service.Events, h.service.Continuous} {
		if unit.Enabled && !unit.Active {
			if err := control(ctx, unit, "start"); err != nil {
				h.printf("warning: %v\n", err)
			}
		}
	}
}

// describeState lists the settings in force, except those that may contain a secret, and those
// for which the database has the last word.
func describeState(service *systemd.Service) string {
	if !service.Active {
		return service.ShortName() + " is not running"
	}
	if !isInForce(service) {
		return service.ShortName() + " is running, but other changes await its next restart"
	}

	text := service.ShortName() + " is running with these settings:"
	for _, s := range service.Settings.Sorted() {
		value := strings.Join(s.Values, " ")
		hasUserinfo := strings.Contains(value, "://") && strings.Contains(value, "@")
		omitted := hasUserinfo || s.Is(settings.Unsaved, settings.Seal, settings.Permanent)

		if !omitted && !slices.Equal(s.Values, s.Default) {
			text += fmt.Sprintf("\n  %-16s %s", s.Name, value)
		}
	}
	return text
}
