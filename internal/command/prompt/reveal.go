package prompt

import (
	"context"
	"errors"
	"fmt"
	"io"

	"keyward/internal/base/secret"
)

// The alternate screen has no scrollback. It is also cleared, for terminals that do not have one.
const (
	enterAlternateScreen = "\x1b[?1049h\x1b[H\x1b[J"
	leaveAlternateScreen = "\x1b[H\x1b[J\x1b[?1049l"
)

// Reveal shows a secret until the operator presses Enter.
func (t *Terminal) Reveal(ctx context.Context, instructions string, value secret.Bytes) error {
	_, err := fmt.Fprintf(t.out, "%s%s\n\n    %s\n\n", enterAlternateScreen, instructions, value.Expose())
	if err == nil {
		_, err = t.Line(ctx, "Press Enter to hide it: ")
	}

	_, notCleared := io.WriteString(t.out, leaveAlternateScreen)
	return errors.Join(err, notCleared)
}
