package diagnosis

import (
	"slices"
	"strings"
	"time"
)

// Names of the checks of ExamineProduction, besides CheckCertificate. They follow docs/operations/production.md.
const (
	CheckMode       = "mode"     // is it a real installation?
	CheckSeal       = "seal"     // is the seal away from the data?
	CheckSpare      = "spare"    // is there a second seal?
	CheckNightly    = "nightly"  // is there a recent backup file?
	CheckRestore    = "restore"  // was that file restored as a test?
	CheckEvents     = "events"   // does a program read the events?
	CheckAlerts     = "alerts"   // does a program read the metrics?
	CheckPeople     = "people"   // is the first access key retired?
	CheckDurability = "postgres" // are PostgreSQL's settings safe?
	CheckStorage    = "storage"  // are the backups on another file system than the data?
	CheckTimer      = "timer"    // are backups scheduled?
	CheckByHand     = "by hand"  // what keyward cannot observe
)

// Longest pauses that count as regular.
const (
	MaxBackupAge  = 48 * time.Hour
	maxEventsAge  = 2 * time.Minute // a reader calls at least every 20 seconds
	maxMetricsAge = 10 * time.Minute
)

// Setup is what a process knows about the points of docs/operations/production.md.
type Setup struct {
	Dev        bool   `json:"dev,omitempty"`
	ForTests   bool   `json:"forTests,omitempty"`   // the installation is marked as a test
	Temporary  bool   `json:"temporary,omitempty"`  // it is `keyward dev`
	Proxied    bool   `json:"proxied,omitempty"`    // it trusts a proxy, which may end TLS
	SealBeside string `json:"sealBeside,omitempty"` // the file of a seal in the data directory
	// EventsRead and MetricsRead are set if a program has read them lately.
	EventsRead  bool `json:"eventsRead,omitempty"`
	MetricsRead bool `json:"metricsRead,omitempty"`
}

// NoteReaders sets the fields about readers, from the times of their last calls.
func (s *Setup) NoteReaders(events, metrics time.Time) {
	s.EventsRead, s.MetricsRead = time.Since(events) < maxEventsAge, time.Since(metrics) < maxMetricsAge
}

// ProductionFacts are the additional input of ExamineProduction.
type ProductionFacts struct {
	SharedKeys []string // IDs of the active access keys that belong to no person
	InitialKey string   // the ID of the initial access key; other shared keys are the root user's
	CallerKey  string   // the ID of the doctor's access key

	Database      []DatabaseSetting // empty for SQLite
	DatabaseError error
}

// ExamineProduction checks the points of docs/operations/production.md that ExamineInstallation
// leaves open. Repairs are printed in the order of the checks. So the backup storage comes before
// anything that writes a backup, and the seal is replaced after all commands that specify it.
func ExamineProduction(f InstallationFacts, production ProductionFacts) []Check {
	all := f.checkDurability(production)
	if !f.BackedUpElsewhere {
		all = append(all, f.checkStorage())
		all = append(all, f.checkVersions()...)
	}

	var seals []Check
	for _, p := range f.Processes {
		if p.Late { // its check of the start says so
			continue
		}
		all = append(all, f.checkSetup(p)...)

		seal := f.checkSeal(p)
		seal.Node = p.Node
		seals = append(seals, seal)
	}

	all = append(all, f.checkSpare())
	if !f.BackedUpElsewhere {
		all = append(all, unchecked(CheckTimer, "whether backups are scheduled; to check, run the doctor as root on the server"))
	}
	all = slices.Concat(all, f.checkNightly(), f.recommendContinuousBackups(), seals, []Check{
		f.checkEvents(),
		production.checkPeople(),
		unchecked(CheckByHand, "whether the recovery passphrase is on paper, backups are stored on another host, "+
			"audit events reach the SIEM, and alerts reach a person"),
	})
	return LinkManuals(all)
}

// Remarks returns the notes of the doctor without --production. Test servers do not get advice.
func Remarks(f InstallationFacts) (all []Check) {
	if slices.ContainsFunc(f.Processes, func(p Process) bool { return p.Temporary }) {
		return []Check{well(CheckMode, "temporary test server; all keys are deleted on exit")}
	}
	if slices.ContainsFunc(f.Processes, func(p Process) bool { return p.Dev }) {
		return nil
	}
	if slices.ContainsFunc(f.Processes, func(p Process) bool { return p.ForTests }) {
		all = append(all, remark(CheckMode, "this is a test installation, so keep real keys in another one"))
	}
	for _, p := range f.Processes {
		if p.SealBeside != "" {
			all = append(all, remark(CheckSeal, "the seal is in the data directory, so a copy of that directory reveals all keys"))
		}
	}
	if f.Backup == nil && !f.BackedUpElsewhere {
		all = append(all, remark(CheckNightly, "there is no backup file; before production use, run keyward doctor --production"))
	}
	if f.Backup != nil || f.Exposure.Keys > 0 {
		all = append(all, f.recommendContinuousBackups()...)
	}
	return all
}

