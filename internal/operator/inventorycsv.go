package operator

import (
	"encoding/csv"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/terminal"
)

// The server formats the CSV, so that the command and the console produce the same file.

type csvColumn struct {
	name     string
	property string // the value of InventoryKey.Unknown that applies, if any
	text     func(*InventoryKey) string
}

// csvColumns has later additions at the end, because scripts may count columns.
var csvColumns = []csvColumn{
	{"KeyArn", "", func(k *InventoryKey) string { return k.KeyArn }},
	{"Account", "", func(k *InventoryKey) string { return k.Account }},
	{"Region", "", func(k *InventoryKey) string { return k.Region }},
	{"Aliases", UnknownAliases, func(k *InventoryKey) string { return csvList(k.Aliases) }},
	{"Description", "", func(k *InventoryKey) string { return k.Description }},
	{"Tags", UnknownTags, func(k *InventoryKey) string { return csvList(operation.Each(k.Tags, tagText)) }},
	{"KeyState", "", func(k *InventoryKey) string { return k.KeyState }},
	{"KeySpec", "", func(k *InventoryKey) string { return k.KeySpec }},
	{"KeyUsage", "", func(k *InventoryKey) string { return k.KeyUsage }},
	{"KeyManager", "", func(k *InventoryKey) string { return k.KeyManager }},
	{"Origin", "", func(k *InventoryKey) string { return k.Origin }},
	{"CustomKeyStoreId", "", func(k *InventoryKey) string { return aws.ToString(k.CustomKeyStoreId) }},
	{"CreationDate", "", func(k *InventoryKey) string { return csvTime(&k.CreationDate) }},
	{"DeletionDate", "", func(k *InventoryKey) string { return csvTime(k.DeletionDate) }},
	{"RotationPeriodInDays", UnknownRotation, func(k *InventoryKey) string { return csvNumber(k.RotationPeriodInDays) }},
	{"NextRotationDate", UnknownRotation, func(k *InventoryKey) string { return csvTime(k.NextRotationDate) }},
	{"LastRotationDate", UnknownRotation, func(k *InventoryKey) string { return csvTime(k.LastRotationDate) }},
	{"LastUse", UnknownLastUse, func(k *InventoryKey) string { return csvUse(k.LastUse) }},
	{"TrackingStartDate", UnknownLastUse, func(k *InventoryKey) string { return csvTime(k.TrackingStartDate) }},

	whoColumn("CanUse", func(p InventoryPrincipal) string { return p.Use }),
	whoColumn("CanDecrypt", func(p InventoryPrincipal) string { return p.Decrypt }),
	whoColumn("CanManage", func(p InventoryPrincipal) string { return p.Manage }),
	{"SharedWith", UnknownAccess, func(k *InventoryKey) string { return csvList(k.Access.Outsiders()) }},

	{"CiphertextFormat", "", func(k *InventoryKey) string { return aws.ToString(k.CiphertextFormat) }},
}

func whoColumn(name string, ability func(InventoryPrincipal) string) csvColumn {
	return csvColumn{name, UnknownAccess, func(k *InventoryKey) string { return csvList(k.Access.Who(ability)) }}
}

// inventoryRows never returns nil, so that a page without keys still has the member Rows.
func inventoryRows(all []InventoryKey, withHeader, withAccess bool) [][]string {
	columns := slices.DeleteFunc(slices.Clone(csvColumns), func(c csvColumn) bool {
		return c.property == UnknownAccess && !withAccess
	})

	rows := [][]string{}
	if withHeader {
		rows = append(rows, operation.Each(columns, func(c csvColumn) string { return c.name }))
	}
	for n := range all {
		rows = append(rows, operation.Each(columns, func(c csvColumn) string {
			if slices.Contains(all[n].Unknown, c.property) {
				return "unknown"
			}
			return c.text(&all[n])
		}))
	}
	return rows
}

func inventoryCSV(all []InventoryKey, withHeader, withAccess bool) string {
	rows := inventoryRows(all, withHeader, withAccess)
	for n, row := range rows {
		rows[n] = operation.Each(row, csvCell)
	}

	var text strings.Builder
	_ = csv.NewWriter(&text).WriteAll(rows) // a strings.Builder does not fail
	return text.String()
}

// formulaStart matches text that spreadsheets would evaluate. In many locales, a semicolon begins a
// new cell, even between quotation marks.
var formulaStart = regexp.MustCompile(`(^|;)([\s"]*[=+\-@])`)

// csvCell escapes control characters, including line breaks, and puts an apostrophe before formulas.
func csvCell(text string) string {
	text = terminal.Visible(text)
	if !strings.ContainsAny(text[:min(len(text), 1)], ` "=+-@`) && !strings.Contains(text, ";") {
		return text // the regular expression would take most of the inventory's time
	}
	return formulaStart.ReplaceAllString(text, "$1'$2")
}

func csvList(items []string) string { return strings.Join(items, ", ") }

func tagText(tag types.Tag) string { return *tag.TagKey + "=" + *tag.TagValue }

func csvTime(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

func csvUse(use *KeyUse) string {
	if use == nil {
		return ""
	}
	return csvTime(use.Time)
}

func csvNumber(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}
