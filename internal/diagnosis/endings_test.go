package diagnosis_test

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"keyward/internal/diagnosis"
)

const day = 24 * time.Hour

func TestWarningsFitTheLifetime(t *testing.T) {
	now := time.Now()
	for kind := range diagnosis.EndingKinds {
		for _, life := range []time.Duration{time.Hour, day, 20 * day, 90 * day, 3650 * day} {
			e := diagnosis.NewEnding(kind, "It", now, now.Add(life))
			if state := e.At(now.Add(life/3*2), 0).State; state != diagnosis.StateWell {
				t.Errorf("%s for %v is %s when it is due for renewal", kind, life, state)
			}
			late := e.At(e.End.Add(-min(7*day, life/10)), 0)
			if late.Fails == "" || late.Advice == "" || late.State == diagnosis.StateWell && kind != "client-secret" {
				t.Errorf("%s for %v, shortly before its end: %+v", kind, life, late)
			}
		}
	}
}

// A certificate of a day must not hide the end of its CA.
func TestEndingOfAChain(t *testing.T) {
	now := time.Now()
	leaf := &x509.Certificate{NotBefore: now, NotAfter: now.Add(day)}
	ca := &x509.Certificate{NotBefore: now.Add(-365 * day), NotAfter: now.Add(10 * day)}
	got := diagnosis.CertificateEnding("issuer-certificate", "It", leaf, ca)
	if len(got) != 1 || !got[0].End.Equal(ca.NotAfter) || got[0].At(now, 0).State != diagnosis.StateAtRisk {
		t.Errorf("%+v", got)
	}
}

func TestEndingChecksRepeatNothing(t *testing.T) {
	now := time.Now()
	ending := func(kind string, left time.Duration) diagnosis.Ending {
		return diagnosis.NewEnding(kind, "It", time.Time{}, now.Add(left)).At(now, 0)
	}
	all := []diagnosis.Ending{ending("mtls-anchor", day), ending("mtls-anchor", 3*day), ending("enclave-root", 99*day)}
	for range 20 {
		all = append(all, ending("key-deletion", 30*day))
	}
	report := diagnosis.Report{ReportedEndings: []diagnosis.EndingRef{all[0].Ref()}}
	checks := report.EndingChecks(all, false)
	if len(checks) != 7 || checks[0].State != diagnosis.StateAtRisk || !checks[1].Optional || !strings.Contains(checks[6].Text, "--expirations") {
		t.Errorf("%+v", checks)
	}
	if whole := report.EndingChecks(all, true); len(whole) != len(all) {
		t.Errorf("the whole list has %d of %d entries", len(whole), len(all))
	}
}
