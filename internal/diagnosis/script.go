package diagnosis

import "strings"

// A step's script is one compound command for bash and zsh. People paste it into interactive
// shells, so it must not contain exit, traps or comments.

// block adds a compound command to a step. The commands that body adds are indented between the
// lines head and tail.
func (s Step) block(head string, body func(Step) Step, tail string) Step {
	outer := s.Command
	s.Command = ""
	s = body(s)

	inner := "  " + strings.ReplaceAll(s.Command, "\n", "\n  ")
	s.Command = outer
	return s.line(head + "\n" + inner + "\n" + tail)
}

// always adds a line that also runs if the previous lines fail.
func (s Step) always(command string) Step {
	s.Command += "\n" + command
	return s
}

// orElse lets a failed call count as a success if another command succeeds. It makes a step
// repeatable, for example by confirming that the target of a deletion is already gone.
func (c Call) orElse(command string) Call {
	c.command = "{ " + c.command + " ||\n  " + command + "; }"
	return c
}
