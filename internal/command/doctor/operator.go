package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"keyward/internal/command/prompt"
	"keyward/internal/diagnosis"
)

// Operator is the person or script that answers the questions of a repair.
type Operator struct{ prompt.Dialog }

// show prints a step under a title: with its calls if the doctor makes them one by one, or else with its command.
func (o *Operator) show(title string, step diagnosis.Step) error {
	p := &printer{out: o.Out}
	p.printf("\n")
	p.wrapped("", strings.Join([]string{title, step.Purpose, step.Cost}, " "))
	if step.Fixable && step.Procedure().Name == "" {
		for _, c := range step.Calls {
			p.printf("  ")
			p.hanging("    ", c.Service+" "+c.Operation+" "+strings.ReplaceAll(string(c.Input), `,"`, `, "`))
		}
		step.Command = ""
	}
	p.stepCommands("  ", step)
	return p.err
}

// say prints a paragraph. If that fails, so does the next question.
func (o *Operator) say(format string, args ...any) {
	(&printer{out: o.Out}).wrapped("", fmt.Sprintf(format, args...))
}

// ask prints a question and returns the answer.
func (o *Operator) ask(ctx context.Context, question string) (string, error) {
	answer, err := o.Line(ctx, question)
	return answer, stopped(err)
}

// stopped explains the error of a question that was not answered.
func stopped(err error) error {
	switch {
	case err == io.EOF: // a wrapped one is a broken connection
		return fmt.Errorf("%w, because the input ended; in a container, add -it to exec", ErrStopped)
	case errors.Is(err, prompt.ErrCancelled):
		return ErrStopped
	default:
		return err
	}
}
