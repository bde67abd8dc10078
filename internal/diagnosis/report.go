package diagnosis

import (
	"encoding/json"
	"time"
)

// The report's JSON is a stable contract: docs/doctor.schema.json describes it, and package operator returns it from DiagnoseKeyStore.
// The names of the fields have the spelling of the AWS SDK, because that operation's JSON has them.

// Report is the result of a diagnosis.
type Report struct {
	// Status is StateWell, StateAtRisk, StateBroken or StateUnknown. See OverallStatus.
	Status string `json:"status"`
	// Error is set if the diagnosis failed. KeyStores is then empty.
	Error string `json:"error,omitempty"`
	// Account and Region were examined. They are empty if they could not be determined.
	Account string `json:"account,omitempty"`
	Region  string `json:"region,omitempty"`

	KeyStores []KeyStore `json:"keyStores"`
	// Clients is nil if no call is known to have failed, nothing about calls is unknown, and the diagnosis is about no key outside of a key store.
	Clients *Clients `json:"clients,omitempty"`
	// Installation has the checks of an installation of keyward. Only the doctor fills it in, and only for operators.
	Installation []Check `json:"installation,omitempty"`
	// Clusters lists problems with HSM users and quorums, and with the HSMs of clusters without a key store.
	Clusters []Check `json:"clusters,omitempty"`
	// ClusterSummaries lists what else was checked in the clusters. It does not affect Status.
	ClusterSummaries []Check `json:"clusterSummaries,omitempty"`
	// LockedKeys are the keys that nobody can manage, except those with a finding. They do not affect Status.
	LockedKeys []LockedKeyAdvice `json:"lockedKeys,omitempty"`
	// AfterRestore is nil unless clients may have lost their access in a restore. It does not affect Status.
	AfterRestore *RestoreAdvice `json:"afterRestore,omitempty"`
	// Overloaded is set if a server was overloaded. The diagnosis then has shorter time limits.
	Overloaded bool `json:"overloaded,omitempty"`
	// OtherScopes are the other accounts and Regions in use. Only the doctor fills them in.
	OtherScopes []ScopeSummary `json:"otherScopes,omitempty"`
	// Unchecked lists skipped optional checks, in addition to those of each key store.
	Unchecked []Unknown `json:"unchecked,omitempty"`
	// Endings has everything that ends on a date. Only `keyward doctor --expirations` fills it in.
	Endings []Ending `json:"endings,omitempty"`
	// Warnings has a sentence for each danger of the whole installation.
	Warnings []string `json:"warnings,omitempty"`
	// ReportedEndings identifies the expirations that findings and Warnings already cover.
	ReportedEndings []EndingRef `json:"reportedEndings,omitempty"`
}

// Parts returns all that has findings and a repair, in the order of the printed report. The keys in no key store are like a store without an ID.
func (r Report) Parts() []KeyStore {
	if r.Clients == nil {
		return r.KeyStores
	}
	others := KeyStore{Name: "keys in the standard key store", Findings: r.Clients.Findings, Repair: r.Clients.Repair, Unknown: r.Clients.Unknown}
	return append([]KeyStore{others}, r.KeyStores...)
}

// Clients has the cryptographic calls that failed in the last minutes, and the diagnosis of keys that are in no key store.
type Clients struct {
	Failures []FailedCalls `json:"failures"`      // with all keys, the worst first
	Key      *Link         `json:"key,omitempty"` // only if the diagnosis is about a key in no key store
	Findings []Finding     `json:"findings"`      // those about keys in a key store are in its diagnosis
	Repair   []Step        `json:"repair"`
	Unknown  []Unknown     `json:"unknown"`
}

