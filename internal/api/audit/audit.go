// Package audit defines the event that records an API call: the caller, the operation, the resources and the result. It
// writes events as CloudTrail's records, and does not know where they are stored.
//
// Each call has one event. If the call changed something, its event is stored in the transaction of the change. All
// others are stored by a Recorder before the answer is sent. If an event cannot be stored, the call fails. Only the calls of a flood of
// refusals share an event, which package wire stores later.
package audit

import (
	"context"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
)

// Member is a named value in an event's request, response or additional data.
type Member struct {
	Name  string // starts with a lower-case letter, as in CloudTrail
	Value any
}

// Members is an ordered list of members.
type Members []Member

// Add appends a member.
func (m *Members) Add(name string, value any) { *m = append(*m, Member{name, value}) }

// AddOnce appends a member unless there is one with this name.
func (m *Members) AddOnce(name string, value any) {
	for i := range *m {
		if (*m)[i].Name == name {
			return
		}
	}
	m.Add(name, value)
}

// Resource is a resource that a call used.
type Resource struct {
	Type string // for example "AWS::KMS::Key"
	ARN  string
}

// TLS describes the connection of a call, as CloudTrail does.
type TLS struct {
	Version     string // for example "TLSv1.3"
	CipherSuite string // for example "TLS_AES_128_GCM_SHA256"
	Host        string // the Host header that the client sent
	KeyExchange string // for example "X25519MLKEM768"
}

// Use identifies a KMS key that a call used for a cryptographic operation.
type Use struct {
	Scope arn.Scope // of the key
	KeyID string
}

// Copy is the record of a call in the trail of another account, whose resource the call used.
type Copy struct {
	Account string
	ID      string // see NewID; differs from the event's ID
}

// ServiceCaller is the Caller.Type of service events: actions that a service takes without a request. Of the caller's other
// fields, only Account is set.
const ServiceCaller = "AWSService"

// Event records one call. It must not contain secrets, key material or grant tokens.
type Event struct {
	ID        string // see NewID
	RequestID string // equals the response's x-amzn-RequestId
	Time      time.Time
	Region    string
	Caller    policy.Caller
	InvokedBy string // the AWS service that made the call for the caller, if any
	SourceIP  string
	UserAgent string
	Source    string // for example "kms.amazonaws.com"
	Name      string // the operation
	ReadOnly  bool

	Request    Members
	Response   Members // only for calls that change something
	Additional Members
	Details    Members // CloudTrail's serviceEventDetails, for service events
	Resources  []Resource
	TLS        *TLS // nil for plain HTTP; empty, and not in the record, if a proxy ended TLS
	// Used is not part of the record. When storage stores the event of a successful call, it also stores that these
	// keys were used.
	Used []Use

	// Copies are the records in the trails of other accounts that own resources of the call. They and the caller's record
	// share SharedID, a UUID. Denied calls have no copies, because they do not concern the owners.
	Copies   []Copy
	SharedID string

	// ErrorCode and ErrorMessage are empty for successful calls.
	ErrorCode    string
	ErrorMessage string

	// KeepRequest is set if the call is allowed and has a legal encryption context. Its request is not cut, even if the call fails.
	KeepRequest bool

	// Kept is set by storage when the event was stored in the transaction of a change.
	Kept bool
	// Size is set by storage to the length of the stored form, in bytes.
	Size int
}

// Denied is the ErrorCode of calls without permission.
const Denied = "AccessDenied"

// Share adds a copy for another account unless it has one. newID returns a random UUID.
func (e *Event) Share(account string, newID func() string) {
	for _, c := range e.Copies {
		if c.Account == account {
			return
		}
	}
	if e.SharedID == "" {
		e.SharedID = newID()
	}
	e.Copies = append(e.Copies, Copy{account, NewID(e.Time, newID())})
}

// Renew gives the event and its copies other IDs. newID returns a random UUID.
func (e *Event) Renew(newID func() string) {
	copies := e.Copies
	e.ID, e.Copies, e.SharedID = NewID(e.Time, newID()), nil, ""
	for _, c := range copies {
		e.Share(c.Account, newID)
	}
}

// IDFor returns the ID of the event's record in an account's trail.
func (e *Event) IDFor(account string) string {
	for _, c := range e.Copies {
		if c.Account == account {
			return c.ID
		}
	}
	return e.ID
}

// Recorder stores events of calls that changed nothing.
type Recorder interface {
	// Record returns when e is durable. It may write events of concurrent calls together.
	Record(ctx context.Context, e *Event) error
}
