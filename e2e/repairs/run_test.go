//go:build long

package repairs

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// interruption happens at one of the API calls with which a command changes something.
type interruption struct {
	step   int            // counted from 1; 0 for no interruption
	before bool           // the call does not reach the server
	signal syscall.Signal // if it is 0, the command gets an error response instead
}

// invocation is one run of a command, through a proxy that can interrupt it.
type invocation struct {
	interruption
	args []string
	env  []string // for example, another caller's access key

	password    string            // empty for the right one
	approvers   []string          // nil for a full quorum
	onPrompt    func(*os.Process) // is called before each answer
	onDescribed func(response string)
	// onCall precedes each call. If it returns an error code, the call fails with it.
	onCall   func(operation string) string
	onChange func(step int) // precedes each call that changes something
	onExit   func()

	mu      sync.Mutex
	process *os.Process
	changes []string // the operations that the command called
	stdout  strings.Builder
	stderr  string
}

func keyStore(command string, args ...string) *invocation {
	return &invocation{args: slices.Concat([]string{"key-store", command, storeName, "--yes"}, args)}
}

func (v *invocation) interrupted() bool { return len(v.changes) >= v.step }

var changing = regexp.MustCompile(`^(Connect|Disconnect|Update|Create|Delete)`)

func (v *invocation) serve(server http.Handler, w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // keyward rejects an incomplete request
	r.Body = io.NopCloser(bytes.NewReader(body))
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")

	v.mu.Lock()
	defer v.mu.Unlock()

	if v.onCall != nil {
		if code := v.onCall(operation); code != "" {
			http.Error(w, `{"__type": "`+code+`"}`, http.StatusBadRequest)
			return
		}
	}

	due := false
	if checksPermission := bytes.Contains(body, []byte("cks-00000000000000000")); !checksPermission && changing.MatchString(operation) {
		v.changes = append(v.changes, operation)
		due = len(v.changes) == v.step
		if v.onChange != nil {
			v.onChange(len(v.changes))
		}
	}

	response := httptest.NewRecorder()
	if !due || !v.before {
		server.ServeHTTP(response, r)
	}
	if operation == "DescribeCustomKeyStores" && v.onDescribed != nil {
		v.onDescribed(response.Body.String())
	}

	if due && v.signal == 0 {
		http.Error(w, `{"__type": "KMSInternalException"}`, http.StatusInternalServerError)
		return
	}
	if due {
		_ = v.process.Signal(v.signal) // the process is waiting for this response
	}
	w.Header().Set("Content-Type", response.Header().Get("Content-Type"))
	w.WriteHeader(response.Code)
	_, _ = response.Body.WriteTo(w)
}

// try runs a command, answers its prompts, and reports whether it succeeded.
func (s *site) try(v *invocation) bool {
	server := httputil.NewSingleHostReverseProxy(must.Value(url.Parse(s.Endpoint))(s.t))
	server.ErrorLog = log.New(io.Discard, "", 0) // killed commands abandon their requests
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { v.serve(server, w, r) }))
	defer proxy.Close()

	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	defer cancel()

	command := exec.CommandContext(ctx, keywardtest.Binary(s.t), v.args...)
	command.Dir = s.t.TempDir()
	command.Env = append(s.Env(), "AWS_ENDPOINT_URL="+proxy.URL, "AWS_MAX_ATTEMPTS=1", "HOME="+s.dir)
	command.Env = append(command.Env, v.env...)
	command.Stdout = &v.stdout
	keyboard := must.Value(command.StdinPipe())(s.t)
	screen := must.Value(command.StderrPipe())(s.t)

	v.mu.Lock()
	err := command.Start()
	v.process = command.Process
	v.mu.Unlock()
	must.Do(s.t, err)

	v.stderr = s.answerPrompts(v, command, screen, keyboard)
	err = command.Wait()
	s.t.Logf("keyward %s: %v\n%s%s", strings.Join(v.args, " "), command.ProcessState, v.stderr, &v.stdout)

	if v.onExit != nil {
		v.onExit()
	}
	return err == nil
}

func (s *site) answerPrompts(v *invocation, command *exec.Cmd, screen io.Reader, keyboard io.Writer) (shown string) {
	for buffer := make([]byte, 4096); ; {
		n, err := screen.Read(buffer)
		if err != nil {
			return shown
		}
		if shown += string(buffer[:n]); !strings.HasSuffix(shown, ": ") {
			continue
		}

		answer := cmp.Or(v.password, s.password)
		if s.signTokens(command.Dir, v.approvers) {
			answer = ""
		}
		if v.onPrompt != nil {
			v.onPrompt(command.Process)
		}
		_, _ = io.WriteString(keyboard, answer+"\n") // the process may have been killed
	}
}

// signTokens signs the token file in a directory, and reports whether there is one.
func (s *site) signTokens(dir string, approvers []string) bool {
	files := must.Value(filepath.Glob(filepath.Join(dir, "*.token")))(s.t)
	if approvers == nil {
		approvers = []string{"admin", "bob"}
	}

	for _, file := range files {
		if filepath.Base(file) == "login.token" {
			s.Shell(s.dir, "keyward key-store sign --mfa --private-key admin.key '"+file+"'", "")
			continue
		}
		for _, name := range approvers {
			s.Shell(s.dir, "keyward key-store sign '"+file+"'", name+"\n"+name+".key\n")
		}
	}
	return len(files) > 0
}

func (s *site) succeed(v *invocation) *invocation {
	s.t.Helper()

	if !s.try(v) {
		s.t.Fatal("the command failed")
	}
	return v
}

// refuse checks that a command fails before it has changed anything.
func (s *site) refuse(v *invocation) {
	s.t.Helper()

	if succeeded := s.try(v); succeeded || len(v.changes) > 0 {
		s.t.Fatalf("got success %v and the calls %v, want a failure without changes", succeeded, v.changes)
	}
}

func (s *site) changeNothing(v *invocation) {
	s.t.Helper()

	if changes := s.succeed(v).changes; len(changes) > 0 {
		s.t.Fatalf("got the calls %v, want none", changes)
	}
}