// FailedCalls are calls with a key that failed with one error.
type FailedCalls struct {
	Key        string    `json:"key,omitempty"` // its ARN; empty if the events name none
	State      string    `json:"state"`         // StateBroken, StateAtRisk, StateRefused or StateEnded
	Text       string    `json:"text"`
	ErrorCode  string    `json:"errorCode"`
	Message    string    `json:"message"` // of the last call
	Operations []string  `json:"operations"`
	Callers    []string  `json:"callers"`
	Count      int64     `json:"count"`
	Since      time.Time `json:"since"`
	Last       time.Time `json:"last"`
	AtLeast    bool      `json:"atLeast,omitempty"` // there may be more calls, and earlier ones

	KeyStoreId string `json:"keyStoreId,omitempty"` // of the key's custom key store, if any
}

// States of failed calls that need no repair.
const (
	StateRefused = "refused" // for a reason that is the caller's, as far as is known
	StateEnded   = "ended"
)

// KeyStore is the diagnosis of a custom key store.
type KeyStore struct {
	Id                  string    `json:"id"`
	Name                string    `json:"name"`
	ConnectionState     string    `json:"connectionState"`
	ConnectionErrorCode string    `json:"connectionErrorCode,omitempty"`
	Links               []Link    `json:"links"`
	Findings            []Finding `json:"findings"`
	// Repair has the steps that are left to repair all findings. Findings that need the same step share it.
	Repair []Step `json:"repair"`
	// Reached is the progress of a repair that has already begun.
	Reached []Evidence `json:"reached,omitempty"`
	// Environment is the command that sets up a new shell on keyward's machine for the steps. It is empty if the reader has a shell already.
	Environment string    `json:"environment,omitempty"`
	Unknown     []Unknown `json:"unknown"`
}

// Link is a part of the way that a request takes from the key store to its keys.
type Link struct {
	Name  string `json:"name"`  // one of the Link constants
	State string `json:"state"` // one of the State constants
	Text  string `json:"text"`  // for example "2 active in 2 zones"
	// Label is LabelUnchecked if the link was not checked. State is then StateUnknown or StateCutOff.
	Label string `json:"label,omitempty"`
	// Source and At say where the text's facts are from.
	Source string     `json:"source,omitempty"`
	At     *time.Time `json:"at,omitempty"`
}

// Links, in the order in which a request travels.
const (
	LinkKey     = "KMS key" // only if the diagnosis is about one
	LinkStore   = "key store"
	LinkCluster = "cluster"
	LinkNetwork = "network"
	LinkHsms    = "HSMs"
	LinkUser    = "kmsuser"
	LinkBackups = "backups"
	LinkProxy   = "proxy"   // an external key store has this link and the next instead of the five before
	LinkManager = "manager" // the external key manager
	LinkKeys    = "keys"
	LinkCalls   = "calls" // of clients; only in Clients
)

// States of a link.
const (
	StateWell    = "well"
	StateAtRisk  = "at risk"
	StateBroken  = "broken"
	StateCutOff  = "cut off" // nothing is known to be wrong with it, but a broken link is before it
	StateBusy    = "busy"    // it is changing
	StateUnknown = "unknown"
)

// Finding is something that is wrong.
type Finding struct {
	// KeyId and KeyAlias identify the existing KMS key whose calls fail, if there is one.
	KeyId    string `json:"keyId,omitempty"`
	KeyAlias string `json:"keyAlias,omitempty"`

	Id       string     `json:"id"` // of a row of the catalogue
	Severity string     `json:"severity"`
	Link     string     `json:"link"`
	Sentence string     `json:"sentence"`
	Evidence []Evidence `json:"evidence"`
	Repair   []Step     `json:"repair"`
	Guide    string     `json:"guide"`             // the section of AWS's guide "Troubleshooting a custom key store", or another page
	Runbook  string     `json:"runbook,omitempty"` // a stable name for related findings; not a link
	Manual   string     `json:"manual,omitempty"`  // the section of the manual with the repair

	ending *EndingRef
}

// Severities of findings.
const (
	SeverityBroken = StateBroken // keys cannot be used
	SeverityAtRisk = StateAtRisk
)

// Evidence is a fact that proves a finding.
type Evidence struct {
	Source string     `json:"source"`
	At     *time.Time `json:"at,omitempty"`
	Text   string     `json:"text"`
}

