// Package wire serves the AWS APIs over HTTP. One handler serves all services on one port. It selects JSON services by
// X-Amz-Target, Query services by the service in the credential scope, and REST services by the path. JSON services can also be called in
// CBOR, with the service in the path.
//
// Every call takes the same steps: read (at most 1 MiB), route, authenticate, queue, admit, decode, validate, authorize,
// invoke, record, answer. Events that were not stored together with a change are recorded durably before the answer is
// sent. If that fails, so does the call.
//
// AWS does not document its answers to oversized bodies and foreign content types. keyward answers the former with 413
// RequestEntityTooLargeException, which Lambda and the SDKs know, and the latter with UnknownOperationException, as
// AWS's JSON services do for requests that they cannot dispatch.
package wire

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/api/sigv4"
	"keyward/internal/api/traffic"
	"keyward/internal/api/wire/httpserver"
	"keyward/internal/api/wire/validation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
)

// Authenticator verifies signatures. A refusal is a *sigv4.Error; other errors are internal failures.
type Authenticator interface {
	Authenticate(ctx context.Context, r *sigv4.Request, service string) (*policy.Principal, arn.Scope, error)
}

// Config configures a Handler. The fields up to Region are required.
type Config struct {
	Services      []operation.Service
	Authenticator Authenticator
	Recorder      audit.Recorder
	Now           func() time.Time
	Log           *slog.Logger
	Region        string // of the installation
	Dev           bool   // a test server, whose errors and log give advice for tests
	// Observe is called once for every request, after its answer was written: with the service's name, the operation,
	// the exception's code (empty on success) and the time since the request's head arrived. Names that do
	// not exist are replaced by "other", so the set of values is bounded and they may be metric labels.
	Observe func(service, operation, code string, took time.Duration)
	// Failed is called for each failed request of an authenticated caller, with the exception's code.
	// The event is valid only during the call.
	Failed func(event *audit.Event, code string)
	// Finished is called for each request, before its response is sent.
	Finished func(Outcome)
	// Caches is set if other processes change the database, too.
	Caches Caches
	// Reasons keeps why policies denied calls. Nil keeps nothing.
	Reasons Reasons
	// Door is closed while only operations with Row.WhileClosed are served. Nil is always open.
	Door Door
	// Behind reports whether a call must be throttled, because too many events wait to be packed.
	Behind func() bool
	// Overloaded is called for each call that is throttled because of overload.
	Overloaded func(operation.Overload)
	// Traffic counts the calls of authenticated callers.
	Traffic *traffic.Counter
	// Explain may add headers to the response to a failed call.
	// Unauthenticated clients can read them.
	Explain func(header http.Header, failure error)
}

// Handler serves the AWS APIs. It is an http.Handler for the path "/".
type Handler struct {
	config       Config
	services     []*service
	targets      map[string]*service // JSON services by X-Amz-Target prefix
	queries      map[string]*service // Query services by signing name
	webs         []*service          // see operation.Web
	defaultQuery *service            // serves Query requests that name no service: STS if it is mounted, because it has unsigned operations

	admission  *admission
	exempt     *quota.Buckets[operation.Owner] // see yieldToIndexing; the zero owner is the total
	arrivals   arrivals
	refusals   refusalLimiter // of senders that are not authenticated
	advice     adviceLimiter
	allowances allowances // of authenticated callers
	floods     *summaries // of calls over their owner's allowance
	overloads  *summaries // of calls that were shed

	missingAddress atomic.Pointer[MissingAddress]
}

// New makes a Handler. It fails if a row does not fit its input type or the service's validation table.
func New(c Config) (*Handler, error) {
	h := &Handler{config: c, targets: map[string]*service{}, queries: map[string]*service{}, refusals: newRefusalLimiter()}
	h.allowances = allowances{home: c.Region, now: c.Now, budgets: quota.NewBuckets[budget](5 * maxOwners)} // an owner has five rates
	h.floods, h.overloads = newSummaries("throttledCalls"), newSummaries("throttledByOverload")
	h.admission = newAdmission(runtime.GOMAXPROCS(0))
	h.exempt = quota.NewBuckets[operation.Owner](maxOwners)
	for _, s := range c.Services {
		mounted, err := mount(s)
		if err != nil {
			return nil, err
		}
		h.services = append(h.services, mounted)
		if s.Target != "" {
			h.targets[s.Target] = mounted
			continue
		}
		if s.Refuse != nil {
			h.webs = append(h.webs, mounted)
			continue
		}
		if _, rest := mounted.protocol.(restJSON); rest {
			continue // selected by path, see routeREST
		}
		h.queries[s.SigningName] = mounted
		if h.defaultQuery == nil || s.SigningName == "sts" {
			h.defaultQuery = mounted
		}
	}
	return h, nil
}

