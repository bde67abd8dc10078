// Package scale lets a test with many rounds play a sample among the quick tests, and all its rounds with the build tag long.
package scale

import (
	"flag"
	"strconv"
	"testing"

	"keyward/internal/keywardtest/must"
)

// Rounds returns all with the build tag long, and otherwise a tenth of it, rounded up.
func Rounds(all int) int { return (all + divisor - 1) / divisor }

// Checks applies Rounds to the checks of package rapid until the test ends. The test must not be parallel.
func Checks(t *testing.T) {
	t.Helper()
	checks := flag.Lookup("rapid.checks").Value
	all := checks.String()
	must.Do(t, checks.Set(strconv.Itoa(Rounds(must.Get(strconv.Atoi(all))))))
	t.Cleanup(func() { must.Do(t, checks.Set(all)) })
}
