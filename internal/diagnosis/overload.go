package diagnosis

import (
	"fmt"
	"strings"

	"keyward/internal/api/traffic"
)

// CheckOverload exists only during a sustained overload.
const CheckOverload = "overload"

const shownCallers = 3

// OverloadChecks returns a check for each overloaded server.
func OverloadChecks(overloads []traffic.Overload) []Check {
	repair := Step{Purpose: "Reduce the request rate of the busiest callers, or add CPU cores or nodes."}

	var checks []Check
	for _, overload := range overloads {
		text := fmt.Sprintf("The server is overloaded. Of %d requests in the last %d seconds, "+
			"%d were throttled and %d were delayed. %s%s",
			overload.Calls, traffic.WindowSeconds, overload.Throttled, overload.Delayed,
			busiestAccount(overload.BusiestAccount), busiestCallers(overload))

		check := atRisk(CheckOverload, text, repair)
		check.Node = overload.Node
		if overload.BusiestAccount != nil {
			check.BusiestAccount = overload.BusiestAccount.Account
		}
		checks = append(checks, check)
	}
	return checks
}

func busiestAccount(a *traffic.Account) string {
	if a == nil {
		return ""
	}
	return fmt.Sprintf("The busiest account is %s (%s, %d throttled, %d delayed). ",
		a.Account, count(int(a.Calls), "request"), a.Throttled, a.Delayed)
}

func busiestCallers(overload traffic.Overload) string {
	if len(overload.Callers) == 0 {
		return "The busiest callers are in other accounts. A management account administrator can list them."
	}

	var entries []string
	remaining := overload.Calls
	for _, c := range overload.Callers[:min(len(overload.Callers), shownCallers)] {
		requests := count(int(c.Calls), "request")
		entries = append(entries, fmt.Sprintf("%s (%s, %d throttled)", c.PrincipalArn, requests, c.Throttled))
		remaining -= c.Calls
	}

	text := "Busiest callers: " + strings.Join(entries, ", ") + "."
	if overload.BusiestAccount == nil && remaining > overload.Calls/2 {
		text += " Most requests came from callers that are not listed here, which may be in other accounts."
	}
	return text
}
