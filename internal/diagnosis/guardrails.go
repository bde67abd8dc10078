package diagnosis

import (
	"fmt"
	"regexp"
	"slices"

	"keyward/internal/api/policy"
	"keyward/internal/base/terminal"
)

// byGuardrail matches AWS's messages about service and resource control policies. The
// submatch is the ID of the policy that denies.
var byGuardrail = regexp.MustCompile(
	`in a (?:service|resource) control policy(?:: \S+/(p-\w+))?|no service control policy allows`)

// judgeGuarded takes a streak that a guardrail has denied. The key's account cannot see changes to
// guardrails, so only a new decision shows that one is gone.
func (k *FailingKey) judgeGuarded(s *streak) cause {
	switch now := k.rights(s.Principal, s.Name).Now; {
	case !k.Worked(s.Principal, s.Name), now.Value.Reason == policy.ClosedAccount:
		return guarded
	case now.Known() && now.Value.Allowed:
		return guarded // it was detached, or denies only some of the caller's requests
	default:
		return newlyGuarded
	}
}

// callsGuarded finds clients that a guardrail has cut off from a key. That may be intended.
func callsGuarded(c *chain) (all []found) {
	for k, streaks := range c.withCause(newlyGuarded) {
		var callers, operations []string
		for _, s := range streaks {
			callers = union(callers, []string{caller(s.Principal)})
			operations = union(operations, []string{s.Name})
		}

		all = append(all, found{
			key: k,
			sentence: fmt.Sprintf("A guardrail of the organization now denies %s on %s to %s.",
				list(operations), k.Name, list(callers)),
			evidence: []Evidence{streaks[0].evidence()},
			needs:    needs{advice: []string{guardrailAdvice(streaks[0].ErrorMessage)}},
		})
	}
	return all
}

func guardrailAdvice(message string) string {
	command := []string{"aws", "organizations", "list-policies", "--filter", "SERVICE_CONTROL_POLICY"}
	if id := byGuardrail.FindStringSubmatch(message)[1]; id != "" {
		command = slices.Concat(command[:2], []string{"describe-policy", "--policy-id", id})
	}

	return "No key policy, IAM policy or grant can override a guardrail. Stop the client, or ask an " +
		"administrator of the management account, who can run: " + terminal.Command(command...)
}

// ClosedAccountCheck tells why nothing works in an account. It does not affect the status.
func ClosedAccountCheck(account string) Check {
	return Check{
		Name: CheckScopes, State: StateUnknown, Optional: true, Label: LabelRemark,
		Text: "account " + account + " is closed, so its credentials and keys do not work; to undo this, run: " +
			terminal.Command("keyward", "admin", "reopen-account", account),
	}
}
