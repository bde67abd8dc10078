package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/traffic"
	"keyward/internal/base/terminal"
)

// InstallationFacts are the input of ExamineInstallation.
type InstallationFacts struct {
	Processes []Process // `keyward up`, or all running nodes
	Data      string    // the data directory; empty for nodes
	Seals     []Seal    // as they are stored now; empty if they cannot be read
	Backup    *LastFile // nil if `keyward admin backup` has made none, or is not used
	Damage    *Damage   // nil unless a backup has found some, and no later one was complete
	// Losses were found by the last complete backup, full or continuous.
	Losses []AccountLoss
	// BackedUpElsewhere is set after `keyward admin mute-backup-warnings`.
	BackedUpElsewhere bool
	NotAdopted        bool      // records need no proofs
	Now               time.Time // of the machine, as for clients that verify a certificate

	Exposure    Exposure
	ClockOffset time.Duration // how far the installation's clock is ahead of Now
	Rollout     *Rollout      // nil unless a rolling upgrade is unfinished
}

// Process is what a server has found out about itself. Nodes store it as JSON.
type Process struct {
	Node string `json:"node,omitempty"` // its machine and address; empty for `keyward up`
	SealCheck
	Setup
	// NewSealFlag is the flag of `keyward admin seal add` that adds the process's seal anew, or nil.
	NewSealFlag []string `json:"newSealFlag,omitempty"`
	// SealFlags are the process's flags for its seal.
	SealFlags []string `json:"sealFlags,omitempty"`
	// CertificateEnd is zero without TLS. From CertificateDue on, somebody must renew the certificate.
	CertificateEnd time.Time `json:"certificateEnd,omitzero"`
	CertificateDue time.Time `json:"certificateDue,omitzero"`
	// Endings come from the files and connections of the process.
	Endings []Ending `json:"endings,omitempty"`
	// LoginError is set while new connections to the database fail.
	LoginError string `json:"loginError,omitempty"`
	// ExportPaused is the reason that a paused audit log exporter has reported.
	ExportPaused string `json:"exportPaused,omitempty"`
	// Overload is set during a sustained overload. It names principals of all accounts.
	Overload *traffic.Overload `json:"overload,omitempty"`
	// LowSpace describes the process's disks that are nearly full, and Callers the callers who fill them.
	LowSpace string `json:"lowSpace,omitempty"`
	Callers  string `json:"callers,omitempty"`
	// BadRecords names the records without a valid proof that the process has met.
	BadRecords []string `json:"badRecords,omitempty"`
	// AcceptsOlderData is set if the process is a node of an upgraded installation, and lacks --require-proofs.
	AcceptsOlderData bool `json:"acceptsOlderData,omitempty"`
	// Late is set if the process did not answer in time. Only Node is valid then.
	Late bool `json:"-"`
}

// SealCheck is the result of an attempt to unlock the stored root key as a start does. It has one of the four strings.
type SealCheck struct {
	Seal         string `json:"seal,omitempty"` // the fingerprint of the seal that unlocked it
	Untried      string `json:"untried,omitempty"`
	RootKeyError string `json:"rootKeyError,omitempty"` // it is missing, damaged or out of date
	SealError    string `json:"sealError,omitempty"`
	// Renewable is set if the seal's file or hardware can be used, but no longer has the key: it can become a new seal under the same name.
	Renewable bool `json:"renewable,omitempty"`
}

// Failed reports whether the next start would fail.
func (c SealCheck) Failed() bool { return c.RootKeyError != "" || c.SealError != "" }

// Seal is a seal of the root key.
type Seal struct {
	Name        string // such as "1 (key file)"
	Fingerprint string
	Added       time.Time // zero for the installation's first seal
}