func newEvidence(source string, at time.Time, text string) Evidence {
	e := Evidence{Source: source, Text: text}
	if !at.IsZero() {
		e.At = &at
	}
	return e
}

// Step is a step of a repair.
type Step struct {
	Purpose string `json:"purpose"`
	// Command can be pasted into a shell. It is empty if only a person can do the step.
	Command string `json:"command,omitempty"`
	// Cost says what the reader must know before: what the step costs, and which password Command asks for.
	Cost    string `json:"cost,omitempty"`
	Deletes bool   `json:"deletes,omitempty"`
	// NeedsSeal is set if Command must run on a keyward host, with a seal of the root key.
	NeedsSeal bool `json:"needsSeal,omitempty"`
	// PasswordFile is where keyward stored the HSM administrator's password. Only steps that restore keys set it.
	PasswordFile string `json:"passwordFile,omitempty"`
	// Interrupts is set if the step ends the use of keys that work, until the store is connected again.
	Interrupts bool `json:"interrupts,omitempty"`
	// Waits is set if the steps after it cannot succeed before something has happened, which the next diagnosis sees: an HSM is active, or
	// the operator has carried out Purpose.
	Waits bool `json:"waits,omitempty"`
	// Tidies is set if the step only removes unused resources. It can be done at any time.
	Tidies bool `json:"tidies,omitempty"`
	// Calls are the changes that Command makes, in this order. They do not wait for their effects, and lack the conditions of steps that
	// delete something.
	Calls []Call `json:"calls,omitempty"`
	// Fixable is set if `keyward doctor --fix` performs the step. Only the repairs of KeyStore and Clients have it.
	Fixable bool `json:"fixable,omitempty"`
	// Configure is a command that, like Command, gives CloudHSM CLI the CA certificate of a cluster. No call can do that for the reader's shell.
	Configure string `json:"configure,omitempty"`
	// Approve is the command with which each approver signs the token while Command waits. It is empty if the step needs no approvals.
	Approve string `json:"approve,omitempty"`

	typed     []string
	hostFlags []string // see Report.CompleteSealCommands
	procedure Procedure
}

// Procedure returns the procedure that performs the step. Its name is empty if there is none.
func (s Step) Procedure() Procedure { return s.procedure }

// Typed returns the lines that the operator types into the shell of CloudHSM CLI, if single commands cannot make the step's calls.
func (s Step) Typed() []string { return s.typed }

// CloudHsmCli is the service of calls that are commands of CloudHSM CLI.
const CloudHsmCli = "cloudhsm-cli"

// Call is a call of an API, so that programs can do a step without a shell.
type Call struct {
	Service   string `json:"service"`   // as the AWS CLI names it, "keyward", or CloudHsmCli
	Operation string `json:"operation"` // "CreateHsm", or "user create"
	// Input has the members of the operation's input. Values that begin with $ are variables: $CLUSTER is the cluster that an earlier
	// step creates, $BACKUP the backup that it makes, $NEW the new password of kmsuser, $ADMIN the password of the HSMs' administrator, and
	// $ANCHOR the file with a new trust anchor.
	Input json.RawMessage `json:"input"`

	command string
}

// Unknown is something that the diagnosis could not see.
type Unknown struct {
	Link   string `json:"link"`
	Why    string `json:"why"`
	Remedy string `json:"remedy,omitempty"`
	// Optional is set if the links can be judged without it.
	Optional bool `json:"optional,omitempty"`
	// HsmAdmin is the HSM admin whose login could confirm or rule out orphaned key material.
	HsmAdmin string `json:"hsmAdmin,omitempty"`
	// Code is CodeThrottled, CodeNoLogin or empty.
	Code string `json:"code,omitempty"`
}

// Values of Unknown.Code.
const (
	CodeThrottled = "throttled" // a later diagnosis may succeed
	CodeNoLogin   = "no-login"  // a routine check requires an HSM admin login; nothing suggests a problem
)

// BeforeCommand separates a warning from a command that is too long for its last sentence.
const BeforeCommand = "\n$ "