// exchange is the state of one request and its answer.
type exchange struct {
	requestID string
	service   *service     // nil until routed
	chosen    protocol     // by the request; nil for the protocol of its service
	row       *row         // nil until dispatched
	event     *audit.Event // &record, nil until dispatched
	record    audit.Event
	request   sigv4.Request
	answer    []byte // encoded, in a buffer of ServeHTTP
	form      form   // Query only
	lost      map[string]validation.Loss
	arrival   arrival
	quotas    []string // operation.Call.Quotas
	cached    int64    // Caches.Mark when the request had arrived
	inGrace   bool     // the caches are too old, and decide the call alone
	entered   bool     // Door.Enter let the call in
	refused   bool     // the call failed by its sender's fault, before policies allowed anything
	flood     bool     // the call is over its owner's allowance

	slot fair.Slot
	shed bool // the call was throttled because of overload

	failure  error               // why the call failed, unless it was shed
	response *operation.Response // for web only
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = r.WithContext(operation.Detach(r.Context()))
	var x exchange
	var eventID string
	x.requestID, eventID = newIDs()
	began := time.Now()
	out := buffers.Get().(*[]byte)
	x.answer = *out
	body, status := h.safeCall(w, r, &x, eventID)
	if !x.authenticated() {
		httpserver.MarkAnonymous(w)
	}
	if !x.authenticated() || x.flood {
		h.refusals.delay(w, r)
	}
	if x.failure != nil && h.config.Explain != nil {
		h.config.Explain(w.Header(), x.failure)
	}
	if status.code != "" && x.authenticated() && h.config.Failed != nil {
		h.config.Failed(x.event, status.code)
	}
	send(w, &x, status, body)
	if *out = x.answer; r.ProtoMajor == 1 { // an HTTP/2 stream that was cut off may still be sending
		release(out)
	}
	took := time.Since(began)
	h.countTraffic(r.Context(), &x, began.Add(took))
	if h.config.Observe != nil {
		h.config.Observe(x.serviceName(), x.operationName(), status.code, took)
	}
}

// authenticated reports whether the sender is known.
func (x *exchange) authenticated() bool { return x.event != nil && x.event.Caller.Account != "" }

// other replaces names in metrics that a client made up.
const other = "other"

func (x *exchange) serviceName() string {
	if x.service == nil {
		return other
	}
	return x.service.Name()
}

func (x *exchange) operationName() string {
	if x.row == nil {
		return other
	}
	return x.row.Name
}

// safeCall runs the call and turns a panic into an internal failure.
func (h *Handler) safeCall(w http.ResponseWriter, r *http.Request, x *exchange, eventID string) (body []byte, status answer) {
	defer h.leave(x) // runs last
	defer func() { x.slot.Release() }()
	defer func() {
		if p := recover(); p != nil {
			body, status = h.refuse(r.Context(), x, panicked(p))
		}
	}()
	buffer := buffers.Get().(*[]byte)
	defer release(buffer)
	out, err := h.call(w, r, x, eventID, buffer)
	h.reportOutcome(r, x, err)
	if err != nil {
		h.advise(r, x, err)
		h.recordInactive(r, x, eventID, err)
		return h.refuse(r.Context(), x, err)
	}
	return out, answer{status: http.StatusOK}
}

