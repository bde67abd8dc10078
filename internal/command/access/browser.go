package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"keyward/internal/command/cli"
)

// browserTimeout is how long a browser may take to start.
const browserTimeout = time.Minute

// opener returns the system's program that opens links.
func opener() string {
	if runtime.GOOS == "darwin" {
		return "open"
	}
	return "xdg-open"
}

// hasBrowser reports whether the user can see a browser that this process starts.
func hasBrowser(env cli.Env) bool {
	return cmp.Or(env.Getenv("BROWSER"), env.Getenv("DISPLAY"), env.Getenv("WAYLAND_DISPLAY")) != "" ||
		runtime.GOOS == "darwin" && env.Getenv("SSH_CONNECTION") == ""
}

// startBrowser tries to open a link without a secret, which the caller also prints. The browser may outlive this process.
func startBrowser(env cli.Env, link string) {
	program, err := exec.LookPath(env.Getenv("BROWSER"))
	if err != nil {
		program = opener()
	}
	browser := exec.Command(program, link)
	go func() { _ = browser.Run() }()
}

// openBrowser opens a link with a secret in the user's browser. Other users of the machine can see the arguments of processes, so the
// browser gets an address that leads to the link once.
func openBrowser(ctx context.Context, link string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("opening the browser: %w", err)
	}
	path, opened := "/"+rand.Text(), make(chan struct{})
	var once sync.Once
	s := &http.Server{ReadHeaderTimeout: browserTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != path {
			http.NotFound(w, r)
			return
		}
		target := ""
		once.Do(func() { target = link; close(opened) })
		if target == "" {
			http.Error(w, "This link has already been used. Run keyward console again.", http.StatusGone)
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		http.Redirect(w, r, target, http.StatusSeeOther)
	})}
	go func() { _ = s.Serve(l) }()                                // ends with Shutdown
	defer func() { _ = s.Shutdown(context.WithoutCancel(ctx)) }() // completes the redirect
	if out, err := exec.CommandContext(ctx, opener(), "http://"+l.Addr().String()+path).CombinedOutput(); err != nil {
		return cli.Hinted(fmt.Errorf("opening the browser: %w %s", err, out), "keyward console")
	}
	ctx, cancel := context.WithTimeout(ctx, browserTimeout)
	defer cancel()
	select {
	case <-opened:
		return nil
	case <-ctx.Done():
		return cli.Hinted(fmt.Errorf("the browser did not open the console: %w", ctx.Err()), "keyward console")
	}
}
