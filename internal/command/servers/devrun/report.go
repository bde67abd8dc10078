package devrun

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/services/kms/keys"
)

// These limits keep a group from pushing the command's own output off the screen.
const (
	maxListed = 5
	maxSeeded = 20 // keys in the suggested seed file
)

// noRequest is the report about a command that has not used the server.
const noRequest = `keyward: the server received no API request, so nothing was tested against it. Likely causes:

The tests expect another emulator's port, and failed or skipped themselves. Add its flags:
  LocalStack  --account 000000000000 --listen 127.0.0.1:4566
  Moto        --account 123456789012 --listen 127.0.0.1:5000 --credentials testing:testing
  local-kms   --region eu-west-2 --listen 127.0.0.1:8080
  If an init script creates their keys, run it first: keyward dev FLAGS -- sh -c './init.sh && COMMAND'
  In that script, replace awslocal with aws.

A runner removed the AWS_* variables, so the tests may have used your own AWS profile.
  Pass them on with sudo -E, bazel test --test_env=NAME, or docker run --network host --env NAME.
  In tox, add AWS_* to pass_env. In Turborepo, add it to passThroughEnv.

The results were cached, or the client is mocked or too old to read AWS_ENDPOINT_URL.
`

// noSuccess is for tests that skip themselves, or whose KMS client is mocked or has its own endpoint.
const noSuccess = "keyward: no KMS request succeeded, so no key was tested."

// Report returns what the user should know about a command that has exited, or "". It does not
// repeat the command, which may contain a secret.
func (r *Requests) Report(failed bool) string {
	r.mu.Lock()
	defer r.mu.Unlock()

	if !r.run.received {
		return noRequest
	}
	if !failed && r.run.usedKMS {
		return ""
	}

	var text strings.Builder
	for _, g := range r.groups() {
		g.print(&text)
	}

	switch {
	case failed && text.Len() > 0:
		return "keyward: the command failed, and so did these requests.\n" + text.String()
	case r.run.usedKMS:
		return ""
	case text.Len() > 0:
		return noSuccess + " These requests failed.\n" + text.String()
	default:
		return noSuccess + "\n"
	}
}

// group lists failed requests that have the same remedy.
type group struct {
	title    string
	subjects tally[string]
	remedy   []string // lines
}

func (g group) print(text *strings.Builder) {
	if len(g.subjects) == 0 {
		return
	}

	fmt.Fprintf(text, "\n%s:\n", g.title)
	if len(g.subjects) > maxListed {
		text.WriteString("  (earlier ones are not shown)\n")
	}
	for _, subject := range g.subjects.newest(maxListed) {
		fmt.Fprintf(text, "  %d× %s\n", subject.count, terminal.Visible(subject.value))
	}

	for _, line := range g.remedy {
		fmt.Fprintf(text, "  %s\n", terminal.VisibleLines(line))
	}
}

func (r *Requests) groups() []group {
	var missing, misplaced tally[keyReference]
	for _, key := range r.run.keys {
		switch {
		case r.created[key.value.name] == nil:
			missing = append(missing, key)
		case !r.created.resolves(key.value):
			misplaced = append(misplaced, key)
		}
	}

	return []group{
		r.missingKeys(missing),
		r.misplacedKeys(misplaced),
		{"Keys of the wrong type", r.run.wrongKinds, []string{
			"Set spec and usage in the --seed file, or KeySpec and KeyUsage in CreateKey.",
		}},
		{"Ciphertexts from another emulator, from AWS or from an earlier run", r.run.ciphertexts, []string{
			"Encrypt them again. To keep them valid, use a key that has \"material\" in a --seed file.",
		}},
		{"Services and pages that keyward does not serve", r.run.unserved, []string{
			"Start another emulator for them, with keyward's account:",
			"  MOTO_ACCOUNT_ID=" + r.home.Account + " moto_server -p 5001",
			"Then add: --forward http://127.0.0.1:5001",
		}},
		{"Keys that only the emulator has, for example from a CloudFormation stack", r.run.stackKeys, nil},
		{"Requests that the emulator rejected, because it may lack keyward's roles and keys", r.run.unshared, []string{
			"IAM and KMS requests go only to keyward. Create the role at the emulator's own address too.",
			"Define a key that both servers need in a CloudFormation stack.",
		}},
		{"AWS managed policies that keyward does not have", r.run.policies, []string{
			"keyward has only those that concern its own services, and the emulator enforces none.",
			"Omit the policy in tests, or create a customer managed policy in its place.",
		}},
		{"Requests that Moto's mock_aws did not intercept, because an endpoint is set", r.run.mocked, []string{
			"To use keyward for KMS, IAM and STS, and the mock for other services, add these arguments:",
			"  keyward dev --account 123456789012 --credentials FOOBARKEY:FOOBARSECRET -- \\",
			"    env AWS_ENDPOINT_URL= AWS_CONFIG_FILE=/dev/null COMMAND",
			"Every test that uses another service must then be mocked, or its requests leave this host.",
			"To mock KMS too, set AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true during the mocked tests.",
		}},
		{"Rejected requests", r.run.rejected, nil},
		{"Other KMS requests", r.run.remaining, nil},
	}
}

