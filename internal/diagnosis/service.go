package diagnosis

import (
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// ServiceFacts describe the systemd service on the doctor's own host. The server cannot observe
// them: it knows only the flags that it was started with.
type ServiceFacts struct {
	Name  string // "keyward" or "keyward-node"
	Node  bool
	Files []string // that configure the service
	// SealError says why the seal of the next startup does not unlock the root key, or is nil.
	SealError error
	// SettingsError says why the next startup would reject its settings, or is nil.
	SettingsError error
	// UpgradePending is set if the package has not restarted the service.
	UpgradePending bool

	TimerEnabled bool  // and active
	BackupError  error // why the backup unit's configuration cannot be read
	BackupFailed bool  // in its last run

	BackupIncomplete bool // the failed run still wrote a file

	// BackupDir is empty if it was not compared with the data directory.
	BackupDir      string
	BackupDirError error
	BesideData     bool
	Bucket         *BucketFacts // nil if no bucket was examined

	OwnerSession bool // the doctor runs without personal credentials
	HandedOver   bool // the env file contains no access key that setup could retire
	HasConfig    bool // the service has a --config file, to which setup may add no defaults
}

// ExamineService refines the server's checks with what its host shows, and replaces their repairs
// with those for the packaged service.
func ExamineService(checks []Check, s ServiceFacts) []Check {
	checks = slices.Clone(checks)
	for i, c := range checks {
		switch {
		case c.Name == CheckTimer:
			checks[i] = s.checkTimer()
		case c.Name == CheckStorage && s.BackupDir != "":
			checks[i] = s.checkStorage()
		case c.State == StateAtRisk:
			checks[i].Repair = s.repair(c)
		}
	}

	if s.Bucket != nil {
		checks = s.Bucket.refine(checks)
	}

	// The server lists the timer only for --production.
	hasTimer := slices.ContainsFunc(checks, func(c Check) bool { return c.Name == CheckTimer })
	if s.BackupFailed && !hasTimer {
		checks = append(checks, s.failedBackup())
	}

	if s.UpgradePending {
		checks = append(checks, UnfinishedUpgrade(s.Name))
	}

	alreadyReported := !s.Node && StartAtRisk(checks)
	if s.SealError == nil && s.SettingsError == nil || alreadyReported {
		return checks
	}
	if !s.Node {
		checks = slices.DeleteFunc(checks, func(c Check) bool { return c.Name == CheckStart })
	}
	return slices.Insert(checks, 0, s.failedStart())
}

// CheckUpgrade is the name of the check that UnfinishedUpgrade returns.
const CheckUpgrade = "upgrade"

// UnfinishedUpgrade describes a service that the package has not restarted.
func UnfinishedUpgrade(service string) Check {
	return atRisk(CheckUpgrade, "The upgrade is not finished: "+service+" still runs the previous version.", Step{
		Purpose: "Finish the upgrade, which stalls the host's other updates. If " + service +
			" would still not start, this shows why and leaves it running.",
		Command: "dpkg --configure keyward",
	})
}

// StartAtRisk reports whether a server has found that its own seal no longer works.
func StartAtRisk(checks []Check) bool {
	return slices.ContainsFunc(checks, func(c Check) bool { return c.Name == CheckStart && c.State == StateAtRisk })
}

func (s ServiceFacts) failedStart() Check {
	if s.SealError == nil {
		return s.invalidSettings()
	}
	return atRisk(CheckStart,
		"Do not restart "+s.Name+": the seal configured for its next startup does not unlock the root key: "+
			s.SealError.Error(),
		Step{Purpose: "Revert the seal setting to the one that the running service uses. Look for the setting in: " + strings.Join(s.Files, ", ") +
			". To switch seals, run keyward admin seal add before you change the setting (docs/operations/seals.md)."})
}

func (s ServiceFacts) invalidSettings() Check {
	setup := "keyward setup"
	if s.Node {
		setup += " --node"
	}

	return atRisk(CheckStart,
		"Do not restart "+s.Name+": its next startup would fail: "+s.SettingsError.Error(),
		Step{Purpose: "Correct the setting in: " + strings.Join(s.Files, ", ") + ". " +
			"Then apply it with " + setup + ", which also permits a port below 1024."})
}

func (s ServiceFacts) checkTimer() Check {
	unit := s.Name + "-backup"
	switch {
	case s.BackupFailed && (s.TimerEnabled || s.Node):
		return s.failedBackup()
	case !s.TimerEnabled && s.Node:
		return unchecked(CheckTimer, unit+".timer is not enabled on this host; one of the nodes must run it")
	case !s.TimerEnabled:
		return atRisk(CheckTimer, unit+".timer is disabled or stopped, so no nightly backups are made.", runSetup)
	case s.BackupError != nil:
		return unchecked(CheckTimer, unit+".timer is enabled, but: "+s.BackupError.Error())
	default:
		return well(CheckTimer, unit+".timer is enabled and active")
	}
}

func (s ServiceFacts) failedBackup() Check {
	unit := s.Name + "-backup"
	text := "The last run of " + unit + " failed."
	readLog := Step{
		Purpose: "Find the cause of the failed backup, and fix it.",
		Command: terminal.Command("journalctl", "--no-pager", "--lines=20", "--unit="+unit),
	}

	if s.BackupIncomplete {
		text = "The last run of " + unit + " wrote an incomplete backup. Keep that file and the older ones."
		readLog.Purpose = "Find out what the backup lacks, and fix the cause."
	}
	return atRisk(CheckTimer, text, readLog, s.backUp())
}

func (s ServiceFacts) checkStorage() Check {
	mount := Step{Purpose: "Mount another host's storage at " + s.BackupDir + ", writable by the service's user. " +
		"Before you mount it, copy any existing backups to that storage, because the mount hides the " +
		"directory's current contents. To use a bucket instead, see docs/operations/backup-s3.md."}

	switch {
	case s.BackupDirError != nil:
		return atRisk(CheckStorage, "The backup directory is unavailable: "+s.BackupDirError.Error(), mount)
	case s.BesideData:
		return atRisk(CheckStorage, s.BackupDir+" is "+besideData, mount)
	default:
		return well(CheckStorage, s.BackupDir+" is not on the data directory's file system")
	}
}

// runSetup repairs several checks at once. The doctor prints identical steps only once.
var runSetup = Step{
	Purpose: "Complete the setup: the seal, TLS, the recovery passphrase and nightly backups.",
	Cost:    "This may restart keyward.",
	Command: "keyward setup",
}

func (s ServiceFacts) backUp() Step {
	return Step{Purpose: "Make a backup now.", Command: terminal.Command("systemctl", "start", s.Name+"-backup")}
}

// repair returns the steps for a root shell on the service's host.
func (s ServiceFacts) repair(c Check) []Step {
	needsBackup := c.Name == CheckNightly || c.Name == CheckRestore
	sealInUse := c.Name == CheckSeal && len(c.Repair) > 1 // a leftover file only needs to be moved

	switch {
	case c.Code == CodeNoTLS && s.HasConfig && !s.Node:
		return []Step{{
			Purpose: "Enable TLS with the installation's own CA.",
			Cost:    "This restarts keyward. After the restart, clients need the new URL and certificate.",
			Command: "keyward setup --config <(echo 'tls-self-signed: true')",
		}}
	case c.Name == CheckPeople && s.HandedOver:
		if !s.OwnerSession {
			return c.Repair
		}
		return append([]Step{{Purpose: "Load your own credentials and keyward's endpoint settings into this shell."}}, c.Repair...)
	case c.Name == CheckRestore && s.TimerEnabled:
		return []Step{{Purpose: "Remove any --no-check from /etc/default/keyward-backup."}, s.backUp()}
	case needsBackup && s.TimerEnabled:
		return []Step{s.backUp()}
	case c.Name == CheckEvents:
		return []Step{{
			Purpose: "Export the audit events, and send them to your SIEM (docs/operations/siem-export.md).",
			Command: "systemctl enable --now " + s.Name + "-events",
		}}
	case s.Node:
		return withoutDatabase(c.Repair)
	case needsBackup, sealInUse, c.Name == CheckSpare, c.Code == CodeNoTLS:
		return []Step{runSetup}
	case c.Name == CheckPeople && (s.OwnerSession || slices.ContainsFunc(c.Repair, isHandOver)):
		manual := slices.DeleteFunc(slices.Clone(c.Repair), func(step Step) bool { return step.Command != "" })
		if len(manual) == len(c.Repair) {
			return manual
		}
		return append(manual, Step{
			Purpose: "Create your own user NAME. This deactivates the initial access key.",
			Command: "keyward setup --admin NAME",
		})
	default:
		return c.Repair
	}
}

func isHandOver(step Step) bool { return strings.Contains(step.Command, "admin transfer-admin ") }

// withoutDatabase lets commands find the node's database, whose URL a root shell does not have.
func withoutDatabase(steps []Step) []Step {
	steps = slices.Clone(steps)
	for i := range steps {
		steps[i].Command = strings.TrimSuffix(steps[i].Command, databaseFromShell)
		if steps[i].Cost == asOwner {
			steps[i].Cost = ""
		}
	}
	return steps
}
