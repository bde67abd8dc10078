package wire

import (
	"slices"
	"strconv"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/quota"
)

// Durations of GetSessionToken sessions in seconds (AWS STS API Reference, GetSessionToken).
const (
	shortestSession = 15 * 60
	defaultSession  = 12 * 3600
	longestSession  = 36 * 3600
)

// sessionTime is the additional GetSessionToken budget of a user with any Allow statement. A session
// costs one token per 15 minutes of its duration. Whatever durations the user requests, the budget
// thus sustains at most 13,500 live sessions on average, and no session is ever evicted.
var sessionTime = quota.Rate{PerSecond: 15, Burst: 1000}

// takeSessionTime charges a GetSessionToken request to sessionTime, and reports whether it may run.
func (a *allowances) takeSessionTime(c *operation.Call, parameters form) bool {
	if !slices.ContainsFunc(c.Principal.Identity, hasAllowStatement) {
		return false
	}

	// Validation rejects malformed and out-of-range durations later.
	seconds, err := strconv.Atoi(parameters.Get("DurationSeconds"))
	if err != nil {
		seconds = defaultSession
	}
	seconds = min(max(seconds, shortestSession), longestSession)

	tokens := (seconds + shortestSession - 1) / shortestSession
	return a.take(c.Event, tokens, sessionTime)
}

func hasAllowStatement(p *policy.Policy) bool {
	return slices.ContainsFunc(p.Document.Statements, func(s policy.Statement) bool { return s.Effect == policy.Allow })
}
