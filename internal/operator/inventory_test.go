package operator

import (
	"testing"
	"time"

	"keyward/internal/operator/accessreview"
	"keyward/internal/services/kms/keys"
)

func TestUnusedSince(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	used := func(n int) keys.LastUse { return keys.LastUse{Operation: "Encrypt", Time: day(n)} }
	returned := func(n int) keys.LastUse { return keys.LastUse{Time: day(n)} }

	// The period begins on day 10.
	for name, c := range map[string]struct {
		created, restored int
		last              keys.LastUse
		hidden            bool

		unused bool
		gap    string
	}{
		"never used":                      {created: 2, unused: true},
		"used before the period":          {created: 2, last: used(9), unused: true},
		"used in the period":              {created: 2, last: used(11)},
		"created in the period":           {created: 11},
		"restored before the period":      {created: 2, restored: 9, unused: true},
		"restored in the period":          {created: 2, restored: 11, last: used(3), gap: gapNotObserved},
		"used after a restore":            {created: 2, restored: 11, last: used(12)},
		"returned before the period":      {created: 2, last: returned(9), unused: true},
		"returned in the period":          {created: 2, last: returned(11), gap: gapNotObserved},
		"last use hidden":                 {created: 2, hidden: true, gap: UnknownLastUse},
		"last use hidden, but a new key":  {created: 11, hidden: true},
		"used only as a previous replica": {created: 5, last: used(3), unused: true},
	} {
		k := InventoryKey{CreationDate: day(c.created)}
		if !c.hidden {
			k.setLastUse(c.last, day(c.restored))
		}

		if unused, gap := k.unusedSince(day(10)); unused != c.unused || gap != c.gap {
			t.Errorf("%s: got %t and %q", name, unused, gap)
		}
	}
}

func TestAbilities(t *testing.T) {
	const yes, maybe, no = AccessYes, AccessConditional, AccessNo

	for _, c := range []struct {
		always, sometimes    []string
		use, decrypt, manage string
	}{
		{[]string{"kms:DescribeKey", "kms:GetPublicKey", "kms:ListGrants"}, nil, no, no, no},
		{[]string{"kms:Encrypt", "kms:ReEncryptTo"}, nil, yes, no, no},
		{[]string{"kms:ReEncryptFrom"}, nil, yes, yes, no},
		{[]string{"kms:Encrypt"}, []string{"kms:Decrypt"}, yes, maybe, no},
		{[]string{"kms:CreateGrant"}, nil, no, no, yes},
		{nil, []string{"kms:Sign", "kms:PutKeyPolicy"}, maybe, no, maybe},
	} {
		var summary InventoryAccess
		summary.add("p", true, []accessreview.Permission{{Actions: c.sometimes, Conditional: true}, {Actions: c.always}})

		got := InventoryPrincipal{"p", no, no, no}
		if len(summary.Principals) > 0 {
			got = summary.Principals[0]
		}
		if got != (InventoryPrincipal{"p", c.use, c.decrypt, c.manage}) || len(summary.SharedWith) != 1 {
			t.Errorf("%q and sometimes %q: got %+v", c.always, c.sometimes, summary)
		}
	}
}

func TestCSVCellsStayText(t *testing.T) {
	for text, want := range map[string]string{
		"":                "",
		"a=b, c-d; e":     "a=b, c-d; e",
		"=1+1":            "'=1+1",
		"+1":              "'+1",
		"-1":              "'-1",
		"@SUM(A1)":        "'@SUM(A1)",
		" =1":             "' =1",
		`"=1`:             `'"=1`,
		`a;=1;"@b`:        `a;'=1;'"@b`,
		"\t=1":            `\t=1`,
		"a\r\n=1":         `a\r\n=1`,
		"\x1b[2J\u202eää": `\x1b[2J\u202eää`,
	} {
		if got := csvCell(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
