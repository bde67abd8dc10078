package command

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/google/jsonschema-go/jsonschema"

	"keyward/internal/keywardtest/must"
)

// requiredArguments completes the command lines that would otherwise be usage errors.
var requiredArguments = map[string]string{
	"admin explain":    "--principal arn:aws:iam::111122223333:root --action kms:ListKeys",
	"admin hsm-audit":  "--hsm hsm-aaaaaaaaaaa",
	"admin issuer-ca":  "--issuer https://localhost",
	"admin key access": "alias/app",
	"admin restore":    "missing.kwb --check",
	"admin seed":       "missing.yaml --check",
	"admin where":      "alias/app",
	"device check":     "missing",
	"serve":            "--check --database postgres:///keyward?host=/missing --seal-key missing",
	"up":               "--check",
	"xks-proxy run":    "--check --tls-cert missing --tls-key missing",
}

// offlineCommands can succeed without a server.
var offlineCommands = []string{"drill list", "serve", "up"}

func TestEveryCommandPrintsJSONWhileKeywardIsDown(t *testing.T) {
	var schema jsonschema.Schema
	must.Do(t, json.Unmarshal(must.Value(os.ReadFile("../../docs/doctor.schema.json"))(t), &schema))
	doctorSchema := must.Value(schema.Resolve(nil))(t)

	useStoppedEndpoint(t)

	for _, command := range NewParser(Env{}).Model.Leaves(true) {
		for _, line := range jsonCommandLines(command) {
			t.Run(line, func(t *testing.T) {
				stdout, stderr, status := keyward(t, line)

				var document Object
				if err := json.Unmarshal([]byte(stdout), &document); err != nil || len(document) == 0 {
					t.Fatalf("no JSON object; status %d, output:\n%s%s", status, stdout, stderr)
				}
				if status == 0 && slices.Contains(offlineCommands, CommandPath(command)) {
					return
				}

				if status == 0 || document["error"] == nil && document["checks"] == nil {
					t.Errorf("the failure is not reported; status %d, output:\n%s", status, stdout)
				}
				if CommandPath(command) == "doctor" {
					must.Do(t, doctorSchema.Validate(document))
					if document["status"] != "unknown" || status != StatusUnexamined {
						t.Errorf("exit status %d, report status %v", status, document["status"])
					}
				}
			})
		}
	}
}

// jsonCommandLines returns invocations that fail at different stages, or none without a --json switch.
func jsonCommandLines(command *kong.Node) []string {
	if flag := FlagNamed(command.Flags, "json"); flag == nil || !flag.IsBool() {
		return nil
	}

	line := CommandPath(command) + " --json " + requiredArguments[CommandPath(command)]
	lines := []string{line}
	if CommandPath(command) == "admin restore" { // --check excludes a destination
		return lines
	}

	if FlagNamed(command.Flags, "data") != nil {
		lines = append(lines, line+" --data missing")
	}
	if FlagNamed(command.Flags, "database-from-env") != nil && !strings.Contains(line, "--database ") {
		lines = append(lines, line+" --database-from-env")
	}
	return lines
}

// useStoppedEndpoint configures the AWS environment for a server that no longer listens.
func useStoppedEndpoint(t *testing.T) {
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
