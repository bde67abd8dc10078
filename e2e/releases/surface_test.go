//go:build long

package releases

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"keyward/internal/keywardtest"
)

// TestSurface checks that everything that programs could rely on in the last release still exists. The file testdata/surface-COMMIT.txt has
// a line for each command, flag, exit status, file, environment variable, route, metric, operation, and field of JSON output or of seed
// files. With -save, the test writes the file of the current version.
//
// The lines come from a running installation, and show only that a thing exists, not that it behaves as before. "rare-metric" lines are
// weaker: these metrics need several nodes or a fault, so the test only finds their names in the executable. The members of API requests
// and responses, and the operations of iam-toolbox, have no lines.
func TestSurface(t *testing.T) {
	t.Parallel()
	s := surface{filler{t: t, i: keywardtest.Start(t, keywardtest.Options{})}, map[string]bool{}}
	s.commands(nil, "help --all")
	s.flags("cloudhsm-cli configure-cli")
	s.installation()
	s.outputs()
	s.metrics()
	s.operations()
	if *save != "" {
		text := strings.Join(slices.Sorted(maps.Keys(s.lines)), "\n") + "\n"
		if err := os.WriteFile("testdata/surface-"+*save+".txt", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	released := strings.Split(strings.TrimSpace(s.read(releasedSurface)), "\n")
	for _, line := range released {
		isRemoved := isRemovedOnPurpose(line)
		if s.lines[line] == isRemoved && !strings.HasPrefix(line, "needs ") { // a required flag may become optional
			t.Errorf("%s: exists: %t, in removedOnPurpose: %t", line, s.lines[line], isRemoved)
		}
	}
	for line := range s.lines {
		needs, isNeeded := strings.CutPrefix(line, "needs ")
		command, _, _ := strings.Cut(needs, ":")
		if isNeeded && slices.Contains(released, "command "+command) && !slices.Contains(released, line) {
			t.Errorf("new: %s", line)
		}
	}
}

const releasedSurface = "testdata/surface-" + keywardtest.LastRelease + ".txt"

// removedOnPurpose has the lines of releasedSurface for which the changelog gives an upgrade step.
// The line of a command also stands for its flags.
var removedOnPurpose = []string{
	"flag demo: --data=",
	"command admin backup-elsewhere",
	"command admin copies",
	"command admin forget-machine",
	"command admin hand-over",
	"command admin machines",
	"command admin sign-in readmit",
	"command admin where",
	"flag admin rotate-root-key: --adopt",
	"flag doctor: --endings",
	"flag load: --for=",
	"flag login: --device",
	"operation keyward ListSignInRoles",
	"operation keyward RedeemSignInCode",
}

func isRemovedOnPurpose(line string) bool {
	if flag, isFlag := strings.CutPrefix(line, "flag "); isFlag {
		command, _, _ := strings.Cut(flag, ":")
		if slices.Contains(removedOnPurpose, "command "+command) {
			return true
		}
	}
	return slices.Contains(removedOnPurpose, line)
}

// surface collects the lines of the current version.
type surface struct {
	filler
	lines map[string]bool
}

func (s surface) add(format string, args ...any) { s.lines[fmt.Sprintf(format, args...)] = true }

func (s surface) read(file string) string {
	s.t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

// keyward runs a command with more environment variables, and returns its standard output and exit status.
func (s surface) keyward(args string, variables ...string) (out string, status int) {
	command := exec.CommandContext(s.t.Context(), s.i.Binary, strings.Fields(args)...)
	command.Env = slices.Concat(s.i.Env(), []string{"COLUMNS=500"}, variables)
	text, _ := command.Output() // the status is -1 if the command did not run
	return string(text), command.ProcessState.ExitCode()
}

// fetch returns the body and status of a response.
func (s surface) fetch(response *http.Response, err error) (body string, status int) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }() // only read
	text, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text), response.StatusCode
}

// matches returns the submatches of all matches of a pattern, in which ^ and $ match at each line.
func matches(pattern, text string) [][]string {
	return regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1)
}

