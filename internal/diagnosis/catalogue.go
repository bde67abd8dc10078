package diagnosis

import kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

// Kind is a row of the catalogue: something that can be wrong with a key store.
type Kind struct {
	ID       string
	Severity string
	Link     string // the broken part of the chain
	Guide    string // section of AWS's guide
	Runbook  string // see Finding.Runbook
	look     func(*chain) []found
	explains []string // findings that follow from this one and are not listed besides it
}

// found is an occurrence of a Kind.
type found struct {
	kind     Kind
	sentence string
	evidence []Evidence
	needs    needs
	key      *FailingKey // whose calls fail, or nil
	ending   *EndingRef  // the expiration that it reports, or nil
	// resources and changes select the events that can show its author.
	resources, changes []string
}

func (f found) finding(c *chain) Finding {
	finding := Finding{
		Id: f.kind.ID, Severity: f.kind.Severity, Link: f.kind.Link, Sentence: f.sentence, Evidence: f.evidence,
		Repair: f.needs.plan(c).planned, Guide: f.kind.Guide, Runbook: f.runbook(c), Manual: f.manual(c),
		ending: f.ending,
	}
	if len(finding.Repair) == 0 { // the schema requires a step
		finding.Repair = []Step{{Purpose: "Complete any other repairs, then run the doctor again."}}
	}
	if f.key != nil {
		finding.KeyId = keyID(f.key.ARN)
		finding.KeyAlias = f.key.Alias
	}
	return finding
}

// runbook returns the value of Finding.Runbook.
func (f found) runbook(c *chain) string {
	if f.kind.ID == userLockedOut.ID && c.approvals(userService) > 0 {
		return "locked-with-quorum.md"
	}
	return f.kind.Runbook
}

// Sections of the AWS KMS Developer Guide, "Troubleshooting a custom key store".
const (
	guideUnavailable = "How to fix unavailable KMS keys"
	guideFailing     = "How to fix a failing KMS key"
	guideConnection  = "How to fix a connection failure"
	guideOperation   = "How to respond to a cryptographic operation failure"
	guidePassword    = "How to fix invalid kmsuser credentials"
	guideOrphans     = "How to delete orphaned key material"
	guideMaterial    = "How to recover deleted key material for a KMS key"
)

// Pages of other AWS guides.
const (
	guideRequirements = "AWS KMS Developer Guide, Create an AWS CloudHSM key store"
	guideBackups      = "AWS CloudHSM User Guide, AWS CloudHSM cluster backups"
	guideAvailability = "AWS CloudHSM User Guide, AWS CloudHSM clusters"
	guideStates       = "AWS KMS Developer Guide, Key states of AWS KMS keys"
	guidePermissions  = "AWS KMS Developer Guide, Troubleshooting key access"
	guideCertificate  = "AWS CloudHSM User Guide, Initialize the cluster"
	guideMtls         = "AWS CloudHSM User Guide, Set up mutual TLS between client and AWS CloudHSM"
)

