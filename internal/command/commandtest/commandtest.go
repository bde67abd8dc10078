// Package commandtest helps to test commands through their command lines.
package commandtest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"keyward/internal/command/cli"
	"keyward/internal/keywardtest/must"
)

// Runner returns a function that runs a command line in this process. It takes command.Run, which this
// package cannot import because that package's own tests use it.
func Runner(run func(context.Context, cli.Env) int) func(*testing.T, string) (stdout, stderr string, status int) {
	return func(t *testing.T, line string) (string, string, int) {
		t.Helper()

		var out, errs strings.Builder
		status := run(t.Context(), cli.Env{Args: strings.Fields(line), Stdout: &out, Stderr: &errs, Getenv: os.Getenv})
		return out.String(), errs.String(), status
	}
}

// WriteConfig enters a new directory with the file k.yaml.
func WriteConfig(t *testing.T, text string) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile("k.yaml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// UseStoppedEndpoint configures the AWS environment for a server that no longer listens.
func UseStoppedEndpoint(t *testing.T) {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	server.Close()

	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if prefix, _, _ := strings.Cut(name, "_"); slices.Contains([]string{"AWS", "KEYWARD", "XDG"}, prefix) {
			t.Setenv(name, "") // restores the value afterwards
			must.Do(t, os.Unsetenv(name))
		}
	}

	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_REGION", "us-east-1")
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIAEXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "example")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_MAX_ATTEMPTS", "1")
}