func well(name, text string) Check { return Check{Name: name, State: StateWell, Text: text} }

func atRisk(name, text string, repair ...Step) Check {
	return Check{Name: name, State: StateAtRisk, Text: text, Repair: repair}
}

func unchecked(name, text string) Check {
	return Check{Name: name, State: StateUnknown, Optional: true, Label: LabelUnchecked, Text: text}
}

func remark(name, text string) Check {
	return Check{Name: name, State: StateUnknown, Optional: true, Label: LabelRemark, Text: text}
}

// checkSetup returns the checks of one process.
func (f InstallationFacts) checkSetup(p Process) (all []Check) {
	if p.ForTests || p.Dev {
		all = append(all, atRisk(CheckMode, "This is a test installation.",
			Step{Purpose: "For production, create a new installation without --dev."}))
	}
	switch {
	case !p.CertificateEnd.IsZero(): // ExamineInstallation has this check
	case p.Proxied:
		all = append(all, unchecked(CheckCertificate, "keyward serves plain HTTP to its trusted proxies"))
	default:
		check := atRisk(CheckCertificate, "TLS is not enabled on the endpoint.", f.enableTLS())
		check.Code = CodeNoTLS
		all = append(all, check)
	}
	all = append(all, checkAlerts(p))
	for n := range all {
		all[n].Node = p.Node
	}
	return all
}

func (f InstallationFacts) checkSeal(p Process) Check {
	switch {
	case f.Data == "":
		return unchecked(CheckSeal, "whether the seal is stored separately from the database and its backups")
	case p.SealBeside == "":
		return well(CheckSeal, "stored outside the data directory")
	}
	return atRisk(CheckSeal, p.SealBeside+" is in the data directory, so a copy of that directory reveals all keys.",
		f.moveSeal(p)...)
}

func checkAlerts(p Process) Check {
	if p.MetricsRead {
		return well(CheckAlerts, "metrics are being scraped")
	}
	return atRisk(CheckAlerts, "Metrics have not been scraped recently, so alerts cannot fire.",
		Step{Purpose: "Configure Prometheus to scrape /metrics, and load the alert rules from alerts.yml."})
}

func (f InstallationFacts) checkSpare() Check {
	used := f.TriedSeals()
	for _, s := range f.Seals {
		if len(used) > 0 && !slices.Contains(used, s) {
			return well(CheckSpare, "seal "+s.Name+" is configured for recovery (not tested here)")
		}
	}
	if len(used) == 0 && len(f.Seals) > 1 {
		return unchecked(CheckSpare, "there are several seals, but it is not known which one keyward uses")
	}
	return atRisk(CheckSpare, "There is no recovery passphrase or second seal. "+
		"If the only seal is lost, nothing can unlock the root key, and all keys are lost.", Step{
		Purpose: "Write a recovery passphrase on paper. Also save it in FILE (mode 0600, outside the data " +
			"directory). Then add the passphrase as a seal.", Cost: asOwner,
		Command: f.command(slices.Concat([]string{"seal", "add", "--new-seal-passphrase-file", "FILE"}, f.sealFlag())...),
	})
}

func (f InstallationFacts) checkNightly() []Check {
	backUp := f.backUpNightly()
	switch b := f.Backup; {
	case f.BackedUpElsewhere:
		return []Check{unchecked(CheckNightly, "backups are managed outside keyward")}
	case b == nil || b.Seals == nil: // or the time is that of a restore
		return []Check{atRisk(CheckNightly, "No backup file has been created for this installation.", backUp)}
	case f.Now.Sub(b.Time) > MaxBackupAge:
		return []Check{atRisk(CheckNightly, "The last backup file is "+span(f.Now.Sub(b.Time))+" old.", backUp)}
	case !b.Checked:
		return []Check{atRisk(CheckRestore, "The last backup skipped its test restore.", backUp)}
	case f.lastFileMissing():
		return []Check{f.missingFile(CheckNightly)}
	default:
		return []Check{
			well(CheckNightly, "the last backup file is from "+date(b.Time)),
			well(CheckRestore, "the last backup passed a test restore, including its keys"),
		}
	}
}

func (f InstallationFacts) checkEvents() Check {
	if slices.ContainsFunc(f.Processes, func(p Process) bool { return p.EventsRead }) {
		return well(CheckEvents, "the audit log is being exported")
	}
	return atRisk(CheckEvents, "The audit log has not been exported recently, so this installation holds the only copy.",
		Step{Purpose: "Export the audit log to your SIEM with keyward admin trail follow."})
}

func (p ProductionFacts) checkPeople() Check {
	if len(p.SharedKeys) == 0 {
		return well(CheckPeople, "the initial access key and all root user access keys are inactive")
	}
	return atRisk(CheckPeople, "The initial access key or a root user key is still active: "+strings.Join(p.SharedKeys, ", ")+".",
		p.retireKeys()...)
}