// call takes a request through all steps and returns the body of its answer.
func (h *Handler) call(w http.ResponseWriter, r *http.Request, x *exchange, eventID string, buffer *[]byte) ([]byte, error) {
	principal, scope, err := h.receive(w, r, x, buffer)
	if err != nil {
		return nil, err
	}
	if err := h.enter(x); err != nil {
		return nil, err
	}
	operation.SetOwner(r.Context(), operation.OwnerOf(&principal.Caller))
	if err := h.awaitTurn(x.context(r), x); err != nil {
		h.beginEvent(r, x, eventID, principal, scope)
		return nil, err
	}
	if err := h.catchUp(r.Context(), x); err != nil {
		return nil, err
	}
	out, err := h.perform(r, x, eventID, principal, scope)
	again, stale := h.outdated(r.Context(), x, err)
	if stale != nil {
		return nil, stale
	}
	if again {
		if principal, scope, err = h.identify(r, x); err != nil {
			return nil, err
		}
		out, err = h.perform(r, x, eventID, principal, scope)
	}
	if err != nil {
		return nil, err
	}
	if !x.authenticated() {
		return out, nil // no account has the event, and strangers must not fill the disk
	}
	if err := h.recordEvent(r.Context(), x); err != nil {
		x.event.Renew(uuid.NewString) // for the event of the failure, because that of the success may still arrive
		return nil, err
	}
	return out, nil
}

// beginEvent sets the event of an authenticated sender's call.
func (h *Handler) beginEvent(r *http.Request, x *exchange, eventID string, principal *policy.Principal, scope arn.Scope) {
	now := h.config.Now()
	x.record = audit.Event{
		ID: audit.NewID(now, eventID), RequestID: x.requestID, Time: now, Region: scope.Region, Caller: principal.Caller,
		SourceIP: sourceIP(r), UserAgent: truncate(r.UserAgent(), maxText),
		Source: x.service.EventSource, Name: x.row.Name, ReadOnly: x.row.ReadOnly, TLS: tlsDetails(r),
	}
	x.event = &x.record
}

// perform executes the call of an authenticated sender.
func (h *Handler) perform(r *http.Request, x *exchange, eventID string, principal *policy.Principal, scope arn.Scope) ([]byte, error) {
	h.beginEvent(r, x, eventID, principal, scope)
	c := &operation.Call{
		Scope: scope, Caller: principal.Caller, Principal: principal, RequestID: x.requestID, Time: x.event.Time, Event: x.event, Quotas: x.quotas,
		CheckAddress: h.addressCheck(r, x), Flooding: h.floods.has(&principal.Caller),
	}
	x.flood = !h.allowances.admit(c, x.row.action, x.form)
	if x.flood {
		return nil, x.throttled()
	}
	out, err := h.execute(x.context(r), x, c)
	x.quotas = c.Quotas
	x.refused = err != nil && c.Undecided && x.fault(err).HTTPStatus() < http.StatusInternalServerError
	return out, err
}

// receive routes and reads a request and authenticates its sender.
func (h *Handler) receive(w http.ResponseWriter, r *http.Request, x *exchange, buffer *[]byte) (*policy.Principal, arn.Scope, error) {
	defer x.arrival.end()
	routed := h.route(r, x)
	if err := h.readBody(w, r, &x.arrival, buffer); err != nil {
		return nil, arn.Scope{}, err
	}
	if routed != nil {
		return nil, arn.Scope{}, routed
	}
	x.request = sigv4.Request{
		Method: r.Method, Path: r.URL.EscapedPath(), RawQuery: r.URL.RawQuery, Host: r.Host, Header: r.Header, Body: *buffer,
	}
	if err := h.awaitFresh(r.Context(), x); err != nil {
		return nil, arn.Scope{}, err
	}
	principal, scope, err := h.identify(r, x)
	if !x.needsDatabase(err) {
		return principal, scope, err
	}
	if err := h.leaveGrace(r.Context(), x, err); err != nil {
		return nil, arn.Scope{}, err
	}
	return h.identify(r, x)
}

