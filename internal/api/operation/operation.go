// Package operation describes API operations as rows of a table. Services define the rows. Package wire handles every
// call in the same steps: authenticate, decode, validate, authorize, invoke, record and respond.
package operation

import (
	"cmp"
	"context"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
)

// Call holds the context of one request: everything except its input.
type Call struct {
	Scope  arn.Scope // the caller's account and the Region of the request's signature
	Caller policy.Caller
	// Principal is the authenticated caller with its permissions. It is nil for calls that need no authentication.
	Principal *policy.Principal
	RequestID string
	Time      time.Time
	// Event is the audit event of the call. Package wire sets the caller, the time and the logged request members. The
	// handler adds resources, additional data and, inside its transaction, the response members.
	Event *audit.Event
	// Inner is set if a service reads from another one to answer the caller's request.
	Inner bool
	// Quotas names the request quotas that the call counts towards.
	Quotas []string
	// CheckAddress is nil unless Event.SourceIP may be a trusted proxy's. It is called whenever a policy needs aws:SourceIp, possibly by
	// several goroutines, and reports whether the policy may use the address.
	CheckAddress func() bool
	// Undecided is set by package wire, until Allow. A call that fails before then is refused: it must have had no effect.
	Undecided bool
	// Flooding is set while the caller's refused calls are throttled. Their reasons are not logged then.
	Flooding bool

	globals  globals
	deferred []func() error // see WhenAllowed
}

// AddResource adds a resource to the call's event, unless the event has it already.
func (c *Call) AddResource(kind, arn string) {
	for _, r := range c.Event.Resources {
		if r.ARN == arn {
			return
		}
	}
	c.Event.Resources = append(c.Event.Resources, audit.Resource{Type: kind, ARN: arn})
}

// Row describes one operation.
type Row struct {
	Name string
	// Path is set for REST services, which select the operation by it: "/authorization-details/{authorizationId}".
	Path string
	// Method is set for Web rows.
	Method string
	// ReadOnly is CloudTrail's readOnly field. It is also true for cryptographic operations.
	ReadOnly bool
	// Void operations return an empty body.
	Void bool
	// Logged lists the input members that may appear in the event.
	Logged []string
	// OwnAuthorization is set if the handler checks permissions itself or needs none. For all other rows, package wire
	// requires permission for the action of the row's name on each of Resources before it invokes the handler.
	// A handler that checks must call Allow. An operation that needs no permission belongs in wire's openActions.
	OwnAuthorization bool
	// InAccount is set if an operation of the service "keyward" ends at the caller's account. Its other operations are powers of the installation.
	InAccount bool
	// Unsigned operations need no signature, because their input identifies the caller.
	Unsigned bool
	// Current is set if the answer contains records that services cache, and must include what other processes have just changed.
	Current bool
	// WhileClosed is set if the operation is also served while the installation is closed.
	WhileClosed bool
	// Resources returns the resources of a call from its validated input. Nil stands for "*".
	Resources func(context.Context, *Call, any) ([]Resource, error)
	// Annotate, if set, adds to the event what the validated input names only indirectly, or in another form. It runs before the permission check.
	Annotate func(context.Context, *Call, any)
	// Mask, if set, returns a copy of the input to validate in its place. It hides secrets in members whose values validation errors
	// quote, because events include these errors.
	Mask func(any) any
	// NewInput returns a pointer to an empty input struct.
	NewInput func() any
	// Invoke runs the operation on an input from NewInput. The result is a pointer to a struct, or nil if the row is
	// Void.
	Invoke func(context.Context, *Call, any) (any, error)
}

// WithOwnAuthorization returns a copy of r with OwnAuthorization set.
func (r Row) WithOwnAuthorization() Row {
	r.OwnAuthorization = true
	return r
}

// WithoutSignature returns a copy of r with Unsigned and OwnAuthorization set.
func (r Row) WithoutSignature() Row {
	r.Unsigned, r.OwnAuthorization = true, true
	return r
}

// WithMask returns a copy of r with Mask set to f.
func (r Row) WithMask(f func(any) any) Row {
	r.Mask = f
	return r
}