// Catalogue lists everything that can be found, in the order of the chain. Repairs from the top down therefore work.
var Catalogue = []Kind{
	{"key-denied", SeverityBroken, LinkKey, guidePermissions, "key-refused.md", keyDenied, nil},
	{"key-disabled", SeverityBroken, LinkKey, guideStates, "key-refused.md", keyIn(kmstypes.KeyStateDisabled), nil},
	{"key-pending-deletion", SeverityBroken, LinkKey, guideStates, "key-refused.md", keyIn(kmstypes.KeyStatePendingDeletion, kmstypes.KeyStatePendingReplicaDeletion), nil},
	{"key-pending-import", SeverityBroken, LinkKey, guideStates, "key-refused.md", keyIn(kmstypes.KeyStatePendingImport), nil},
	{"cluster-deleted", SeverityBroken, LinkCluster, guideConnection, "cluster-deleted.md", clusterDeleted, []string{"reconnect", "keys-fail"}},
	{"subnet-not-found", SeverityBroken, LinkNetwork, guideConnection, "subnet-not-found.md", subnetNotFound, []string{"reconnect"}},
	{"insufficient-addresses", SeverityBroken, LinkNetwork, guideConnection, "insufficient-addresses.md", insufficientAddresses, []string{"reconnect", "subnet-nearly-full"}},
	{"machines-fail", SeverityBroken, LinkHsms, guideFailing, "early-warnings.md", machinesFail, []string{
		"insufficient-hsms", "no-active-hsm", "network-errors", "internal-error", "reconnect", "keys-fail", "hsm-degraded", "one-hsm", "one-zone",
	}},
	{stalledLoginID, SeverityBroken, LinkHsms, guideFailing, "early-warnings.md", hsmBlocksLogin, []string{
		"internal-error", "reconnect", "keys-fail", "one-hsm", "one-zone",
	}},
	{"no-machine", SeverityBroken, LinkHsms, guideFailing, "early-warnings.md", noMachine, []string{"insufficient-hsms", "no-active-hsm", "reconnect", "hsm-degraded", "keys-fail"}},
	{"insufficient-hsms", SeverityBroken, LinkHsms, guideConnection, "insufficient-hsms.md", insufficientHsms, []string{"reconnect", "hsm-degraded"}},
	{"no-active-hsm", SeverityBroken, LinkHsms, guideFailing, "no-active-hsm.md", noActiveHsm, []string{"hsm-degraded", "keys-fail"}},
	cutNetwork.Kind,
	{"network-acl", SeverityBroken, LinkNetwork, guideOperation, "network-errors.md", networkACL, []string{"reconnect", "keys-fail", "unreachable-hsm"}},
	{"network-errors", SeverityBroken, LinkNetwork, guideConnection, "network-errors.md", networkErrors, nil},
	userNotFound.Kind,
	userMfa.Kind,
	userLockedOut.Kind,
	lockedWhileConnected.Kind,
	invalidCredentials.Kind,
	userLoggedIn.Kind,
	{"keys-fail", SeverityBroken, LinkHsms, guideOperation, "network-cut.md", keysFail, nil},
	{"internal-error", SeverityBroken, LinkStore, guideConnection, "internal-error.md", internalError, nil},
	{"reconnect", SeverityBroken, LinkStore, guideConnection, "unavailable.md", causeGone, nil},
	{"disconnected", SeverityBroken, LinkStore, guideUnavailable, "unavailable.md", disconnected, nil},
	{"material-deleted", SeverityBroken, LinkKeys, guideMaterial, "recovery.md", materialDeleted, nil},
	{keyFailsID, SeverityBroken, LinkKey, guideFailing, "key-refused.md", keyFails, nil},
	{lockedKeyID, SeverityBroken, LinkKeys, guidePermissions, "key-refused.md", lockedKeysInUse, nil},
	{"calls-refused", SeverityBroken, LinkKeys, guideStates, "key-refused.md", callsRefused, nil},
	{"calls-deleted-key", SeverityBroken, LinkCalls, guideStates, "key-refused.md", deletedKeysInUse, nil},
	{"calls-missing-material", SeverityBroken, LinkKeys, guideStates, "key-refused.md", missingMaterial, nil},

	{"calls-deleted-key-unverified", SeverityAtRisk, LinkCalls, guideStates, "key-refused.md", deletedKeysPossiblyInUse, nil},
	{"calls-missing-key", SeverityAtRisk, LinkCalls, guideStates, "key-refused.md", missingKeys, nil},
	{accessNotRestoredID, SeverityAtRisk, LinkKeys, guidePermissions, "key-refused.md", accessStillMissing, nil},
	{"calls-denied", SeverityAtRisk, LinkKeys, guidePermissions, "key-refused.md", callsDenied, nil},
	{"calls-guardrail", SeverityAtRisk, LinkKeys, guidePermissions, "key-refused.md", callsGuarded, nil},
	{"calls-inactive-key", SeverityAtRisk, LinkCalls, guidePermissions, "key-refused.md", inactiveAccessKeys, nil},
	{"calls-alias", SeverityAtRisk, LinkCalls, guidePermissions, "key-refused.md", changedAliases, nil},
	{"calls-role", SeverityAtRisk, LinkCalls, guidePermissions, "key-refused.md", changedRoles, nil},
	{callsFailID, SeverityAtRisk, LinkKeys, guideFailing, "key-refused.md", callsFail, nil},
	{"machine-fault", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", machineFault, []string{"one-hsm", "one-zone"}},
	{"missing-rule", SeverityAtRisk, LinkNetwork, guideRequirements, "network-cut.md", missingRule, nil},
	{"unreachable-hsm", SeverityAtRisk, LinkNetwork, guideOperation, "network-cut.md", unreachableHsm, nil},
	{"subnet-nearly-full", SeverityAtRisk, LinkNetwork, guideRequirements, "early-warnings.md", subnetNearlyFull, nil},
	{"machine-away", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", machineAway, []string{"one-hsm", "one-zone"}},
	{"wrong-zone", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", wrongZone, []string{"hsm-degraded", "one-hsm", "one-zone"}},
	{CodeStalledHsm, SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", hsmStalled, []string{"one-hsm", "one-zone"}},
	{"hsm-degraded", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", hsmDegraded, []string{"one-hsm", "one-zone"}},
	{CodeUnresponsiveHsm, SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", hsmUnresponsive, nil},
	{"one-hsm", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", oneHsm, nil},
	{"one-zone", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", oneZone, nil},
	{"shared-machine", SeverityAtRisk, LinkHsms, guideAvailability, "early-warnings.md", sharedMachine, nil},
	{"sessions-exhausted", SeverityAtRisk, LinkUser, guideFailing, "sessions-exhausted.md", sessionsExhausted, []string{"keys-fail"}},
	{"near-lock-out", SeverityAtRisk, LinkUser, guidePassword, "early-warnings.md", nearLockOut, nil},
	{"expiring-certificate", SeverityAtRisk, LinkCluster, guideCertificate, "early-warnings.md", expiringCertificate, nil},
	{"expiring-anchor", SeverityAtRisk, LinkCluster, guideMtls, "early-warnings.md", expiringAnchor, nil},
	{"no-backup", SeverityAtRisk, LinkBackups, guideBackups, "early-warnings.md", noBackup, nil},
	{"old-backup", SeverityAtRisk, LinkBackups, guideBackups, "early-warnings.md", oldBackup, nil},
	{"fork", SeverityAtRisk, LinkBackups, guideBackups, "recovery.md", forks, nil},
	{"orphans", SeverityAtRisk, LinkKeys, guideOrphans, "orphans.md", orphans, nil},
}
