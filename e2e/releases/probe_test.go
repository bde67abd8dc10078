//go:build long

package releases

import (
	"os/exec"
	"slices"
	"strings"
)

// probeReleased passes each released command and flag to the parser, because the help does not list
// aliases as entries. cloudhsm-cli has its own parser, whose help lists everything.
func (s surface) probeReleased() {
	for command, flags := range s.releasedFlags() {
		s.set(s.flags(command), "command "+command) // also finds newly required flags

		rejected := s.rejectedFlags(command, flags)
		for _, flag := range flags {
			s.set(!slices.Contains(rejected, flag), "flag "+command+": "+flag)
		}
	}

	if s.flags("admin nonsense") {
		s.t.Error("the probe accepts an unknown command")
	}
	for _, wrong := range []string{"--nonsense", "--nonsense=", "--data", "--dev="} {
		rejected := s.rejectedFlags("up", []string{"--empty", wrong, "--listen=", "--xks-timeout="})
		if !slices.Equal(rejected, []string{wrong}) {
			s.t.Errorf("the probe rejects %q, want %q", rejected, wrong)
		}
	}
}

// set adds or removes a line.
func (s surface) set(exists bool, line string) {
	if exists {
		s.lines[line] = true
	} else {
		delete(s.lines, line)
	}
}

// releasedFlags returns the commands of the last release, with their flags.
func (s surface) releasedFlags() map[string][]string {
	released := map[string][]string{}

	for _, m := range matches(`^(?:command|flag) ([\w -]+)(?:: (\S+))?$`, s.read(releasedSurface)) {
		command, flag := m[1], m[2]
		if strings.HasPrefix(command, "cloudhsm-cli") {
			continue
		}

		flags := released[command]
		if flag != "" && !slices.Contains(flags, flag) {
			flags = append(flags, flag)
		}
		released[command] = flags
	}

	return released
}

// rejectedFlags returns the flags that the parser does not know for a command. A flag that ends in
// "=" must take a value, and other flags must not.
//
// All flags are passed to one process. The parser stops at the first error, so it has accepted them
// if it complains about an unknown flag at the end. Otherwise, the flag that it names is probed
// separately, because the sample value may only have the wrong type.
func (s surface) rejectedFlags(command string, flags []string) (rejected []string) {
	const last, sampleValue = "--end-of-probe", "2" // the value is not a valid Boolean

	for flags = slices.Clone(flags); len(flags) > 0; {
		args := strings.ReplaceAll(strings.Join(flags, " "), "=", "="+sampleValue)
		out, _ := s.parse(command, args+" "+last)
		if strings.HasPrefix(out, "keyward: unknown flag "+last) {
			break
		}

		words := strings.Fields(strings.ReplaceAll(out, ":", " "))
		suspect := max(0, slices.IndexFunc(flags, func(flag string) bool {
			return slices.Contains(words, strings.TrimSuffix(flag, "="))
		}))
		if !s.acceptsFlag(command, flags[suspect]) {
			rejected = append(rejected, flags[suspect])
		}
		flags = slices.Delete(flags, suspect, suspect+1)
	}

	return rejected
}

// acceptsFlag probes one flag without a value.
func (s surface) acceptsFlag(command, flag string) bool {
	name, takesValue := strings.CutSuffix(flag, "=")

	out, err := s.parse(command, name)
	if takesValue {
		return err != nil && strings.HasPrefix(out, "keyward: --")
	}
	return err == nil
}

// parse passes flags to the parser without running the command.
func (s surface) parse(command, flags string) (string, error) {
	args := strings.Fields(command + " --help " + flags)
	probe := exec.CommandContext(s.t.Context(), s.i.Binary, args...)
	probe.Env = s.i.Env()

	out, err := probe.CombinedOutput()
	return string(out), err
}
