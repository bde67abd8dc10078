package access

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/terminal"
	"keyward/internal/operator"
)

// maxCell keeps one long name from widening the whole table.
const maxCell = 60

// keyTable is the inventory for people.
type keyTable struct {
	withAccess bool
	rows       [][]string
}

func (t *keyTable) add(k *operator.InventoryKey) {
	unlessUnknown := func(property, text string) string {
		if slices.Contains(k.Unknown, property) {
			return "unknown"
		}
		return text
	}

	row := []string{
		k.KeyArn,
		unlessUnknown(operator.UnknownAliases, firstNames(k.Aliases, 1)),
		stateText(k),
		k.KeySpec,
		cmp.Or(aws.ToString(k.CiphertextFormat), "-"),
		unlessUnknown(operator.UnknownRotation, rotationText(k)),
		lastUseText(k),
	}
	if t.withAccess {
		row = append(row, accessCells(k)...)
	}
	t.rows = append(t.rows, row)
}

// print does not use alignColumns, which would keep three more copies of the table in memory.
func (t *keyTable) print(stdout io.Writer) error {
	if len(t.rows) == 0 {
		_, err := fmt.Fprintln(stdout, "No keys found.")
		return err
	}

	header := []string{"KEY", "ALIAS", "STATE", "SPEC", "FORMAT", "ROTATION", "LAST USE"}
	if t.withAccess {
		header = append(header, "CAN USE", "CAN MANAGE", "SHARED WITH")
	}
	rows := slices.Insert(t.rows, 0, header)

	widths := make([]int, len(header))
	for _, row := range rows {
		for n := range row {
			row[n] = terminal.Visible(row[n])
			widths[n] = max(widths[n], utf8.RuneCountInString(row[n]))
		}
	}

	out := bufio.NewWriter(stdout) // Flush returns the errors of earlier writes
	for _, row := range rows {
		last := len(row) - 1
		for n, cell := range row[:last] {
			_, _ = fmt.Fprintf(out, "%-*s  ", widths[n], cell)
		}
		_, _ = fmt.Fprintln(out, row[last])
	}
	return out.Flush()
}

func stateText(k *operator.InventoryKey) string {
	if k.DeletionDate != nil {
		return k.KeyState + " " + dayOf(k.DeletionDate)
	}
	return k.KeyState
}

func rotationText(k *operator.InventoryKey) string {
	if k.RotationPeriodInDays == nil {
		return "off"
	}
	return fmt.Sprintf("%d days", *k.RotationPeriodInDays)
}

// lastUseText omits a use before the start of tracking, because it may not be the last one.
func lastUseText(k *operator.InventoryKey) string {
	switch {
	case k.TrackingStartDate == nil:
		return "unknown"
	case k.LastUse == nil || k.LastUse.Time.Before(*k.TrackingStartDate):
		return "none since " + dayOf(k.TrackingStartDate)
	default:
		return dayOf(k.LastUse.Time)
	}
}

func accessCells(k *operator.InventoryKey) []string {
	if k.Access == nil {
		return []string{"unknown", "unknown", "unknown"}
	}

	cell := func(principals []string) string {
		names := make([]string, len(principals))
		for n, name := range principals {
			name, conditional := strings.CutSuffix(name, operator.ConditionalMark)
			names[n] = principalName(name, k.Account)
			if conditional {
				names[n] += operator.ConditionalMark
			}
		}
		return firstNames(names, 3)
	}
	return []string{
		cell(k.Access.Who(func(p operator.InventoryPrincipal) string { return p.Use })),
		cell(k.Access.Who(func(p operator.InventoryPrincipal) string { return p.Manage })),
		cell(k.Access.Outsiders()),
	}
}

// firstNames lists up to limit names, and counts the others.
func firstNames(names []string, limit int) string {
	if len(names) == 0 {
		return "-"
	}

	shown := min(limit, len(names))
	for shown > 1 && len(strings.Join(names[:shown], ", ")) > maxCell {
		shown--
	}

	text := strings.Join(names[:shown], ", ")
	if name := strings.TrimSuffix(text, operator.ConditionalMark); len(name) > maxCell {
		text = fmt.Sprintf("%.*s…", maxCell, name) + text[len(name):]
	}
	if shown < len(names) {
		text += fmt.Sprintf(" +%d", len(names)-shown)
	}
	return text
}

func dayOf(t *time.Time) string { return t.UTC().Format(time.DateOnly) }
