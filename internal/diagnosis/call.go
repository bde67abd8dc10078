package diagnosis

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/services/network"
)

// Variables of the shell in which repairs run. In inputs of calls they have no quotes.
const (
	newCluster    terminal.Shell = `"$CLUSTER"` // the cluster that the repair creates
	newBackup     terminal.Shell = `"$BACKUP"`  // the backup that the old cluster makes for it
	newPassword   terminal.Shell = `"$NEW"`     // of kmsuser
	adminPassword terminal.Shell = `"$ADMIN"`   // of the HSMs' administrator
	newAnchor     terminal.Shell = `"$ANCHOR"`  // the file with a new trust anchor for client certificates
)

// AWSCall returns a call of an AWS API. input has the names of its members, each followed by the value.
func AWSCall(service, operation string, input ...any) Call {
	return newCall(terminal.Command("aws", service, kebab(operation)), service, operation, input)
}

// Command returns the call as a command of a shell. It is empty for a call that was read from JSON.
func (c Call) Command() string { return c.command }

// OpenGroup returns a call that adds the rule for key stores to a cluster's security group. operation is that of the rule's direction.
func OpenGroup(operation, group string) Call {
	return AWSCall("ec2", operation, "GroupId", group, "IpPermissions", []permission{{"tcp", clientPort, clientPort + 2, []groupPair{{group}}}})
}

func newCall(program, service, operation string, input []any) Call {
	command, members := []string{program}, []string{}
	for member := range slices.Chunk(input, 2) {
		name, value := member[0].(string), member[1]
		command = append(command, option(name, value))
		if variable, ok := value.(terminal.Shell); ok {
			value = strings.Trim(string(variable), `"`)
		}
		text, err := json.Marshal(value)
		if err != nil {
			panic(err) // strings, numbers and structs of them
		}
		members = append(members, fmt.Sprintf("%q:%s", name, text))
	}
	return Call{Service: service, Operation: operation, Input: json.RawMessage("{" + strings.Join(members, ",") + "}"), command: strings.Join(command, " ")}
}

// Parts of EC2's inputs that the AWS CLI writes in another way.
type (
	protocol   string
	permission struct {
		IpProtocol       string
		FromPort, ToPort int
		UserIdGroupPairs []groupPair
	}
	groupPair struct{ GroupId string }
)

const tcp protocol = "6" // network ACLs have numbers instead of names (IANA, "Protocol Numbers")

// option returns a member of an input as an option of a command.
func option(name string, value any) string {
	switch v := value.(type) {
	case bool:
		if !v {
			return "--ingress" // Egress is the only member that can be false
		}
		return "--" + kebab(name)
	case []string:
		return "--" + kebab(name) + " " + terminal.Command(v...)
	case protocol:
		return "--protocol tcp"
	case network.Ports:
		return fmt.Sprintf("--port-range From=%d,To=%d", v.From, v.To)
	case []permission:
		return terminal.Commandf("--protocol %s --port %d-%d --source-group %s", v[0].IpProtocol, v[0].FromPort, v[0].ToPort, v[0].UserIdGroupPairs[0].GroupId)
	default:
		return terminal.Commandf("--%s %v", kebab(name), v)
	}
}

// Option returns the option of CloudHSM CLI for a member of an input.
func Option(member string) string { return "--" + kebab(member) }

var wordEnd = regexp.MustCompile(`([a-z])([A-Z])`)

// kebab returns "custom-key-store-id" for "CustomKeyStoreId".
func kebab(name string) string { return strings.ToLower(wordEnd.ReplaceAllString(name, "$1-$2")) }

// with appends calls to a step.
func (s Step) with(calls ...Call) Step {
	for _, c := range calls {
		s.Calls = append(s.Calls, c)
		s = s.line(c.command)
	}
	return s
}

// line adds a line. Shells read all lines before they run the first one, so that a pasted line cannot become the answer to a question of
// the one before it. They stop at the first command that fails.
func (s Step) line(command string) Step {
	if s.Command != "" {
		s.Command += " &&\n"
	}
	s.Command += command
	return s
}

// orElse lets a failed call count as a success if another command succeeds. It makes a step
// repeatable, for example by confirming that the target of a deletion is already gone.
func (c Call) orElse(command string) Call {
	c.command = "{ " + c.command + " ||\n  " + command + "; }"
	return c
}