// LastFile describes the newest complete file of `keyward admin backup`.
type LastFile struct {
	Time time.Time
	// Seals are the fingerprints of the installation's seals in the file. They are unknown after a restore, and if 0.4.0 or an earlier release
	// made the file.
	Seals         []string
	OwnPassphrase bool
	Checked       bool `json:",omitempty"` // it was restored as a test
	// BesideData reports whether it is on the data directory's file system. It is nil if unknown.
	BesideData *bool `json:",omitempty"`
	// Versioned reports whether its bucket had versioning. It is nil if unknown, and for a directory.
	Versioned *bool `json:",omitempty"`
	// File is zero after a restore, and if 0.8.0 or an earlier release made the file.
	File StoredFile `json:",omitzero"`
	// Events is zero after a restore, and if 0.11.0 or an earlier release made the file.
	Events SavedEvents `json:",omitzero"`
}

// Check is the answer to one question about the installation.
type Check struct {
	Name  string `json:"name"`           // one of the Check constants
	Node  string `json:"node,omitempty"` // if the answer concerns one node
	State string `json:"state"`          // StateWell, StateAtRisk or StateUnknown
	Text  string `json:"text"`
	// Optional is set with StateUnknown if keyward can never try this. It does not change the doctor's exit status.
	Optional bool `json:"optional,omitempty"`
	// Label says what an optional check is, if "unknown" would mislead.
	Label  string `json:"label,omitempty"`
	Repair []Step `json:"repair,omitempty"`
	// Manual is the section of the manual that explains a failing check.
	Manual string `json:"manual,omitempty"`
	// Code distinguishes the failures of a check that require different repairs.
	Code string `json:"code,omitempty"`
	// Ending is the expiration that the check reports, if any.
	Ending *Ending `json:"ending,omitempty"`
	// Exposure is set in CheckExposure.
	Exposure *ExposureSummary `json:"exposure,omitempty"`
	// BusiestAccount is set in CheckOverload, if the caller may see that account.
	BusiestAccount string `json:"busiestAccount,omitempty"`
}

// CodeNoTLS is the Check.Code of an endpoint that serves plain HTTP.
const CodeNoTLS = "no-tls"

// Labels of checks.
const (
	LabelRemark    = "remark"    // a fact that is a danger only for some installations
	LabelUnchecked = "unchecked" // a point that keyward cannot observe
)

// Names of checks.
const (
	CheckStart       = "start"    // would the next start unlock the root key?
	CheckBackup      = "backup"   // does a seal that works open the last backup?
	CheckCertificate = "TLS"      // when does the endpoint's certificate expire?
	CheckLogin       = "database" // exists only while new connections to the database fail
	CheckDisk        = "disk"     // exists only while a disk is nearly full
	CheckRecords     = "records"  // exists only after a backup has found damage
	CheckProofs      = "proofs"   // exists only while records are refused, or edited ones could be accepted
)

// ExamineInstallation answers the questions about an installation. A check is well only if a process has tried what it says.
func ExamineInstallation(f InstallationFacts) (all []Check) {
	for _, p := range f.Processes {
		all = append(all, f.checkStart(p))
	}
	if f.Backup != nil && len(f.Seals) > 0 {
		all = append(all, f.checkBackup())
	}
	if f.Damage != nil {
		all = append(all, f.checkDamage())
	}
	if f.Rollout != nil {
		all = append(all, f.Rollout.check())
	}
	all = append(all, f.checkContinuousBackups()...)
	all = append(all, f.checkLosses()...)
	all = append(all, f.checkEventGap()...)
	all = append(all, f.checkProofs()...)
	for _, p := range f.Processes {
		if !p.CertificateEnd.IsZero() {
			all = append(all, f.checkCertificate(p))
		}
		if p.LoginError != "" {
			all = append(all, checkLogin(p))
		}
		if p.ExportPaused != "" {
			all = append(all, checkExport(p))
		}
		if p.LowSpace != "" {
			all = append(all, FullDisk(p))
		}
	}
	return LinkManuals(all)
}

// TriedSeals returns the seals with which a process has unlocked the root key in its last check.
func (f InstallationFacts) TriedSeals() []Seal {
	return slices.DeleteFunc(slices.Clone(f.Seals), func(s Seal) bool {
		return !slices.ContainsFunc(f.Processes, func(p Process) bool { return p.Seal == s.Fingerprint })
	})
}