// commands adds the commands that the help of parent lists, with their flags.
func (s surface) commands(parent []string, helpArgs string) {
	help, _ := s.keyward(helpArgs)
	for _, m := range matches(`^  ([a-z][\w-]*(?: [a-z][\w-]*)*)(?:  |$)`, help) {
		command := strings.Join(append(parent, m[1]), " ")
		s.add("command %s", command)
		s.flags(command)
		if command == "cloudhsm-cli" {
			s.commands([]string{command}, command+" --help")
		}
	}
}

// flags adds the flags in a command's help. Those in its usage line are required.
func (s surface) flags(command string) {
	help, _ := s.keyward(command + " --help")
	help, _, _ = strings.Cut(help, "\nExamples:") // their continuation lines look like flags
	help = strings.ReplaceAll(help, "--[no-]", "--")
	for _, m := range matches(`^ {2,6}(?:(-\w), )?(--[\w-]+)(=?)`, help) {
		s.add("flag %s: %s%s", command, m[2], m[3])
		if m[1] != "" {
			s.add("flag %s: %s%s", command, m[1], m[3])
		}
	}
	usage, _, _ := strings.Cut(help, "\n")
	for _, m := range matches(` (--[\w-]+)`, usage) {
		s.add("needs %s: %s", command, m[1])
	}
}