// seedableAlias matches the aliases that KMS accepts. None needs quotes in YAML.
var seedableAlias = regexp.MustCompile(`^alias/[\w/-]+$`)

// missingKeys suggests a seed file for keys that have never existed.
func (r *Requests) missingKeys(missing tally[keyReference]) group {
	g := group{title: "Keys and aliases that do not exist"}
	for _, key := range missing {
		g.subjects = append(g.subjects, counted[string]{r.describe(key.value), key.count})
	}

	var entries []string
	for _, key := range missing.newest(maxSeeded) {
		name := key.value.name
		fields := bestNeed(r.run.needs, name).seedLines()

		switch {
		case keys.WellFormed(name):
			entries = append(entries, seedEntry("id: "+name, fields))
		case seedableAlias.MatchString(name):
			entries = append(entries, seedEntry("aliases: ["+name+"]", fields))
		}
	}
	if entries == nil {
		g.remedy = []string{"A key's ID is a UUID, and an alias begins with alias/. Correct the name in the tests."}
		return g
	}
	slices.Sort(entries)

	flags := append([]string{"--seed", "seed.yaml"}, r.scopeFlags(missing)...)
	g.remedy = slices.Concat([]string{
		"Run your init script first, with aws in place of awslocal.",
		"Or add " + terminal.Command(flags...) + " with this file:",
		"  keys: # omit those that must not exist; asymmetric and HMAC keys need spec and usage",
	}, slices.Compact(entries))
	return g
}

// seedEntry returns the lines of a key in the suggested seed file. print indents only the first.
func seedEntry(name string, fields []string) string {
	return strings.Join(append([]string{"    - " + name}, fields...), "\n        ")
}

// misplacedKeys explains keys that exist, but not where the tests have looked.
func (r *Requests) misplacedKeys(misplaced tally[keyReference]) group {
	g := group{title: "Keys and aliases in another Region or account"}
	for _, key := range misplaced {
		reference := key.value

		actual := r.created[reference.name][0]
		if slices.Contains(r.created[reference.name], reference.scope) {
			actual = reference.scope
		}
		sought := arn.Scope{Account: reference.scope.Account, Region: reference.region}
		if sought == actual { // only the ARN is wrong
			sought = reference.scope
		}

		subject := fmt.Sprintf("%s is in %s, not in %s", reference.name, place(actual), place(sought))
		g.subjects = append(g.subjects, counted[string]{subject, key.count})
	}

	g.remedy = []string{"Use the same Region and account for the key and the client."}
	if flags := r.scopeFlags(misplaced); flags != nil {
		g.remedy = append(g.remedy, "To move the seed file's keys and AWS_REGION there, add: "+terminal.Command(flags...))
	}
	return g
}

// describe names a key, with its place unless that is the default.
func (r *Requests) describe(key keyReference) string {
	if key.scope == r.home {
		return key.name
	}
	return key.name + " in " + place(key.scope)
}

func place(s arn.Scope) string { return s.Region + " of account " + s.Account }

// scopeFlags returns the flags that move the server to where the newest request expected its key.
func (r *Requests) scopeFlags(references tally[keyReference]) []string {
	if len(references) == 0 {
		return nil
	}
	want := references[len(references)-1].value.scope

	var flags []string
	if want.Account != r.home.Account {
		flags = append(flags, "--account", want.Account)
	}
	if want.Region != r.home.Region {
		flags = append(flags, "--region", want.Region)
	}
	return flags
}