// At returns a copy of r with Path set.
func (r Row) At(path string) Row {
	r.Path = path
	return r
}

// WithResources returns a copy of r with Resources set to f.
func (r Row) WithResources(f func(context.Context, *Call, any) ([]Resource, error)) Row {
	r.Resources = f
	return r
}

// Resource is a resource that the caller needs permission for.
type Resource struct {
	ARN   string // or "*"
	Shown string // what refusals call the resource, such as "user alice"; empty for its ARN
	Owner string // the account that owns the resource; empty for the caller's
	Keys  Keys   // condition keys of this resource, in addition to the global ones
	// Action is set if the call needs permission for another action, such as "ec2:CreateTags", besides the row's own.
	Action string
	// Power is set if the call reaches beyond the caller's account (policy.Request.Power).
	Power bool
}

// RequestFor returns the request that the caller's own policies must allow. It is valid until the next call of Globals.
func (c *Call) RequestFor(r Resource) policy.Request {
	return policy.Request{
		Principal: c.Principal, Action: r.Action, Power: r.Power, Resource: r.ARN,
		Context: c.Globals(c.Principal, cmp.Or(r.Owner, c.Scope.Account), r.Keys),
	}
}

// Keys maps condition keys in lower case to their values.
type Keys map[string][]string

// Lookup implements policy.Context.
func (k Keys) Lookup(key string) ([]string, bool) {
	values, present := k[key]
	return values, present
}

// ResourceTag adds a tag of the resource as aws:ResourceTag/…. Tags whose keys differ only in case share one condition
// key.
func (k Keys) ResourceTag(key, value string) {
	name := "aws:resourcetag/" + strings.ToLower(key)
	k[name] = append(k[name], value)
}

// RequestTag adds a tag of the request as aws:RequestTag/… and to aws:TagKeys.
func (k Keys) RequestTag(key, value string) {
	name := "aws:requesttag/" + strings.ToLower(key)
	k[name] = append(k[name], value)
	k["aws:tagkeys"] = append(k["aws:tagkeys"], key)
}

// Void is the output type of operations that return an empty body.
type Void struct{}

// Read returns the row of an operation that changes nothing. The event may include the input members in logged.
func Read[In, Out any](name string, h func(context.Context, *Call, *In) (*Out, error), logged ...string) Row {
	return row(name, true, h, logged)
}

// Write returns the row of an operation that changes data. The handler must store the event in the transaction of the
// change.
func Write[In, Out any](name string, h func(context.Context, *Call, *In) (*Out, error), logged ...string) Row {
	return row(name, false, h, logged)
}

func row[In, Out any](name string, readOnly bool, h func(context.Context, *Call, *In) (*Out, error), logged []string) Row {
	_, void := any((*Out)(nil)).(*Void)
	return Row{
		Name:     name,
		ReadOnly: readOnly,
		Void:     void,
		Logged:   logged,
		NewInput: func() any { return new(In) },
		Invoke: func(ctx context.Context, c *Call, in any) (any, error) {
			out, err := h(ctx, c, in.(*In))
			if err != nil || void {
				return nil, err
			}
			return out, nil
		},
	}
}

// Service describes one API.
type Service struct {
	// SigningName is the service name in the credential scope: "kms", "cloudhsm", "sts" or "ec2".
	SigningName string
	// Prefix is the name in the service's address at AWS. It is empty if it equals SigningName.
	Prefix string
	// Target is the prefix of X-Amz-Target for JSON services, for example "TrentService". It is empty for Query and REST
	// services.
	Target string
	// EventSource is the service's name in CloudTrail, for example "kms.amazonaws.com".
	EventSource string
	// Admit is called with the name of the operation before a request is decoded. It may reject calls that exceed a
	// rate limit. Nil admits every call.
	Admit func(c *Call, operation string) error
	// Refuse is set if the rows are Web rows. It returns the answer to a call that has failed.
	Refuse func(Failure) *Response
	Rows   []Row
}

// Name returns a name that no other service has.
func (s *Service) Name() string { return cmp.Or(s.Prefix, s.SigningName) }