// execute admits, decodes, validates, authorizes and invokes the call, and encodes its output.
func (h *Handler) execute(ctx context.Context, x *exchange, c *operation.Call) ([]byte, error) {
	c.Undecided = true
	if admit := x.service.Admit; admit != nil {
		if err := admit(c, x.row.Name); err != nil {
			return nil, err
		}
	}
	in := x.row.NewInput()
	if err := x.protocol().decode(x, in); err != nil {
		return nil, err
	}
	masked := in
	if x.row.Mask != nil {
		masked = x.row.Mask(in)
	}
	if err := x.row.validator.Validate(masked, x.lost); err != nil {
		return nil, err
	}
	x.row.logRequest(in, &x.event.Request)
	if x.row.Annotate != nil {
		x.row.Annotate(ctx, c, in)
	}
	if err := h.authorize(ctx, x, c, in); err != nil {
		return nil, err
	}
	out, err := x.row.Invoke(ctx, c, in)
	if err != nil {
		return nil, err
	}
	if x.row.Void {
		out = nil
	}
	x.answer, err = x.protocol().encode(x.answer, x, out)
	return x.answer, err
}

// recordEvent records an event that was not stored with a change. It ignores that ctx has ended: the call happened.
func (h *Handler) recordEvent(ctx context.Context, x *exchange) error {
	e := x.event
	if e.Kept {
		return nil
	}
	if x.inGrace {
		e.Additional.AddOnce("decidedInGrace", true)
	}
	if err := h.config.Recorder.Record(context.WithoutCancel(ctx), e); err != nil {
		return fmt.Errorf("keeping the audit event: %w", err)
	}
	return nil
}

// refuse completes the event with err, logs internal errors, and returns the client's answer.
func (h *Handler) refuse(ctx context.Context, x *exchange, err error) ([]byte, answer) {
	f := h.withReason(x.fault(err), err)
	_, x.shed = errors.AsType[operation.Overload](err)
	if h.shed(x, err) {
		return x.protocol().refuse(x, f), answer{status: f.HTTPStatus(), code: f.Code}
	}
	if x.authenticated() && !x.event.Kept {
		x.event.ErrorCode, x.event.ErrorMessage = loggedCode(x.event.Source, f.Code), truncate(f.Message, maxText)
		x.event.Response = nil // it describes a change that was rolled back
		if x.refused && !x.flood {
			h.allowances.limitRegion(x.event)
			x.flood = !h.allowances.charge(x.event)
		}
		if x.flood && h.floods.count(x) {
			f, err = x.throttled(), x.throttled()
			h.observeOverload(operation.Refusals)
		} else if kept := h.recordEvent(ctx, x); kept != nil {
			err = errors.Join(err, kept)
			f = x.protocol().internal(err)
		}
	}
	h.logRefusal(ctx, x, f, err)
	x.failure = err
	return x.protocol().refuse(x, f), answer{status: f.HTTPStatus(), code: f.Code}
}

func (h *Handler) logRefusal(ctx context.Context, x *exchange, f *fault.Error, err error) {
	sendersFault := f.HTTPStatus() < http.StatusInternalServerError && f.Cause == nil
	if sendersFault || f == errClosed || f == errEC2Busy { // EC2 throttles with status 503
		return
	}
	var unlogged slog.Attr
	if !x.authenticated() {
		var ok bool
		if unlogged, ok = h.refusals.mayLog(); !ok {
			return
		}
	}
	level := slog.LevelWarn
	if f.HTTPStatus() >= http.StatusInternalServerError {
		level = slog.LevelError
	}
	name := ""
	if x.row != nil {
		name = x.row.Name
	}
	attrs := []slog.Attr{slog.String("requestID", x.requestID), slog.String("operation", name), slog.String("error", truncate(err.Error(), 4*maxText)), unlogged}
	if p := (*panicError)(nil); errors.As(err, &p) {
		attrs = append(attrs, slog.String("stack", string(p.stack)))
	}
	h.config.Log.LogAttrs(ctx, level, "call failed", attrs...)
}

// panicError carries a panic to the log. Except for the runtime's own errors it holds only the type of the value,
// because the value could contain parts of the input.
type panicError struct {
	what  string
	stack []byte
}

func (p *panicError) Error() string { return "panic: " + p.what }

func panicked(p any) error {
	if p == http.ErrAbortHandler {
		panic(p)
	}
	what := fmt.Sprintf("%T", p)
	if e, ok := p.(runtime.Error); ok {
		what = e.Error()
	}
	return &panicError{what, debug.Stack()}
}

// maxText is CloudTrail's limit for the user agent and for error messages, in bytes.
const maxText = 1024

func truncate(s string, n int) string { return s[:min(len(s), n)] }

func sourceIP(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
