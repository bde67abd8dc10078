package doctor

import (
	"fmt"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

// withOverload adds the overload checks to the error of a failed diagnosis, which prints no report.
func withOverload(err error, checks []diagnosis.Check) error {
	for _, check := range checks {
		err = fmt.Errorf("%w\n%s", err, terminal.Visible(check.Sentence()))
	}
	return err
}
