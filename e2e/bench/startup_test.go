//go:build long

package bench

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/must"
)

// BenchmarkStartup times short-lived processes of a release's build. Each turn is one start, so p50 is
// the median duration, and a ratio of 2 means half the time.
func BenchmarkStartup(b *testing.B) {
	sides := func(references []*side, run func(program string) time.Duration) []*side {
		all := []*side{startSide("this version", keywardtest.ReleasedBinary(b), run)}
		if program := os.Getenv(baselineVariable); program != "" {
			all = append(all, startSide("baseline", program, run))
		}

		all = append(all, references...)
		all[0].against = all[1:]
		return all
	}

	b.Run("ready", func(b *testing.B) {
		var references []*side
		if program, err := exec.LookPath("vault"); err == nil {
			references = append(references, startSide("Vault", program, func(program string) time.Duration {
				return untilReady(b, "Root Token:", program, "server", "-dev", "-dev-no-store-token", "-dev-listen-address")
			}))
		}

		compare(b, sides(references, func(program string) time.Duration {
			return untilReady(b, "keyward is ready", program, "dev", "--listen")
		})...)
	})

	for name, args := range map[string][]string{
		"version":   {"version"},
		"command":   {"dev", "--", "true"},
		"key-store": {"dev", "--key-store", "--", "true"},
	} {
		b.Run(name, func(b *testing.B) {
			compare(b, sides(nil, func(program string) time.Duration {
				began := time.Now()
				must.Do(b, exec.CommandContext(b.Context(), program, args...).Run())
				return time.Since(began)
			})...)
		})
	}
}

func startSide(name, program string, run func(program string) time.Duration) *side {
	return &side{name: name, load: func() Result {
		took := run(program)
		return Result{Calls: 1, Elapsed: took, P50: took, P99: took}
	}}
}

// untilReady starts a server, whose last argument is its address, and times it until it prints a text.
func untilReady(b *testing.B, text, program string, args ...string) time.Duration {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()

	server := exec.CommandContext(ctx, program, slices.Concat(args, []string{acmetest.FreeAddress(b)})...)
	server.Env = append(os.Environ(), "HOME="+b.TempDir())
	lines := bufio.NewScanner(must.Get(server.StdoutPipe()))

	began := time.Now()
	must.Do(b, server.Start())
	defer func() {
		_ = server.Process.Signal(syscall.SIGTERM) // only the start is of interest
		_ = server.Wait()
	}()

	for lines.Scan() {
		if strings.Contains(lines.Text(), text) {
			return time.Since(began)
		}
	}
	b.Fatalf("%s did not become ready", program)
	return 0
}