func (f InstallationFacts) checkStart(p Process) Check {
	c := Check{Name: CheckStart, Node: p.Node, State: StateAtRisk}
	const danger = "Do not stop keyward: it would be unable to unlock the root key after a restart. The running " +
		"process may hold the only copy of the root key. "
	at := slices.IndexFunc(f.Seals, func(s Seal) bool { return s.Fingerprint == p.Seal })
	switch {
	case p.Late:
		c.State, c.Text = StateUnknown, "timed out waiting for the node to test its seal"
	case p.Untried != "":
		c.State, c.Optional, c.Text = StateUnknown, true, "the seal was not tested: "+p.Untried
	case p.RootKeyError != "":
		c.Text, c.Repair = danger+"The stored root key cannot be used: "+p.RootKeyError, f.repairRootKey()
	case p.SealError != "":
		c.Text, c.Repair = danger+"The seal failed: "+p.SealError, f.repairSeal(p)
	case at < 0:
		c.State, c.Text = StateUnknown, "the seals have changed since they were last tested"
	default:
		c.State, c.Text = StateWell, "seal "+f.Seals[at].Name+" unlocks the root key"
	}
	return c
}

const asOwner = "Run this command on the keyward host, as the user that runs the server."

func (f InstallationFacts) repairRootKey() []Step {
	if f.Data == "" {
		return []Step{{Purpose: "To recover the stored root key, restore the PostgreSQL database " +
			"to the latest possible point in time."}}
	}
	return []Step{{Purpose: "Restore root.key from its copy in the database.", Cost: asOwner, Command: f.command("restore-root-key")}}
}

func (f InstallationFacts) repairSeal(p Process) []Step {
	steps := []Step{{Purpose: "If possible, recover the seal that unlocks the root key: " +
		"restore the file, reconnect the device, " +
		"or repair the KMS that holds the seal's key. If you succeed, skip the remaining seal steps."}}
	if p.Renewable && p.NewSealFlag != nil {
		return append(steps, Step{
			Purpose: "If the seal was removed deliberately, do not add it again. " +
				"Test another seal with keyward admin seal list, and restart keyward with that seal.",
		}, Step{
			Purpose: "If the seal is lost, add a new one with the same name while keyward is still running.", Cost: asOwner,
			Command: f.command(slices.Concat([]string{"seal", "add"}, p.NewSealFlag)...),
		})
	}
	return append(steps, Step{
		Purpose: "If the seal is lost, add a key file seal while keyward is still running. The command creates the " +
			"key file FILE.", Cost: asOwner,
		Command: f.command("seal", "add", "--new-seal-key", "FILE"),
	}, Step{Purpose: "After you add the key file, you can restart keyward with --seal-key FILE instead of the lost seal."})
}

const databaseFromShell = " --database-from-env"

// command returns a command of `keyward admin` for this installation.
func (f InstallationFacts) command(words ...string) string {
	words = slices.Concat([]string{"keyward", "admin"}, words)
	if f.Data == "" {
		return terminal.Command(words...) + databaseFromShell
	}
	return terminal.Command(append(words, "--data", f.Data)...)
}

