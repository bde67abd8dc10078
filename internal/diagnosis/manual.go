package diagnosis

const troubleshooting = "docs/troubleshooting/"

// Sections of the manual that describe a repair, relative to the root of the source tree.
const (
	ManualNotConnected  = troubleshooting + "key-stores.md#the-key-store-is-not-connected"
	ManualInternalError = troubleshooting + "key-stores.md#the-connection-fails-with-internal_error"

	ManualPassword = troubleshooting + "kmsuser.md#kmsuser-is-locked-or-its-password-is-wrong"
	ManualQuorum   = troubleshooting + "kmsuser.md#the-password-reset-requires-a-quorum"

	ManualTooFewHSMs  = troubleshooting + "hsms.md#the-cluster-has-too-few-hsms"
	ManualDegradedHSM = troubleshooting + "hsms.md#an-hsm-is-degraded"
	ManualStalledHSM  = troubleshooting + "hsms.md#an-hsm-has-stalled"
	ManualSessions    = troubleshooting + "hsms.md#all-hsm-sessions-are-in-use"

	ManualSecurityGroup = troubleshooting + "network.md#a-security-group-rule-is-missing"
	ManualNetworkACL    = troubleshooting + "network.md#a-network-acl-blocks-the-hsms"
	ManualFullSubnet    = troubleshooting + "network.md#a-subnet-is-full"

	ManualNoBackup       = troubleshooting + "key-material.md#the-cluster-has-no-recent-backup"
	ManualDeletedCluster = troubleshooting + "key-material.md#the-cluster-was-deleted"
	ManualDeletedSubnet  = troubleshooting + "key-material.md#a-subnet-was-deleted"

	ManualDeletedMaterial = troubleshooting + "key-material.md#key-material-was-deleted"
	ManualOrphans         = troubleshooting + "key-material.md#orphaned-key-material"

	ManualDisabledKey = troubleshooting + "request-errors.md#disabledexception"
	ManualProxy       = troubleshooting + "xks.md#the-proxy-fails"
	ManualExternalKey = troubleshooting + "xks.md#an-external-key-fails"
)

const manualLostKeys = "docs/operations/restore-keys.md"

// manualSections maps the ID of each Kind in the Catalogue to its repair.
var manualSections = map[string]string{
	"key-denied":           troubleshooting + "request-errors.md#accessdeniedexception",
	"key-disabled":         ManualDisabledKey,
	"key-pending-deletion": troubleshooting + "request-errors.md#kmsinvalidstateexception",
	"key-pending-import":   troubleshooting + "request-errors.md#kmsinvalidstateexception",
	"key-fails":            troubleshooting + "request-errors.md",
	lockedKeyID:            ManualLockedKey,
	"calls-refused":        troubleshooting + "request-errors.md",
	"calls-fail":           troubleshooting + "request-errors.md",
	"calls-guardrail":      troubleshooting + "request-errors.md#accessdeniedexception",
	"calls-denied":         troubleshooting + "request-errors.md#accessdeniedexception",
	"calls-inactive-key":   troubleshooting + "request-errors.md#authentication-errors",
	"calls-alias":          troubleshooting + "request-errors.md#notfoundexception",
	"calls-role":           troubleshooting + "doctor.md#failed-requests",

	"calls-deleted-key":            manualLostKeys + "#recover-a-deleted-key",
	"calls-deleted-key-unverified": manualLostKeys + "#recover-a-deleted-key",
	"calls-missing-key":            manualLostKeys + "#recover-keys-that-a-restore-left-behind",
	"calls-missing-material":       manualLostKeys + "#recover-keys-that-a-restore-left-behind",
	accessNotRestoredID:            ManualAccessAfterRestore,

	"disconnected":   ManualNotConnected,
	"reconnect":      ManualNotConnected,
	"internal-error": ManualInternalError,
	"keys-fail":      troubleshooting + "key-stores.md#requests-fail-while-connected",

	"cluster-deleted":      ManualDeletedCluster,
	"expiring-certificate": troubleshooting + "alerts.md#clustercertificateexpires",
	"expiring-anchor":      troubleshooting + "alerts.md#endingsoon",

	"subnet-not-found":       ManualDeletedSubnet,
	"insufficient-addresses": ManualFullSubnet,
	"subnet-nearly-full":     ManualFullSubnet,
	"network-cut":            ManualSecurityGroup,
	"missing-rule":           ManualSecurityGroup,
	"network-acl":            ManualNetworkACL,
	"network-errors":         ManualNetworkACL,
	"unreachable-hsm":        troubleshooting + "network.md",

	"insufficient-hsms":  ManualTooFewHSMs,
	"no-active-hsm":      ManualTooFewHSMs,
	"one-hsm":            ManualTooFewHSMs,
	"one-zone":           ManualTooFewHSMs,
	"hsm-degraded":       ManualDegradedHSM,
	"hsm-unresponsive":   ManualDegradedHSM,
	CodeStalledHsm:       ManualStalledHSM,
	stalledLoginID:       ManualStalledHSM,
	"sessions-exhausted": ManualSessions,
	"shared-machine":     troubleshooting + "hsms.md#hsms-share-a-host",
	"machines-fail":      "docs/high-availability/hsm-hosts.md#when-an-hsm-cannot-start-or-join",
	"machine-fault":      "docs/high-availability/hsm-hosts.md#when-an-hsm-cannot-start-or-join",
	"machine-away":       "docs/high-availability/hsm-hosts.md#when-a-host-fails",
	"no-machine":         "docs/high-availability/hsm-hosts.md#set-up-the-hosts",
	"wrong-zone":         "docs/high-availability/hsm-hosts.md#set-up-the-hosts",

	"invalid-credentials":    ManualPassword,
	"user-locked-out":        ManualPassword,
	"locked-while-connected": ManualPassword,
	"user-mfa":               troubleshooting + "kmsuser.md#kmsuser-has-mfa",
	"user-not-found":         troubleshooting + "kmsuser.md#kmsuser-does-not-exist",
	"user-logged-in":         troubleshooting + "kmsuser.md#kmsuser-is-logged-in",
	"near-lock-out":          troubleshooting + "kmsuser.md",

	"no-backup":        ManualNoBackup,
	"old-backup":       ManualNoBackup,
	"material-deleted": ManualDeletedMaterial,
	"fork":             ManualDeletedMaterial,
	"orphans":          ManualOrphans,
}

