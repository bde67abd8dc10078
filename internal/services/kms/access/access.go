// Package access decides whether a caller may use a key. The key's policy, its grants and the caller's IAM policies count (authorize.go).
// It has the operations on policies and grants, and the request quotas.
package access

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// Service decides whether callers may use keys. It has the operations on policies and grants.
type Service struct {
	Records *keys.Records
	Store   keys.Store
	// Directory looks up principals. It may be nil.
	Directory Directory
	// AbsentAccounts lets key policies name principals of accounts that the Directory does not have.
	AbsentAccounts bool
	Tokens         Tokens
	Requests       *RequestQuotas // nil means no limit
	Now            keys.Clock
	Log            *slog.Logger
	// GrantsPerKey and PolicyBytes are resource quotas.
	GrantsPerKey, PolicyBytes int
	// Defaults returns the condition keys that an action has even when the request omits the member.
	Defaults func(action string) []Condition
	// Adopt may create a key or alias that a request names, or move the alias. Only test servers set
	// it. name is a key ID or an alias name, and current is the ID of the key that it names now, or "".
	Adopt func(ctx context.Context, scope arn.Scope, name, current string) error
}

// Request describes the access that an operation needs to a key. It is checked before anything else about the
// key.
type Request struct {
	Operation   string // name of the API operation, for key states and messages, for example "Encrypt"
	Action      string // IAM action without "kms:"; empty if it equals the operation
	Accepts     form
	GrantTokens []string
	// Conditions holds the kms: condition keys of the request's members, including defaults.
	Conditions []Condition
	// EncryptionContext is nil for operations without one.
	EncryptionContext map[string]string
	// child is the grant that CreateGrant creates; nil for other operations.
	child *keys.Grant
}

// add adds a condition key of the request.
func (q *Request) add(key string, values ...string) {
	q.Conditions = append(q.Conditions, Condition{key, values})
}

// Condition is a condition key in lower case with its values.
type Condition struct {
	Key    string
	Values []string
}

// To returns the access request of an operation that accepts a key ID or key ARN.
func To(operation string, request ...Condition) Request {
	return Request{Operation: operation, Conditions: request}
}

// Key returns the key that the caller named if the caller may perform the operation. It adds the key to the call's
// event. Keys of other accounts are added only if access is allowed: the caller's trail must not reveal which keys
// exist in other accounts.
func (s *Service) Key(ctx context.Context, call *operation.Call, q Request, name string) (*keys.Snapshot, error) {
	t, err := s.Resolve(ctx, call, name, q.Accepts)
	if err != nil {
		return nil, err
	}
	return t.Key, s.Admit(ctx, call, &q, &t)
}

// UsableKey is like Key, and also checks that the key's state allows the operation.
func (s *Service) UsableKey(ctx context.Context, call *operation.Call, q Request, name string) (*keys.Snapshot, error) {
	k, err := s.Key(ctx, call, q, name)
	if err != nil {
		return nil, err
	}
	return k, s.Records.CheckState(q.Operation, k.Key)
}

// Admit authorizes access to a key that was already found.
func (s *Service) Admit(ctx context.Context, call *operation.Call, q *Request, t *Target) error {
	own := t.Account == call.Scope.Account
	if own && t.Key != nil {
		call.AddResource(keys.ResourceType, t.Key.ARN)
		if err := s.Requests.admitUse(call, q.Operation, t.Key.Spec); err != nil {
			return err
		}
	}
	switch err := s.Authorize(ctx, call, q, t); {
	case fault.Is(err, "ThrottlingException"): // allowed, but over a quota
		return err
	case err != nil:
		return cmp.Or(s.checkTokens(q.GrantTokens), err) // AWS ignores grant tokens of callers who do not need them
	}
	if t.Key == nil { // cannot happen, because nothing allows access to a missing key
		return errors.New("kms: access to a missing key was allowed")
	}
	if !own { // only now, because throttling would show that the key exists
		if err := s.Requests.admitUse(call, q.Operation, t.Key.Spec); err != nil {
			return err
		}
	}
	recordAccess(call, t.Key)
	call.Event.KeepRequest = call.Event.KeepRequest || len(q.EncryptionContext) > 0
	return nil
}

// recordAccess adds the key to the event after access was allowed. If another account owns the key, that account's
// trail gets the event too.
func recordAccess(call *operation.Call, k *keys.Snapshot) {
	call.AddResource(keys.ResourceType, k.ARN)
	if k.Scope.Account != call.Scope.Account {
		call.Event.Share(k.Scope.Account, uuid.NewString)
	}
}

// ChangeKey authorizes and runs an operation that changes one key. The name is a key ID or key ARN.
func (s *Service) ChangeKey(ctx context.Context, call *operation.Call, q Request, name string, change keys.Edit) (*keys.Key, error) {
	seen, err := s.Key(ctx, call, q, name)
	if err != nil {
		return nil, err
	}
	return s.Records.Alter(ctx, call, q.Operation, seen, change)
}
