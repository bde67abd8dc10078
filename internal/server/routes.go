package server

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"keyward/internal/console"
	"keyward/internal/server/emulator"
)

// routes adds health checks, metrics and the console to the AWS APIs, whose requests all have the path "/". The AWS handler
// also answers unknown paths, with AWS's errors: http.ServeMux would redirect paths such as "//".
func (i *core) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { answerText(w, http.StatusOK, "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		readiness(func(ctx context.Context) string { return i.whyNotReady(ctx, r.URL.Query().Has("fresh")) })(w, r)
	})
	mux.HandleFunc("GET /readyz/hsms", i.hsmReadiness())
	if i.common.Dev {
		mux.HandleFunc("GET "+emulator.HealthPath, i.localStackHealth)
	}
	mux.Handle("GET /metrics", i.knownHost(i.selfCheck.NotingMetricsRead(i.metrics.Handler())))
	mux.Handle("GET /console/", i.knownHost(console.Handler(i.changes)))
	own := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hasPage(mux, r) {
			mux.ServeHTTP(w, r)
			return
		}
		i.handler.ServeHTTP(w, r)
	})
	if i.common.Forward != nil {
		return i.forwarding(own, mux)
	}
	return own
}

// hasPage reports whether a request is for a health check, the metrics or the console.
func hasPage(mux *http.ServeMux, r *http.Request) bool {
	if r.URL.Path == "/" || !isClean(r.URL.Path) {
		return false
	}
	_, pattern := mux.Handler(r)
	return pattern != ""
}

// isClean reports whether http.ServeMux would serve the path without a redirect to a shorter one.
func isClean(p string) bool { return path.Clean(p) == strings.TrimSuffix(p, "/") }

// knownHost rejects plain HTTP requests for unknown host names. Otherwise a website could point its own name to this machine
// (DNS rebinding) and read the responses. Over HTTPS the name would not match the certificate.
func (i *core) knownHost(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !i.secure && !i.common.isOwnHost(r.Host) {
			answerText(w, http.StatusMisdirectedRequest, "This host name is not served here: use localhost, "+
				"or allow it with --console-host.\n")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// readiness answers a health check. whyNot returns the reason of a failure, or "". Anybody can read it.
func readiness(whyNot func(context.Context) string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if why := whyNot(r.Context()); why != "" {
			setReadyCause(w.Header(), why)
			answerText(w, http.StatusServiceUnavailable, why+"\n")
			return
		}
		answerText(w, http.StatusOK, "ok\n")
	}
}

// localStackReady is the response of a ready installation to LocalStack's health check. Scripts search its text, including the space after
// the colon. Some wait for "running", and others for "available", which LocalStack reports until a service's first call.
const localStackReady = `{"services": {"iam": "running", "kms": "running", "sts": "running"}, ` +
	`"keyward": {"iam": "available", "kms": "available", "sts": "available"}}` + "\n"

// localStackHealth is /readyz for scripts that wait for LocalStack. A failure names no service, because many scripts ignore the status.
func (i *core) localStackHealth(w http.ResponseWriter, r *http.Request) {
	status, body := http.StatusOK, localStackReady
	if i.whyNotReady(r.Context(), false) != "" {
		status, body = http.StatusServiceUnavailable, `{"error": "GET /readyz names the cause"}`+"\n"
	} else if i.emulator != nil {
		var err error
		if body, err = i.emulator.Health(r.Context(), body); err != nil {
			status, body = http.StatusServiceUnavailable, `{"error": "the emulator of --forward is down"}`+"\n"
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(body)) // the reader is gone if this fails
}

// inTurn runs one check at a time, so that strangers cannot occupy the connections to the database with it.
func inTurn(whyNot func(context.Context) string) func(context.Context) string {
	turn := make(chan struct{}, 1)
	return func(ctx context.Context) string {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
			return whyNot(ctx)
		case <-ctx.Done():
			return "other checks are in progress"
		}
	}
}

// whyNotReady returns "" if calls are served, the database answers, and events are stored. Unless fresh is set, a node in grace needs no
// database: otherwise load balancers would remove all nodes during an outage.
func (i *core) whyNotReady(ctx context.Context, fresh bool) string {
	switch {
	case i.draining.Load():
		return "this process is shutting down"
	case i.joining.Load():
		return "this host's HSMs are starting"
	case i.loading():
		return "this node is loading keys and credentials"
	case i.unseeded.Load():
		return "the seed file is not applied yet"
	case i.provisioning.Load():
		return "startup has not finished"
	case i.horizon.Outvoted():
		return "this host's clock is wrong"
	case i.calls.IsClosed():
		return ErrClosed.Error()
	}
	if err := i.pingDatabase(ctx, fresh); err != nil {
		i.readyLog.Error("readiness check failed", "error", err)
		return databaseDown
	}
	if !i.storesEvents(ctx) {
		if i.writes.diskFull.Load() {
			return DiskFull
		}
		return "audit events cannot be stored, so requests fail; see the server log for the cause"
	}
	return ""
}

// pingDatabase is the part of whyNotReady that concerns the database.
func (i *core) pingDatabase(ctx context.Context, fresh bool) error {
	switch {
	case i.caches == nil:
		ctx, cancel := context.WithTimeout(ctx, 8*time.Second) // the doctor waits for ten
		defer cancel()
		return i.data.DB.Ping(ctx)
	case !fresh && i.caches.GraceLeft() > 0:
		return nil
	default:
		return i.caches.Fresh(ctx) // also fails if the server was replaced and does not know it
	}
}

// hsmReadiness answers /readyz/hsms. With the parameter "own", a host whose HSMs
// have joined reports only faults that the other hosts do not share.
func (i *core) hsmReadiness() http.HandlerFunc {
	strict := readiness(inTurn(i.whyHSMsNotReady))
	own := readiness(func(context.Context) string { return i.hostReadiness.WhyNot() })

	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("own") && i.hostReadiness != nil && !i.draining.Load() {
			own(w, r)
		} else {
			strict(w, r)
		}
	}
}

// whyHSMsNotReady returns "" if the process is ready, and this machine's HSMs are in step with their clusters.
func (i *core) whyHSMsNotReady(ctx context.Context) string {
	mine, waiting, err := i.ownHSMs(ctx)
	switch {
	case mine.Fault.Code != "":
		return "this host is in state " + mine.Fault.Code
	case err != nil:
		return "the state of this host's HSMs is not known yet"
	case len(waiting) > 0:
		return fmt.Sprintf("%d HSM(s) on this host have not joined their clusters", len(waiting))
	}
	return i.whyNotReady(ctx, true)
}

func answerText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // the reader is gone if this fails
}