// Manual returns the section of the manual that repairs this kind of finding.
func (k Kind) Manual() string {
	switch {
	case k.Guide != guideExternal:
		return manualSections[k.ID]
	case k.Link == LinkKeys:
		return ManualExternalKey
	default:
		return ManualProxy
	}
}

// manual is Kind.Manual, adjusted for a cluster that requires approvals.
func (f found) manual(c *chain) string {
	section := f.kind.Manual()
	if section == ManualPassword && c.approvals(userService) > 0 {
		return ManualQuorum
	}

	return section
}

// CheckManuals maps the name of each Check to its section of the manual.
var CheckManuals = map[string]string{
	CheckStart:       "docs/operations/seals.md#recovery",
	CheckUpgrade:     "docs/operations/upgrading.md#if-the-upgrade-stops",
	CheckRollout:     "docs/operations/upgrading.md#rolling-upgrade",
	CheckBackup:      "docs/operations/backup.md#make-backups",
	CheckExposure:    manualContinuousBackups,
	CheckCertificate: "docs/operations/tls.md",
	CheckLogin:       "docs/high-availability/multi-node.md#rotate-the-database-password-or-ca",
	CheckDisk:        "docs/troubleshooting/disaster-recovery.md#recover-from-a-full-disk",
	CheckRecords:     "docs/troubleshooting/corruption.md#corrupted-database-records",
	CheckLost:        "docs/operations/backup.md#lost-keys",
	CheckProofs:      troubleshooting + "corruption.md#repair-a-corrupted-record",
	CheckExport:      troubleshooting + "alerts.md#auditexportpaused",
	CheckRetention:   "docs/operations/sizing.md#limit-the-audit-log",
	CheckChanges:     "docs/high-availability/database-failover.md#lost-changes",
	CheckOverload:    "docs/operations/sizing.md",
	CheckEnding:      troubleshooting + "doctor.md#certificate-and-credential-expiry",

	CheckMode:       "docs/operations/production.md",
	CheckPeople:     "docs/operations/production.md",
	CheckSeal:       "docs/operations/seals.md#change-the-seal",
	CheckSpare:      "docs/operations/seals.md",
	CheckNightly:    "docs/operations/backup.md#schedule-nightly-backups",
	CheckStorage:    "docs/operations/backup.md#schedule-nightly-backups",
	CheckTimer:      "docs/operations/backup.md#schedule-nightly-backups",
	CheckRestore:    "docs/operations/backup.md#verify-a-backup",
	CheckEvents:     "docs/operations/siem-export.md",
	CheckAlerts:     "docs/operations/monitoring.md",
	CheckDurability: "docs/high-availability/database-failover.md",

	CheckAdmins: troubleshooting + "doctor.md#admin-and-quorum-lockout-risks",
	CheckQuorum: "docs/hsms/quorum-mfa-mtls.md#register-the-approvers",
	CheckUsers:  troubleshooting + "doctor.md#clusters-and-application-users",
	LinkHsms:    ManualDegradedHSM,
}

// LinkManuals sets Manual in the failing checks that lack it, and returns the same slice.
func LinkManuals(checks []Check) []Check {
	for i, c := range checks {
		if c.State == StateAtRisk && c.Manual == "" {
			checks[i].Manual = CheckManuals[c.Name]
		}
	}
	return checks
}
