package server

import (
	"log"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"strings"

	"keyward/internal/console"
)

// routes adds health checks, metrics and the console to the AWS APIs, whose requests all have the path "/". The AWS handler
// also answers unknown paths, with AWS's errors: http.ServeMux would redirect paths such as "//".
func (i *core) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { answerText(w, http.StatusOK, "ok\n") })
	mux.HandleFunc("GET /readyz", i.ready)
	mux.Handle("GET /metrics", i.knownHost(i.metrics.Handler()))
	mux.Handle("GET /console/", i.knownHost(console.Handler(i.changes)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" && isClean(r.URL.Path) {
			if _, ours := mux.Handler(r); ours != "" {
				mux.ServeHTTP(w, r)
				return
			}
		}
		i.handler.ServeHTTP(w, r)
	})
}

// isClean reports whether http.ServeMux would serve the path without a redirect to a shorter one.
func isClean(p string) bool { return path.Clean(p) == strings.TrimSuffix(p, "/") }

// knownHost rejects plain HTTP requests for unknown host names. Otherwise a website could point its own name to this machine
// (DNS rebinding) and read the responses. Over HTTPS the name would not match the certificate.
func (i *core) knownHost(h http.Handler) http.Handler {
	console := hostIn(i.common.ConsoleHost)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := (&url.URL{Host: r.Host}).Hostname()
		ip, _ := netip.ParseAddr(name) // the zero Addr is no loopback address
		if !i.secure && !ip.IsLoopback() && !strings.EqualFold(name, "localhost") &&
			(name == "" || !strings.EqualFold(name, console)) {
			answerText(w, http.StatusMisdirectedRequest, "This host name is not served here: use localhost, or name it with --console-host.\n")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// ready reports whether calls are served and the database answers.
func (i *core) ready(w http.ResponseWriter, r *http.Request) {
	ping := i.data.DB.Ping
	if i.caches != nil {
		ping = i.caches.Fresh // also fails if the server was replaced and does not know it
	}
	if i.draining.Load() {
		answerText(w, http.StatusServiceUnavailable, "this process is about to end\n")
		return
	}
	if i.joining.Load() {
		answerText(w, http.StatusServiceUnavailable, "this machine's HSMs are starting\n")
		return
	}
	if i.horizon.outvoted.Load() {
		answerText(w, http.StatusServiceUnavailable, "this machine's clock is wrong\n")
		return
	}
	if i.calls.isClosed() {
		answerText(w, http.StatusServiceUnavailable, ErrClosed.Error()+"\n")
		return
	}
	if err := ping(r.Context()); err != nil {
		i.common.Log.Error("readiness check failed", "error", err)
		answerText(w, http.StatusServiceUnavailable, "the database does not answer\n")
		return
	}
	answerText(w, http.StatusOK, "ok\n")
}

func answerText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // the reader is gone if this fails
}

func errorLog(l *slog.Logger) *log.Logger { return slog.NewLogLogger(l.Handler(), slog.LevelWarn) }
