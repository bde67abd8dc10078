package command

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/google/jsonschema-go/jsonschema"

	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
	"keyward/internal/keywardtest/must"
)

// requiredArguments completes the command lines that would otherwise be usage errors.
var requiredArguments = map[string]string{
	"admin explain":          "--principal arn:aws:iam::111122223333:root --action kms:ListKeys",
	"admin hsm-audit":        "--hsm hsm-aaaaaaaaaaa",
	"admin issuer-ca":        "--issuer https://localhost",
	"admin key access":       "alias/app",
	"admin key reset-policy": "alias/app",
	"admin key set-format":   "aws alias/app",
	"admin restore":          "missing.kwb --check",
	"admin seed":             "missing.yaml --check",
	"admin locate-key":       "alias/app",
	"device check":           "missing",
	"serve":                  "--check --database postgres:///keyward?host=/missing --seal-key missing",
	"up":                     "--check",
	"xks-proxy run":          "--check --tls-cert missing --tls-key missing",
}

// offlineCommands can succeed without a server.
var offlineCommands = []string{"drill list", "serve", "up"}

func TestEveryCommandPrintsJSONWhileKeywardIsDown(t *testing.T) {
	var schema jsonschema.Schema
	must.Do(t, json.Unmarshal(must.Value(os.ReadFile("../../docs/doctor.schema.json"))(t), &schema))
	doctorSchema := must.Value(schema.Resolve(nil))(t)

	commandtest.UseStoppedEndpoint(t)

	for _, command := range NewParser(cli.Env{}).Model.Leaves(true) {
		for _, line := range jsonCommandLines(command) {
			t.Run(line, func(t *testing.T) {
				stdout, stderr, status := keyward(t, line)

				var document cli.Object
				if err := json.Unmarshal([]byte(stdout), &document); err != nil || len(document) == 0 {
					t.Fatalf("no JSON object; status %d, output:\n%s%s", status, stdout, stderr)
				}
				if status == 0 && slices.Contains(offlineCommands, cli.CommandPath(command)) {
					return
				}

				if status == 0 || document["error"] == nil && document["checks"] == nil {
					t.Errorf("the failure is not reported; status %d, output:\n%s", status, stdout)
				}
				if cli.CommandPath(command) == "doctor" {
					must.Do(t, doctorSchema.Validate(document))
					if document["status"] != "unknown" || status != cli.StatusUnexamined {
						t.Errorf("exit status %d, report status %v", status, document["status"])
					}
				}
			})
		}
	}
}

// jsonCommandLines returns invocations that fail at different stages, or none without a --json switch.
func jsonCommandLines(command *kong.Node) []string {
	if flag := cli.FlagNamed(command.Flags, "json"); flag == nil || !flag.IsBool() {
		return nil
	}

	line := cli.CommandPath(command) + " --json " + requiredArguments[cli.CommandPath(command)]
	lines := []string{line}
	if cli.CommandPath(command) == "admin restore" { // --check excludes a destination
		return lines
	}

	if cli.FlagNamed(command.Flags, "data") != nil {
		lines = append(lines, line+" --data missing")
	}
	if cli.FlagNamed(command.Flags, "database-from-env") != nil && !strings.Contains(line, "--database ") {
		lines = append(lines, line+" --database-from-env")
	}
	return lines
}
