//go:build long

package bench

import (
	"net/http"
	"os"
	"os/exec"
	"slices"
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
				return untilReady(b, "/v1/sys/health", program, "server", "-dev", "-dev-no-store-token", "-dev-listen-address")
			}))
		}

		compare(b, sides(references, func(program string) time.Duration {
			return untilReady(b, "/readyz", program, "dev", "--listen")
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

// untilReady starts a server, whose last argument is its address, and times it until a path succeeds.
func untilReady(b *testing.B, path, program string, args ...string) time.Duration {
	address := acmetest.FreeAddress(b)
	server := exec.CommandContext(b.Context(), program, slices.Concat(args, []string{address})...)
	server.Env = append(os.Environ(), "HOME="+b.TempDir())

	began := time.Now()
	must.Do(b, server.Start())
	defer func() {
		must.Do(b, server.Process.Signal(syscall.SIGTERM))
		_ = server.Wait() // only the start is of interest
	}()

	for ; time.Since(began) < time.Minute; time.Sleep(2 * time.Millisecond) {
		response, err := http.Get("http://" + address + path)
		if err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK {
			return time.Since(began)
		}
	}
	b.Fatalf("%s did not become ready", program)
	return 0
}
