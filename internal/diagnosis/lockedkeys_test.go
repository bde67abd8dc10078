package diagnosis_test

import (
	"slices"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func callToLockedKey(principal, code string) func(*testing.T, *diagnosis.Facts) {
	return func(t *testing.T, f *diagnosis.Facts) {
		failedCall("", code, "…")(t, f)

		k := &f.Failing[0]
		k.Uses[0].Principal = principal
		k.Lock = &diagnosis.LockedKey{KeyArn: k.ARN, DeletedPrincipals: []string{"recreated"}}
	}
}

func TestLockedKeyIsFindingOrAdvice(t *testing.T) {
	for _, c := range []struct {
		principal, code string
		isFinding       bool
	}{
		{"recreated", "AccessDenied", true},
		{"app", "DisabledException", true},
		{"never allowed", "AccessDenied", false},
		{"app", "InvalidCiphertextException", false},
	} {
		f := diagnosistest.Healthy(t).Facts()
		callToLockedKey(c.principal, c.code)(t, &f)
		f.Failing[0].Metadata.CustomKeyStoreId = nil // DescribeKey is denied

		report := diagnosis.Diagnose(f)
		list := diagnosis.LockedKeyList{Keys: []diagnosis.LockedKey{*f.Failing[0].Lock}}
		report.AddLockedKeys(diagnosis.Fact[diagnosis.LockedKeyList]{Source: "test", Value: list})

		isFinding := slices.Equal(ids(report.Parts()[0]), []string{"calls-locked-key"})
		isAdvice := len(report.LockedKeys) == 1 && report.OverallStatus() == diagnosis.StateWell
		if isFinding != c.isFinding || isAdvice == c.isFinding || isFinding && report.LockedKeys != nil {
			t.Errorf("%+v: got %+v", c, report)
		}
	}
}

func TestUnfinishedSearchForLockedKeys(t *testing.T) {
	for _, search := range []diagnosis.Fact[diagnosis.LockedKeyList]{
		{Missing: &diagnosis.Missing{Why: "denied"}},
		{Source: "test", Value: diagnosis.LockedKeyList{Incomplete: true}},
		{Source: "test", Value: diagnosis.LockedKeyList{Truncated: true}},
	} {
		var report diagnosis.Report
		if report.AddLockedKeys(search); len(report.Unchecked) != 1 {
			t.Errorf("%+v: got %+v", search, report)
		}
	}
}
