package server

import (
	"cmp"
	"net/http"
	"path"
	"slices"

	"keyward/internal/api/sigv4"
	"keyward/internal/api/wire"
	"keyward/internal/base/fault"
	"keyward/internal/base/loglimit"
	"keyward/internal/server/emulator"
)

// resetPaths delete all resources of Moto, LocalStack, MiniStack or floci.
var resetPaths = []string{
	"/moto-api/reset", "/_localstack/state/reset", "/_ministack/reset",
	"/_floci/state/reset", "/_floci/state/nuke", "/_localstack/state/nuke",
}

// isReset reports whether a request would delete all resources of the emulator.
func isReset(r *http.Request) bool {
	name := path.Clean(r.URL.Path)
	if name == "/state/reset" || name == "/state/nuke" {
		// floci's short forms could name an object in S3, but a POST to an object has a query.
		return r.Method == http.MethodPost && r.URL.RawQuery == ""
	}
	return slices.Contains(resetPaths, name)
}

var (
	errWebsite = &fault.Error{
		Code:   "AccessDenied",
		Status: http.StatusForbidden,
		Message: "keyward forwards a browser's requests only from pages on localhost. " +
			"Use the emulator's own address instead.",
	}
	errReset = &fault.Error{
		Code:   "NotImplemented",
		Status: http.StatusNotImplemented,
		Message: "This reset would not delete keyward's keys. " +
			"Give each test a new Region, or send the reset to the emulator's own address.",
	}
)

// forwarder puts the emulator of Common.Forward behind the endpoint.
type forwarder struct {
	core  *core
	own   http.Handler
	pages *http.ServeMux // the part of own that is not an API
}

// openEmulator connects the services to the emulator, if there is one. It returns
// wire.Config.Finished.
func (i *core) openEmulator() (finished func(wire.Outcome)) {
	if i.common.Forward == nil {
		return i.common.Finished
	}

	stacks := &stackKeys{core: i}
	reject := func(w http.ResponseWriter, r *http.Request, f *fault.Error) { i.handler.Reject(w, r, f) }
	rejected := func(message string) { stacks.finished(wire.Outcome{EmulatorError: message}) }
	i.emulator = emulator.NewProxy(i.common.Forward, loglimit.New(i.common.Log), reject, rejected)

	stacks.emulator = emulator.KMS{Proxy: i.emulator, AccessKeyID: cmp.Or(i.common.DevAccessKeyID, "test")}
	i.keys.Access.Adopt = stacks.adopt
	return stacks.finished
}

// forwarding returns a handler that passes keyward's requests to own, and the rest to the emulator.
func (i *core) forwarding(own http.Handler, pages *http.ServeMux) *forwarder {
	return &forwarder{core: i, own: own, pages: pages}
}

// ServeHTTP implements http.Handler.
func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	head := &sigv4.Request{Method: r.Method, Host: r.Host, Header: r.Header}

	switch {
	case f.isOwn(r, head):
		f.own.ServeHTTP(w, r)
	case f.core.fromWebsite(head) && !f.core.common.fromLocalPage(head):
		f.core.handler.Reject(w, r, errWebsite)
	case isReset(r):
		f.core.handler.Reject(w, r, errReset)
	default:
		if finished := f.core.common.Finished; finished != nil {
			finished(wire.Outcome{})
		}
		if fromBrowser(head) { // an uploaded page must not act with the console's origin
			w.Header().Set("Content-Security-Policy", "sandbox")
		}
		f.core.emulator.ServeHTTP(w, r)
	}
}

// Close ends the forwarded requests, because a long poll would delay the shutdown.
func (f *forwarder) Close() error {
	f.core.emulator.Close()
	return nil
}

// isOwn reports whether keyward serves a request itself.
func (f *forwarder) isOwn(r *http.Request, head *sigv4.Request) bool {
	switch service, served := f.core.handler.Addressee(r); service {
	case "":
		if r.Method == http.MethodOptions && r.URL.Path == "/" {
			return true // the emulator must not approve a CORS preflight for keyward's services
		}

		// A URL that is presigned with Signature Version 2 may name a bucket such as "metrics".
		return hasPage(f.pages, r) && !r.URL.Query().Has("AWSAccessKeyId")

	case "ec2", "tagging", "organizations":
		// keyward has only small parts of these, which its own commands and the console need.
		return r.UserAgent() == "keyward" || fromBrowser(head)

	default:
		return served
	}
}
