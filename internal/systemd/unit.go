package systemd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"keyward/internal/base/settings"
)

// queryTimeout limits the wait for an unresponsive systemd.
const queryTimeout = 30 * time.Second

// Unit is the state of a systemd unit, and the configuration that its next startup will use.
type Unit struct {
	Name                    string
	Enabled, Active, Failed bool
	Masked                  bool
	Stopped                 bool      // deliberately, or it was never started
	RestartPrevented        bool      // by its exit status: another attempt could lock a device's PIN
	Running                 bool      // it has a process, which may still be starting
	Started                 time.Time // of that process
	ExitStatus              int       // of the last process

	Args        []string // the command line, with variables expanded
	Environment map[string]string
	Config      *settings.File // nil without --config
	Settings    settings.Set
	Files       []string // the environment files and the file of --config
	DropIns     []string
	Err         error // why the configuration is unknown, or nil

	user       string
	badConfig  bool // Err concerns only the file of --config
	groups     []string
	command    []string // as in the unit file
	schema     settings.Schema
	properties map[string]string // of "systemctl show"
}

// Systemctl runs systemctl and returns its standard output.
func Systemctl(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must act only through ctx

	out, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && len(failed.Stderr) > 0 {
		err = errors.New(strings.TrimSpace(string(failed.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w", args[0], err)
	}
	return string(out), nil
}

// LoadUnit queries systemd about a unit, and reads the unit's configuration files.
func LoadUnit(ctx context.Context, schema settings.Schema, name string) (*Unit, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	out, err := Systemctl(ctx, "show", name)
	if err != nil {
		return nil, err
	}
	return ParseUnit(schema, out), nil
}

// Reload returns the unit's current state and configuration.
func (u *Unit) Reload(ctx context.Context) (*Unit, error) { return LoadUnit(ctx, u.schema, u.Name) }

// FullEnvironment adds the variables that systemd gives to all units, as with DefaultEnvironment=.
func (u *Unit) FullEnvironment(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	assignments, err := Systemctl(ctx, "show", "--property=Environment", "--value")
	if err != nil {
		return nil, err
	}

	manager := Unit{Environment: make(map[string]string)}
	err = manager.readEnvironment(assignments, nil)
	maps.Copy(manager.Environment, u.Environment)
	return manager.Environment, err
}

// ParseUnit is LoadUnit for the output of "systemctl show".
func ParseUnit(schema settings.Schema, shown string) *Unit {
	properties := map[string]string{}
	var environmentFiles []string
	for line := range strings.SplitSeq(shown, "\n") {
		name, value, _ := strings.Cut(line, "=")
		properties[name] = value
		if name == "EnvironmentFiles" {
			environmentFiles = append(environmentFiles, value)
		}
	}

	u := &Unit{
		Name:        properties["Id"],
		Enabled:     properties["UnitFileState"] == "enabled",
		Active:      properties["ActiveState"] == "active",
		Failed:      properties["ActiveState"] == "failed",
		Stopped:     properties["ActiveState"] == "inactive",
		Masked:      properties["LoadState"] == "masked",
		Running:     properties["MainPID"] != "" && properties["MainPID"] != "0",
		Started:     wallTime(properties["ExecMainStartTimestampMonotonic"]),
		Environment: map[string]string{},
		DropIns:     SplitWords(properties["DropInPaths"]),
		command:     parseCommand(properties["ExecStart"]),
		schema:      schema,
		properties:  properties,
		user:        properties["User"],
		groups:      strings.Fields(properties["Group"] + " " + properties["SupplementaryGroups"]),
	}
	u.ExitStatus, _ = strconv.Atoi(properties["ExecMainStatus"]) // timers have none
	final := strings.Fields(properties["RestartPreventExitStatus"])
	u.RestartPrevented = slices.Contains(final, properties["ExecMainStatus"])

	u.Err = u.readEnvironment(properties["Environment"], environmentFiles)
	u.loadSettings()
	u.Err = errors.Join(u.Err, requirePackagedCommand(properties))
	if err := u.readConfig(); err != nil && u.Err == nil {
		u.Err = err
		u.badConfig = true
	}
	return u
}

// wallTime converts microseconds of the monotonic clock. systemctl's own dates lack the fraction.
func wallTime(monotonic string) time.Time {
	var now unix.Timespec
	then, err := time.ParseDuration(monotonic + "us")
	if err != nil || unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return time.Time{}
	}
	return time.Now().Add(then - time.Duration(now.Nano()))
}

func (u *Unit) readEnvironment(assignments string, files []string) error {
	for _, assignment := range SplitWords(assignments) {
		name, value, _ := strings.Cut(assignment, "=")
		u.Environment[name] = value
	}

	for _, file := range files {
		path, optional, _ := strings.Cut(file, " (ignore_errors=")
		u.Files = append(u.Files, path)

		text, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) && optional == "yes)" {
			continue
		}
		if err != nil {
			return err
		}
		maps.Copy(u.Environment, ParseEnvironment(string(text)))
	}
	return nil
}

func parseCommand(execStart string) []string {
	_, command, _ := strings.Cut(execStart, "argv[]=")
	command, _, _ = strings.Cut(command, " ; ")
	return strings.Fields(command)
}

// ErrCustomCommand is in Unit.Err if the operator has changed the command line.
var ErrCustomCommand = errors.New("replaces ExecStart")

var setsCommand = regexp.MustCompile(`(?m)^\s*ExecStart\s*=`)

// requirePackagedCommand rejects a custom command line. systemctl prints it without its quoting, and
// it may run a wrapper script.
func requirePackagedCommand(properties map[string]string) error {
	overrides := SplitWords(properties["DropInPaths"])
	if fragment := properties["FragmentPath"]; fragment != "" && !strings.Contains(fragment, "/lib/systemd/") {
		overrides = append(overrides, fragment)
	}

	for _, path := range overrides {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if setsCommand.Match(text) {
			return fmt.Errorf("%s %w, so the flags of %s are unknown", path, ErrCustomCommand, properties["Id"])
		}
	}
	return nil
}
