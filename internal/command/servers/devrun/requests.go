package devrun

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"keyward/internal/api/wire"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/server"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
)

// Requests collects the server's requests, to explain a command's result. It is safe for
// concurrent use.
type Requests struct {
	home arn.Scope // the account and Region of the command and of the seed file

	mu      sync.Mutex
	created createdKeys
	hasRole bool
	run     *run // nil until Begin
}

// run has what the command's own requests have shown.
type run struct {
	received bool
	usedKMS  bool // successfully

	keys        tally[keyReference]
	needs       tally[namedNeed] // of the requests in keys
	wrongKinds  tally[string]
	remaining   tally[string] // KMS failures without a known remedy
	ciphertexts tally[string] // by operation
	mocked      tally[string] // by service
	unserved    tally[string]
	rejected    tally[string]
	stackKeys   tally[string] // these and the next are messages
	unshared    tally[string]
	policies    tally[string] // by ARN
}

// NewRequests returns a collector for a server with the given account and Region.
func NewRequests(home arn.Scope) *Requests {
	return &Requests{home: home, created: createdKeys{}}
}

// Begin marks the start of the command. Earlier requests have applied the seed file.
func (r *Requests) Begin() {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.run = new(run)
}

// Add implements wire.Config.Finished.
func (r *Requests) Add(o wire.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()

	succeeded := o.Err == nil && o.Event != nil
	if succeeded {
		r.created.add(o.Event)
		r.hasRole = r.hasRole || o.Event.Name == "CreateRole"
	}
	if r.run == nil {
		return
	}
	r.run.received = true
	r.run.usedKMS = r.run.usedKMS || succeeded && o.Event.Source == kmsSource

	// A key in another account is denied, but no policy would help if it does not exist.
	absent := slices.DeleteFunc(failedReferences(o), r.created.resolves)

	switch {
	case errors.Is(o.Err, server.ErrStackKey):
		rejection, _ := fault.As(o.Err)
		r.run.stackKeys.add(rejection.Message)
	case r.needsOwnResource(o.EmulatorError):
		r.run.unshared.add(o.EmulatorError)
	case missingAWSPolicy(o) != "":
		r.run.policies.add(missingAWSPolicy(o))
	case len(absent) > 0:
		for _, reference := range absent {
			r.run.keys.add(reference)
			if need := needOfKey(o.Event, reference); need != (keyNeed{}) {
				r.run.needs.add(namedNeed{reference.name, need})
			}
		}
	case errors.Is(o.Err, keys.ErrBlob) || errors.Is(o.Err, keys.ErrMark):
		r.run.ciphertexts.add(o.Event.Name)
	case o.Mocked != "":
		r.run.mocked.add(o.Mocked)
	case o.Unserved != "":
		r.run.unserved.add(o.Unserved)
	case o.Rejection != "":
		r.run.rejected.add(o.Rejection)
	case o.Err != nil && o.Event != nil && o.Event.Source == kmsSource:
		r.run.addKMSFailure(o)
	}
}

// addKMSFailure records a failed KMS request that belongs to no other group.
func (r *run) addKMSFailure(o wire.Outcome) {
	f, ok := fault.As(o.Err)
	if !ok {
		f = &fault.Error{Code: "KMSInternalException"}
	}
	request := strings.Join(append([]string{o.Event.Name}, requestTexts(o.Event, keyMembers...)...), " ")

	wrongKind := f.Code == "InvalidKeyUsageException" ||
		f.Code == "UnsupportedOperationException" && o.Event.Name == "GetPublicKey"

	switch need := needOf(o.Event); {
	case f.Code == "DryRunOperationException": // the request would have succeeded
	case wrongKind && need != keyNeed{}:
		r.wrongKinds.add(fmt.Sprintf("%.300s: %s; needs %s", request, f.Code, need))
	case f.Message == "":
		r.remaining.add(fmt.Sprintf("%.300s: %s", request, f.Code))
	default:
		r.remaining.add(fmt.Sprintf("%.300s: %s: %.300s", request, f.Code, f.Message))
	}
}

// An emulator's error often omits the name of the role or key that it lacks.
var (
	aboutRole = regexp.MustCompile(`(?i)\brole\b`)
	aboutKey  = regexp.MustCompile(`(?i)kms`)
)

// needsOwnResource reports whether an emulator's error may be about a role or key of this server.
func (r *Requests) needsOwnResource(message string) bool {
	return r.hasRole && aboutRole.MatchString(message) || len(r.created) > 0 && aboutKey.MatchString(message)
}

// missingAWSPolicy returns the ARN of the AWS managed policy that an IAM request has not found, or "".
func missingAWSPolicy(o wire.Outcome) string {
	if !fault.Is(o.Err, "NoSuchEntity") || o.Event == nil {
		return ""
	}

	for _, name := range requestTexts(o.Event, "policyArn", "permissionsBoundary") {
		if strings.Contains(name, ":iam::aws:policy/") && identity.AWSPolicies[name] == nil {
			return name
		}
	}
	return ""
}

// maxTallied limits the memory of a tally, and the time to search it.
const maxTallied = 200

// tally counts the most recent distinct values. The newest is last, and is the likeliest cause of
// a failure.
type tally[T comparable] []counted[T]

type counted[T comparable] struct {
	value T
	count int
}

func (t *tally[T]) add(value T) {
	entry := counted[T]{value, 1}
	if i := slices.IndexFunc(*t, func(e counted[T]) bool { return e.value == value }); i >= 0 {
		entry.count += (*t)[i].count
		*t = slices.Delete(*t, i, i+1)
	}

	*t = append(*t, entry)
	if len(*t) > maxTallied {
		*t = slices.Delete(*t, 0, 1)
	}
}

func (t *tally[T]) newest(n int) tally[T] { return (*t)[max(len(*t)-n, 0):] }
