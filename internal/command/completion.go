package command

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/completion"
	"keyward/internal/command/target"
)

// completionCommand is `keyward completion`.
type completionCommand struct {
	target.NoDiscovery
	Shell string `arg:"" enum:"bash,zsh,fish" help:"The shell: bash, zsh or fish."`
}

// completionScripts ask `keyward propose` for the next word. If it proposes none, the shells complete file names.
var completionScripts = map[string]string{
	"bash": `# source <(keyward completion bash)
_keyward() {
	COMPREPLY=($("$1" propose "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _keyward keyward
`,
	"zsh": `#compdef keyward
# source <(keyward completion zsh), after compinit, or save it as _keyward in a directory of $fpath
_keyward() {
	local -a proposed=("${(@f)$("$words[1]" propose "${(@)words[2,CURRENT]}" 2>/dev/null)}")
	if [[ -n $proposed ]]; then compadd -a proposed; else _files; fi
}
if [[ $funcstack[1] == _keyward ]]; then _keyward; else compdef _keyward keyward; fi
`,
	"fish": `# keyward completion fish | source
function __keyward_propose
	set -l words (commandline -opc)
	set -l proposed ($words[1] propose $words[2..] (commandline -ct) 2>/dev/null)
	if set -q proposed[1]
		printf '%s\n' $proposed
	else
		__fish_complete_path (commandline -ct)
	end
end
complete -c keyward -f -a '(__keyward_propose)'
`,
}

// Run prints the script.
func (c *completionCommand) Run(env cli.Env) error {
	_, err := fmt.Fprint(env.Stdout, completionScripts[c.Shell])
	return err
}

// proposeCommand is `keyward propose`, for the scripts of completionCommand.
type proposeCommand struct {
	target.NoDiscovery
	Words []string `arg:"" optional:"" allowempty:"" help:"The words of the command line up to the cursor, without the program's name."`
}

// Run prints the words that may be typed, one on each line.
func (c *proposeCommand) Run(env cli.Env, app *kong.Kong) error {
	before, typed := c.Words, ""
	if n := len(before); n > 0 {
		before, typed = before[:n-1], before[n-1]
	}
	before = slices.DeleteFunc(before, func(word string) bool { return word == "=" }) // bash makes --flag=value three words
	root := app.Model.Node
	if command, rest := completion.Descend(root, before); command.Name == "cloudhsm-cli" {
		root, _ = cloudhsmcli.Grammars()
		before = rest
	}
	for _, word := range completion.Propose(root, before, typed) {
		if _, err := fmt.Fprintln(env.Stdout, word); err != nil {
			return err
		}
	}
	return nil
}
