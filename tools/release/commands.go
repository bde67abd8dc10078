package main

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
)

// describeCommands makes what follows from keyward's command line: the manual page and the scripts that complete commands in shells.
func (r *release) describeCommands() error {
	help, err := r.keyward("help", "--all")
	if err != nil {
		return err
	}
	commands := manualEntries(help)
	if len(commands) == 0 {
		return errors.New("keyward help --all lists no commands")
	}
	r.manual = bytes.Replace(embedded("keyward.1"), []byte("@COMMANDS@\n"), commands, 1)
	r.completions = make(map[string][]byte)
	for _, shell := range []string{"bash", "zsh", "fish"} {
		if r.completions[shell], err = r.keyward("completion", shell); err != nil {
			return err
		}
	}
	return nil
}

// keyward runs the program on this machine and returns its output. The help has one line for each command.
func (r *release) keyward(args ...string) ([]byte, error) {
	run := append([]string{"run", "-trimpath", "-buildvcs=false", "./cmd/keyward"}, args...)
	return r.output(append(settings(runtime.GOOS, runtime.GOARCH), "COLUMNS=1000"), "go", run...)
}

// commandLine matches a command in the help, and its description.
var commandLine = regexp.MustCompile(`(?m)^  (\w.*?)  +(.+)$`)

// manualEntries converts the commands in the help to the format of man(7).
func manualEntries(help []byte) (all []byte) {
	escape := strings.NewReplacer(`\`, `\e`, "-", `\-`)
	for _, line := range commandLine.FindAllSubmatch(help, -1) {
		all = fmt.Appendf(all, ".TP\n.B %s\n%s\n", escape.Replace(string(line[1])), escape.Replace(string(line[2])))
	}
	return all
}
