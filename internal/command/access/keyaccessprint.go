package access

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/operator"
)

const keyAccessCaveat = `
Anyone who can assume a listed role can also use the key. IAM policies in other
accounts are not evaluated, and may allow less. To see every action, add --json.
`

// prominentActions are listed first, in the same order as in the console.
var prominentActions = []string{
	"Decrypt", "Encrypt", "Sign", "Verify", "GenerateMac", "VerifyMac", "DeriveSharedSecret",
	"Decapsulate", "Encapsulate", "PutKeyPolicy", "ScheduleKeyDeletion", "GenerateDataKey",
}

func (r *keyAccessReport) text() string {
	state := r.KeyState
	if r.DeletionDate != nil {
		state += ", will be deleted at " + r.DeletionDate.UTC().Format(time.RFC3339)
	}
	header := alignColumns([][]string{
		{"Key:", r.KeyArn},
		{"Aliases:", cmp.Or(strings.Join(r.Aliases, ", "), "none")},
		{"State:", state},
		{"Last use:", r.lastUse()},
	})

	return header +
		"\nWho can use this key\n" + r.principalTable() +
		"\nWho used this key " + r.period() + "\n" + r.usageTable() +
		keyAccessCaveat
}

func (r *keyAccessReport) lastUse() string {
	tracked := aws.ToTime(r.TrackedSince)
	none := "none since " + tracked.UTC().Format(time.RFC3339)

	switch {
	case r.LastUsed == nil:
		return none
	case r.LastUsed.Before(tracked):
		return none + "; the last known use was at " + r.LastUsed.UTC().Format(time.RFC3339)
	default:
		return r.LastUsed.UTC().Format(time.RFC3339)
	}
}

// period claims 30 days only if the audit log has them, or the key's whole life.
func (r *keyAccessReport) period() string {
	since := aws.ToTime(r.CountedSince)
	if since.Before(time.Now().AddDate(0, 0, -30)) || since.Sub(r.created) < time.Second {
		return "in the last 30 days"
	}
	return "(the audit log is complete only since " + since.UTC().Format(time.RFC3339) + ")"
}

func (r *keyAccessReport) principalTable() string {
	if len(r.Principals) == 0 {
		return "No user, role or account has access.\n"
	}

	rows := [][]string{{"PRINCIPAL", "ALLOWED BY", "ACTIONS"}}
	for _, access := range r.Principals {
		actions := summarizeActions(access.Actions)
		if aws.ToBool(access.Conditional) {
			actions += operator.ConditionalMark
		}
		rows = append(rows, []string{r.principalName(access.PrincipalArn), accessSource(access), actions})
	}
	return alignColumns(rows)
}

// usageTable adds up the daily counts for each principal and operation, the most recently used first.
func (r *keyAccessReport) usageTable() string {
	if len(r.Uses) == 0 {
		return "No requests. The audit log covers this key since " + aws.ToTime(r.CountedSince).UTC().Format(time.RFC3339) + ".\n"
	}

	type group struct{ principal, operation string }
	type total struct {
		group
		succeeded, failed int64
		last              time.Time
	}
	newestFirst := func(a, b operator.DayOfUse) int { return aws.ToTime(b.LastTime).Compare(aws.ToTime(a.LastTime)) }

	var totals []*total
	byGroup := map[group]*total{}
	for _, day := range slices.SortedStableFunc(slices.Values(r.Uses), newestFirst) {
		g := group{r.principalName(day.PrincipalArn), aws.ToString(day.Operation)}
		if byGroup[g] == nil {
			byGroup[g] = &total{group: g, last: aws.ToTime(day.LastTime)}
			totals = append(totals, byGroup[g])
		}
		byGroup[g].succeeded += aws.ToInt64(day.Count)
		byGroup[g].failed += aws.ToInt64(day.Refused)
	}

	rows := [][]string{{"PRINCIPAL", "OPERATION", "SUCCEEDED", "FAILED", "LAST REQUEST"}}
	for _, t := range totals {
		rows = append(rows, []string{
			t.principal, t.operation,
			strconv.FormatInt(t.succeeded, 10), strconv.FormatInt(t.failed, 10), t.last.UTC().Format(time.RFC3339),
		})
	}
	return alignColumns(rows)
}

func (r *keyAccessReport) principalName(principal *string) string {
	key, _ := arn.Parse(r.KeyArn) // empty after an error
	return principalName(aws.ToString(principal), key.Account)
}

// principalName shortens the ARNs of principals in the key's account, and names other accounts as such.
func principalName(name, owner string) string {
	parsed, err := arn.Parse(name)
	switch {
	case name == "*":
		return "all other accounts"
	case err != nil:
		return name
	case parsed.Account == owner:
		return parsed.Resource
	case name == arn.Root(parsed.Account), name == arn.AnyCaller(parsed.Account):
		return "account " + parsed.Account
	default:
		return name
	}
}

func accessSource(access operator.KeyAccess) string {
	switch {
	case access.GrantId != nil:
		return fmt.Sprintf("grant %.12s…", *access.GrantId)
	case access.PolicyName != nil:
		return "IAM policy " + path.Base(*access.PolicyName)
	default:
		source, _, _ := strings.Cut(aws.ToString(access.By), " (") // without the statement's Sid
		return strings.Replace(source, `resource policy "default"`, "key policy", 1)
	}
}

func summarizeActions(actions []string) string {
	const shown = 4

	var names []string
	for _, name := range prominentActions {
		if slices.Contains(actions, "kms:"+name) {
			names = append(names, name)
		}
	}
	for _, action := range actions {
		if name := strings.TrimPrefix(action, "kms:"); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// alignColumns formats a table, and escapes control characters in its cells.
func alignColumns(rows [][]string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = terminal.Visible(cell)
		}
		_, _ = fmt.Fprintln(table, strings.Join(cells, "\t"))
	}

	_ = table.Flush() // a strings.Builder does not fail
	return text.String()
}
