package cloudhsmcli

import (
	"errors"
	"slices"
	"strings"

	"github.com/peterh/liner"

	"keyward/internal/base/secret"
	"keyward/internal/command/completion"
)

// lineEditor edits lines on the terminal. Its history is only kept in memory.
type lineEditor struct{ state *liner.State }

func newLineEditor() *lineEditor {
	state := liner.NewLiner()
	state.SetCtrlCAborts(true)
	state.SetTabCompletionStyle(liner.TabPrints)
	state.SetCompleter(complete)
	return &lineEditor{state}
}

// read reads one line. It returns errPromptAborted after Ctrl-C and io.EOF after Ctrl-D.
func (e *lineEditor) read(prompt string) (string, error) {
	line, err := e.state.Prompt(prompt)
	if errors.Is(err, liner.ErrPromptAborted) {
		err = errPromptAborted
	}
	return line, err
}

// password reads a line without echo. It uses the editor, which may have buffered input already.
func (e *lineEditor) password(prompt string) (secret.Bytes, error) {
	typed, err := e.state.PasswordPrompt(prompt)
	if errors.Is(err, liner.ErrPromptAborted) {
		err = textInterrupted
	}
	return typedSecret(typed), err
}

// addToHistory adds a line to the history unless it may contain a password, in a (mistyped) option or as the first
// word.
func (e *lineEditor) addToHistory(line string, args []string) {
	if isCommand(args[0]) && !mayHoldPassword(args) {
		e.state.AppendHistory(line)
	}
}

func isCommand(word string) bool {
	root := newParser(&shellGrammar{}, new(strings.Builder)).Model.Node
	command, _ := completion.Descend(root, []string{word})
	return command != root
}

func mayHoldPassword(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		return isOption(arg) && strings.Contains(strings.ToLower(arg), "pas")
	})
}

func (e *lineEditor) close() { _ = e.state.Close() }

// complete returns completed lines for the last word: the commands and options that may follow.
func complete(line string) []string {
	begin := strings.LastIndexByte(line, ' ') + 1
	before, last := line[:begin], line[begin:]
	var lines []string
	for _, word := range completion.Propose(newParser(&shellGrammar{}, new(strings.Builder)).Model.Node, strings.Fields(before), last) {
		lines = append(lines, before+word+" ")
	}
	return lines
}