// installation adds variables, files, routes and exit statuses.
func (s surface) installation() {
	for _, m := range matches(`^export (\w+)=`, s.read(filepath.Join(s.i.Data, "env"))) {
		s.add("variable %s", m[1])
	}
	for _, name := range []string{"env", "seal.key", "root.key", "keyward.db", "hsm-roots", "ExampleKeyStore/admin-password", "ExampleKeyStore/customerCA.crt"} {
		if exists(filepath.Join(s.i.Data, name)) {
			s.add("file %s", name)
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics", "/console/"} {
		_, status := s.fetch(http.Get(s.i.Endpoint + path))
		s.add("route GET %s %d", path, status)
	}
	// Some metrics and fields exist only with such keys.
	s.create("in the key store", members{"Origin": "AWS_CLOUDHSM", "CustomKeyStoreId": s.store(nil)["CustomKeyStoreId"]})
	s.call("", "ScheduleKeyDeletion", members{"KeyId": s.create("pending deletion", nil)})
	for _, args := range []string{
		"version", "no-such-command", "up --no-such-flag", "admin ready", "admin list-accounts", "admin trail deliver", "admin trail verify",
		"admin trail keys", "clock show", "clock advance 1h", "doctor", "doctor NoSuchStore", "admin seed --check no-such-file",
		"cloudhsm-cli user list", "cloudhsm-cli key list", "cloudhsm-cli no-such-command",
	} {
		_, status := s.keyward(args)
		s.add("status %s: %d", args, status)
	}
}

// outputs adds the fields of JSON output and of seed files.
func (s surface) outputs() {
	output := func(args string, variables ...string) (value members) {
		out, _ := s.keyward(args, variables...)
		if err := json.Unmarshal([]byte(out), &value); err != nil {
			s.t.Errorf("%s: %v\n%s", args, err, out)
		}
		return value
	}
	_, password := s.cluster(filepath.Join(s.i.Data, "ExampleKeyStore"))
	admin, user := []string{"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=" + password}, []string{"CLOUDHSM_ROLE=crypto-user", "CLOUDHSM_PIN=app:password1"}
	for _, c := range []struct {
		command, flags string
		login          []string
	}{
		{"doctor --json", "", nil},
		{"cloudhsm-cli user list", "", nil},
		{"cloudhsm-cli cluster hsm-info", "", nil},
		{"cloudhsm-cli user create", " --username app --role crypto-user --password password1", admin},
		{"cloudhsm-cli key generate-symmetric aes", " --label a --key-length-bytes 32", user},
		{"cloudhsm-cli key list", "", user},
		{"cloudhsm-cli key list --verbose", "", user},
	} {
		s.jsonFields("json "+c.command+": ", output(c.command+c.flags, c.login...))
	}
	schema := output("admin seed-schema")
	definitions, _ := schema["$defs"].(members)
	s.seedFields("seed ", schema, definitions)
}

func (s surface) jsonFields(path string, value any) {
	switch value := value.(type) {
	case members:
		for name, member := range value {
			s.jsonFields(path+"."+name, member)
		}
	case []any:
		for _, element := range value {
			s.jsonFields(path+"[]", element)
		}
	case string:
		s.add("%s str", path)
	case float64:
		s.add("%s number", path)
	case bool:
		s.add("%s bool", path)
	}
}

// seedFields adds the fields that a JSON Schema allows, and the values of its enumerations.
func (s surface) seedFields(path string, value any, definitions members) {
	schema, _ := value.(members)
	if reference, ok := schema["$ref"].(string); ok {
		schema, _ = definitions[filepath.Base(reference)].(members)
	}
	allowed, _ := schema["enum"].([]any)
	for _, value := range allowed {
		s.add("%s = %v", path, value)
	}
	if items := schema["items"]; items != nil {
		s.seedFields(path+"[]", items, definitions)
	}
	properties, _ := schema["properties"].(members)
	for name, property := range properties {
		s.add("%s.%s", path, name)
		s.seedFields(path+"."+name, property, definitions)
	}
}

// metrics adds the metrics of a scrape with their labels, and the documented metrics that are in the executable.
func (s surface) metrics() {
	scrape, _ := s.fetch(http.Get(s.i.Endpoint + "/metrics"))
	for _, m := range matches(`^(keyward_\w+)(?:\{(.*)\})? `, scrape) {
		s.add("metric %s", m[1])
		for _, label := range matches(`(\w+)="(?:[^"\\]|\\.)*"`, m[2]) {
			s.add("metric %s %s", m[1], label[1])
		}
	}
	executable := s.read(s.i.Binary)
	for _, m := range matches(`keyward_\w+`, s.read("../../docs/operations/monitoring.md")) {
		if strings.Contains(executable, m[0]) {
			s.add("rare-metric %s", m[0])
		}
	}
}

// services has the prefix of X-Amz-Target for each signing name, or the version of the query protocol.
var services = map[string]string{
	"kms": "TrentService", "cloudhsm": "BaldrApiService", "keyward": "Keyward", "tagging": "ResourceGroupsTaggingAPI_20170126",
	"cloudtrail": "com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101", "iam": "2010-05-08", "sts": "2011-06-15", "ec2": "2016-11-15",
	"organizations": "AWSOrganizationsV20161128",
}

// operations adds the operations in docs/reference/compatibility.md that the installation serves. The caller has no permissions, so nothing changes.
func (s surface) operations() {
	s.call("", "CreateUser", members{"UserName": "visitor"})
	made := s.call("", "CreateAccessKey", members{"UserName": "visitor"})["AccessKey"].(members)
	key := aws.Credentials{AccessKeyID: made["AccessKeyId"].(string), SecretAccessKey: made["SecretAccessKey"].(string)}
	for _, row := range matches("^\\| `(\\w+)` \\| ([\\w, ]+) \\|$", s.read("../../docs/reference/compatibility.md")) {
		service := row[1]
		if services[service] == "" {
			continue // another table
		}
		if s.serves(key, service, "NoSuchOperation") {
			s.t.Errorf("%s: the test does not recognize the response to a missing operation", service)
		}
		for operation := range strings.SplitSeq(row[2], ", ") {
			if s.serves(key, service, operation) {
				s.add("operation %s %s", service, operation)
			}
		}
	}
}

var unknownOperation = regexp.MustCompile(`UnknownOperation|InvalidAction|does not have the operation`)

// serves calls an operation without input, and reports whether the installation knows it.
func (s surface) serves(key aws.Credentials, service, operation string) bool {
	body := []byte("{}")
	header := http.Header{"Content-Type": {"application/x-amz-json-1.1"}, "X-Amz-Target": {services[service] + "." + operation}}
	if version := services[service]; strings.HasPrefix(version, "20") {
		body = []byte("Action=" + operation + "&Version=" + version)
		header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	}
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.i.Endpoint, bytes.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header = header
	hash := sha256.Sum256(body)
	if err := v4.NewSigner().SignHTTP(s.t.Context(), key, request, hex.EncodeToString(hash[:]), service, "us-east-1", time.Now()); err != nil {
		s.t.Fatal(err)
	}
	response, _ := s.fetch(http.DefaultClient.Do(request))
	return !unknownOperation.MatchString(response)
}
