//go:build long

package helm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestMarkNodesAsTest in e2e/commands runs the hook's command.
func TestUpgradeChecksDev(t *testing.T) {
	isCheck := func(r resource) bool {
		return r.Kind == "Job" && strings.Contains(fmt.Sprint(r.Spec), "serve --check --dev=true")
	}

	for _, dev := range []bool{true, false} {
		all := resources(t, allResources, "--is-upgrade", fmt.Sprint("--set=settings.dev=", dev))
		if got := slices.ContainsFunc(all, isCheck); got != dev {
			t.Errorf("with dev=%t, the hook exists: %t", dev, got)
		}
	}
}
