package setup

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/installation/testmark"
)

// checkKind keeps a test installation from being adopted for production. It never blocks a
// restore, or a host that is already set up.
func (h *host) checkKind(ctx context.Context) error {
	if !h.existing || h.repeated || h.Restore != "" {
		return nil
	}

	return h.service.Run(func() error {
		if testmark.Peek(ctx, h.service.Installation()) != testmark.Test {
			return nil
		}
		return &Error{
			errors.New("the service has a test installation, whose keys and credentials may be known to others"),
			fmt.Sprintf("to start over for production, run systemctl stop keyward, "+
				"move the contents of %s elsewhere, and repeat the command", h.data),
		}
	})
}