// checkBackup counts only seals that were tried. A seal in the list proves nothing: a TPM stays there after it was cleared.
func (f InstallationFacts) checkBackup() Check {
	b := f.Backup
	last := "the last backup"
	if b.Seals == nil {
		last += " or restore"
	}
	last += " (" + date(b.Time) + ")"
	tried, listed := b.sealsOf(f.TriedSeals()), b.sealsOf(f.Seals)
	allTried := !slices.ContainsFunc(f.Processes, func(p Process) bool { return p.Late || p.Untried != "" })
	c := Check{Name: CheckBackup, State: StateUnknown, Optional: true}
	switch {
	case tried != "" && f.lastFileMissing():
		return f.missingFile(CheckBackup)
	case tried != "" && b.Seals != nil:
		c.State, c.Optional, c.Text = StateWell, false, "seal "+tried+" can unlock "+last
	case tried != "":
		c.Text = "the seals of " + last + " are not recorded; the next backup records them"
	case b.OwnPassphrase:
		c.Text = last + " has its own passphrase, which was not tested; none of the tested seals can unlock it"
	case listed != "" && !allTried:
		c.Text = "seal " + listed + " protects " + last + ", but was not tested"
	default:
		c.State, c.Optional, c.Text = StateAtRisk, false, "keyward found no record that any seal now in use can "+
			"unlock "+last+"."
		if slices.Contains(f.sealFlag(), "--seal") { // a renewed seal looks like a replaced one
			c.Text += " If you renewed the seal, that backup still restores. In that case, restart keyward and " +
				"rotate the root key before you make the new backup."
		}
		words := append([]string{"backup", "--to", "DIR"}, f.sealFlag()...)
		if f.Data == "" && f.sealFlag() == nil { // nodes have no default seal
			words = append(words, "--seal-key", "FILE")
		}
		c.Repair = []Step{{
			Purpose: "Make a new backup with your usual backup flags and a working seal.",
			Cost:    "Keep all old seals until the backup is complete.",
			Command: f.command(words...),
		}}
	}
	return c
}

// sealsOf returns the names of those seals that are in the file. Without a record, it goes by their dates.
func (b *LastFile) sealsOf(seals []Seal) string {
	var names []string
	for _, s := range seals {
		if slices.Contains(b.Seals, s.Fingerprint) || b.Seals == nil && s.Added.Before(b.Time) {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, ", ")
}

func (f InstallationFacts) checkCertificate(p Process) Check {
	end := date(p.CertificateEnd)
	if f.Now.Before(p.CertificateDue) {
		return Check{Name: CheckCertificate, Node: p.Node, State: StateWell, Text: "certificate valid until " + end}
	}

	var ending *Ending
	advice := EndingKinds["endpoint-certificate"].Advice
	if len(p.Endings) > 0 { // the first is the certificate's
		ending = new(p.Endings[0].At(f.Now, 0))
		advice = ending.Advice
	}
	return Check{
		Name: CheckCertificate, Node: p.Node, State: StateAtRisk,
		Text:   fmt.Sprintf("The endpoint's certificate is valid only until %s. After that, clients cannot connect.", end),
		Repair: []Step{{Purpose: advice}},
		Ending: ending,
	}
}

// checkLogin has the error only in its repair, because the text becomes a warning for all accounts.
func checkLogin(p Process) Check {
	return Check{
		Name: CheckLogin, Node: p.Node, State: StateAtRisk,
		Text: "New connections to the database fail. Requests will fail once the existing connections close, " +
			"for example when the database or keyward restarts.",
		Repair: []Step{{
			Purpose: "Fix the connection error: " + strings.Join(strings.Fields(p.LoginError), " ") + ".",
			Cost: "Changes to the password file, CA or client certificate apply without a restart. " +
				"Changing the URL or an environment variable requires a restart.",
		}},
	}
}

// FullDisk returns the check of a process with LowSpace. It names callers only in its repair, because the text also becomes a warning.
func FullDisk(p Process) Check {
	repair := Step{Purpose: strings.TrimSpace("Free up disk space, or remove old audit events with keyward admin trail remove. " +
		"Then limit their growth with keyward admin trail retention. " + p.Callers)}
	return Check{Name: CheckDisk, Node: p.Node, State: StateAtRisk, Text: p.LowSpace, Repair: []Step{repair}}
}

// Sentence returns the text with the name of its node.
func (c Check) Sentence() string {
	if c.Node == "" {
		return c.Text
	}
	return "Node " + c.Node + ": " + c.Text
}

// Warning returns the check as one of Report.Warnings, for programs that do not show checks.
func (c Check) Warning() string {
	return strings.TrimSuffix(c.Sentence(), ".") + ". Run keyward doctor for the repair steps."
}
