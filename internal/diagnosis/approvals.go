package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// This file writes the commands with which an administrator changes the HSMs. They depend on what the cluster requires besides the
// password: approvals, a second factor, or a client certificate (AWS CloudHSM User Guide, "Manage quorum authentication using CloudHSM CLI").

// Services whose commands need approvals.
const (
	userService    = "user"
	clusterService = "cluster"
)

// change is a command of CloudHSM CLI for an administrator. input has the names of its members, each followed by the value.
type change struct {
	operation string
	input     []any
}

// ceremony is a series of changes of one service in a cluster.
type ceremony struct {
	cluster any // its ID, or newCluster
	service string
	setup   string // a command that sets variables for the changes
	changes []change
	// fallback runs if the first change fails, because an earlier run may have made it. It may be empty.
	fallback string
}

// approvals returns how many administrators must approve a command of a service, or 0.
func (c *chain) approvals(service string) int {
	if value := c.Rules.Value.Quorums[service]; value > 1 {
		return value
	}
	return 0
}

// needsShell reports whether the commands of a service must be typed in the interactive shell. Single commands cannot give a second
// factor, and a token ends with the login that generated it.
func (c *chain) needsShell(service string) bool { return c.admin().MFA || c.approvals(service) > 0 }

// administer lets a step make the changes of a ceremony.
func (c *chain) administer(s Step, y ceremony) Step {
	return c.performCeremony(c.prepareCeremony(s, y), y)
}

// prepareCeremony lets a step ask for everything that the changes need.
func (c *chain) prepareCeremony(s Step, y ceremony) Step {
	s = c.certify(s, y.cluster)
	if !c.needsShell(y.service) {
		s = s.line(c.readAdminPassword())
	}
	if y.setup != "" {
		s = s.line(y.setup)
	}
	return s
}

// performCeremony adds the changes to a prepared step.
func (c *chain) performCeremony(s Step, y ceremony) Step {
	if c.needsShell(y.service) {
		s = c.inShell(s, y)
	} else {
		s = c.singly(s, y)
	}
	if c.mayNeedCertificate(y.cluster) {
		s = s.costs("If the HSMs require a client certificate, you are also prompted for the certificate and key files.")
	}
	if n := c.approvals(y.service); n > 0 {
		s.Approve = c.program() + " key-store sign " + tokenFile(y.service)
		s = s.costs(fmt.Sprintf("Each change requires approval from %d HSM admins%s. "+
			"Generate the token file %s, and stay logged in while they sign it.", n, ListApprovers(c.Users.Value), tokenFile(y.service)))
		if s.Interrupts {
			s = s.costs("The key store is disconnected first, so begin only when the approvers are ready.")
		}
	}
	return s
}

// singly makes each change with a command of its own.
func (c *chain) singly(s Step, y ceremony) Step {
	for n, one := range y.changes {
		call := one.call(c.asAdmin()+c.Tool, "ClusterId", y.cluster)
		if n == 0 && y.fallback != "" {
			call = call.orElse(y.fallback)
		}
		s = s.with(call)
	}
	return s.costs(c.askPassword())
}

// shellLogin returns the line with which the administrator logs in to the interactive shell.
func (c *chain) shellLogin() string {
	login := "login --username " + c.admin().Name + " --role admin"
	if c.admin().MFA {
		login += " mfa-token-sign --token login.token"
	}
	return login
}

// inShell prints the lines that make the changes, and opens the interactive shell for them.
func (c *chain) inShell(s Step, y ceremony) Step {
	s = s.types(c.shellLogin())
	for _, one := range y.changes {
		if c.approvals(y.service) > 0 { // a token is good for one change
			s = s.types(terminal.Command("quorum", "token-sign", "generate", "--service", y.service, "--token", tokenFile(y.service)))
			one.input = slices.Concat(one.input, []any{"Approval", tokenFile(y.service)})
		}
		s.Calls = append(s.Calls, one.call("", "ClusterId", y.cluster))
		s = s.types(strings.TrimSpace(one.call("").command)) // the shell is already connected to the cluster
	}
	s = s.types("quit").line(terminal.Commandf("%s interactive --cluster-id %s", c.tool(), y.cluster))
	s = s.costs("These commands print a list of CloudHSM CLI commands, then open the CloudHSM CLI shell. " +
		"Enter the listed commands there one at a time." + c.passwordFile("the admin password"))
	if c.admin().MFA {
		s = s.costs("To complete the login as " + c.admin().Name + ", sign the tokens in login.token with that user's private key.")
	}
	return s
}

// types lets a step print a line that the operator types into the shell of CloudHSM CLI.
func (s Step) types(line string) Step {
	s.typed = append(s.typed, line)
	return s.line("echo " + line)
}

// call returns the change as a call, with further members at the beginning of its input.
func (one change) call(program string, first ...any) Call {
	return newCall(program+" "+one.operation, CloudHsmCli, one.operation, slices.Concat(first, one.input))
}

func tokenFile(service string) string { return service + ".token" }

// ListApprovers returns the names of the administrators who have registered a public key, in parentheses, or "".
func ListApprovers(users []User) string {
	var names []string
	for _, u := range users {
		if u.Role == "admin" && u.Approves {
			names = append(names, u.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " (eligible: " + strings.Join(names, ", ") + ")"
}

// costs adds a sentence to what the reader must know before a step.
func (s Step) costs(text string) Step {
	s.Cost = strings.TrimSpace(s.Cost + " " + text)
	return s
}
