package diagnosis_test

import (
	"testing"
	"time"

	"keyward/internal/diagnosis"
)

// TestChecksOfAnInstallation has the answers that need an earlier release, a silent node or weeks to arise. Seal 2 was added a day ago.
func TestChecksOfAnInstallation(t *testing.T) {
	now := time.Now()
	seals := []diagnosis.Seal{{Name: "1", Fingerprint: "one"}, {Name: "2", Fingerprint: "two", Added: now.AddDate(0, 0, -1)}}
	second := diagnosis.Process{SealCheck: diagnosis.SealCheck{Seal: "two"}}
	certified := func(due time.Time) diagnosis.Process {
		return diagnosis.Process{SealCheck: second.SealCheck, CertificateEnd: due.AddDate(0, 0, 14), CertificateDue: due}
	}
	for name, c := range map[string]struct {
		process  diagnosis.Process
		backup   *diagnosis.LastFile
		state    string // of the last check
		optional bool
	}{
		"a silent node":                  {diagnosis.Process{Late: true}, nil, diagnosis.StateUnknown, false},
		"a seal that was removed since":  {diagnosis.Process{SealCheck: diagnosis.SealCheck{Seal: "gone"}}, nil, diagnosis.StateUnknown, false},
		"a listed seal that is untried":  {second, &diagnosis.LastFile{Seals: []string{"one"}}, diagnosis.StateAtRisk, false},
		"a passphrase of its own":        {second, &diagnosis.LastFile{Seals: []string{"one"}, OwnPassphrase: true}, diagnosis.StateUnknown, true},
		"unrecorded, after the new seal": {second, &diagnosis.LastFile{Time: now}, diagnosis.StateUnknown, true},
		"unrecorded, before it":          {second, &diagnosis.LastFile{Time: now.AddDate(0, 0, -2)}, diagnosis.StateAtRisk, false},
		"a certificate with time":        {certified(now.Add(time.Hour)), nil, diagnosis.StateWell, false},
		"a certificate that is due":      {certified(now.Add(-time.Hour)), nil, diagnosis.StateAtRisk, false},
	} {
		all := diagnosis.ExamineInstallation(diagnosis.InstallationFacts{Processes: []diagnosis.Process{c.process}, Seals: seals, Backup: c.backup, Now: now})
		if last := all[len(all)-1]; last.State != c.state || last.Optional != c.optional {
			t.Errorf("%s: %+v, want %s, optional: %v", name, last, c.state, c.optional)
		}
	}
}
