//go:build long

package doctor

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/provision"
)

const mistypedPassword = "mistypedPassword"

// repairRun is one run of a repair that disconnects a working key store.
type repairRun struct {
	name        string
	faults      string // see testdata/faulty-cli.sh, and "update-fails"
	mistyped    bool   // the operator types the wrong admin password
	disconnects bool
	succeeds    bool
}

// TestWorkingStoreEndsConnected uses another CloudHSM CLI, as on AWS, where some repairs must
// disconnect a working key store. e2e/repairs tests those with keyward's own.
func TestWorkingStoreEndsConnected(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("zsh"); err != nil {
		t.Skip("zsh is not installed")
	}
	w := newWorkingStore(t, exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota))

	for _, shell := range []string{"bash", "zsh"} {
		w.paste(t, shell, w.interruptingStep(t, "locked"),
			repairRun{name: "wrong password", mistyped: true},
			repairRun{name: "success", disconnects: true, succeeds: true})
	}

	for _, run := range []repairRun{
		{name: "wrong password", faults: "locked", mistyped: true},
		{name: "change fails", faults: "locked change-fails", disconnects: true},
		{name: "response lost", faults: "locked response-lost", disconnects: true, succeeds: true},
		{name: "update fails", faults: "locked update-fails", disconnects: true, succeeds: true},
		{name: "success", faults: "locked", disconnects: true, succeeds: true},
		{name: "quorum", faults: "locked quorum"},
		{name: "MFA", faults: "locked mfa"},
	} {
		w.fix(t, run)
	}

	w.fix(t, repairRun{name: "Ctrl-C", faults: "locked interrupt", disconnects: true})
	for _, action := range []string{"UpdateCustomKeyStore", "ConnectCustomKeyStore"} {
		_, login := user(t, w.i, "no"+action,
			`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","NotAction":"kms:`+action+`","Resource":"*"}]}`)
		w.fix(t, repairRun{name: action + " denied", faults: "locked"}, login...)
	}

	t.Run("delete an orphan", func(t *testing.T) {
		start(t, w.i, "orphans")
		step := w.interruptingStep(t, "")
		w.paste(t, "zsh", step,
			repairRun{name: "wrong password", mistyped: true},
			repairRun{name: "first run", disconnects: true, succeeds: true},
			repairRun{name: "already deleted"})
		end(t, w.i, "check", "orphans")
	})
}

// workingStore repairs the example key store through a proxy that counts disconnects, and with a
// CloudHSM CLI that can fail.
type workingStore struct {
	i           *keywardtest.Installation
	id          string
	cli         string
	endpoint    string // an environment variable
	disconnects atomic.Int64
	failUpdate  atomic.Bool // once
}

func newWorkingStore(t *testing.T, i *keywardtest.Installation) *workingStore {
	w := &workingStore{
		i:   i,
		id:  aws.ToString(exampletest.StoreNamed(t, i, provision.ExampleName).CustomKeyStoreId),
		cli: filepath.Join(t.TempDir(), "faulty-cli"),
	}
	must.Do(t, os.Symlink(must.Value(filepath.Abs("testdata/faulty-cli.sh"))(t), w.cli))

	forward := httputil.NewSingleHostReverseProxy(must.Value(url.Parse(i.Endpoint))(t))
	proxy := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body) // keyward rejects an incomplete request
		request.Body = io.NopCloser(bytes.NewReader(body))

		if strings.HasSuffix(request.Header.Get("X-Amz-Target"), ".DisconnectCustomKeyStore") {
			w.disconnects.Add(1)
		}
		if bytes.Contains(body, []byte("KeyStorePassword")) && w.failUpdate.Swap(false) {
			http.Error(response, `{"__type": "KMSInternalException"}`, http.StatusBadRequest)
			return
		}
		forward.ServeHTTP(response, request)
	}))
	t.Cleanup(proxy.Close)

	w.endpoint = "AWS_ENDPOINT_URL=" + proxy.URL
	return w
}

func (w *workingStore) inject(t *testing.T, faults string) {
	must.Do(t, os.WriteFile(filepath.Join(filepath.Dir(w.cli), "faults"), []byte(faults), 0o600))
	w.failUpdate.Store(strings.Contains(faults, "update-fails"))
}

func interrupts(s diagnosis.Step) bool { return s.Interrupts }

// interruptingStep returns the doctor's step that disconnects the key store.
func (w *workingStore) interruptingStep(t *testing.T, faults string) diagnosis.Step {
	w.inject(t, faults)

	login := []string{"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=admin:" + administrator(t, w.i)}
	out, _ := run(t, w.i, login, "doctor", "--json", "--key-store", w.id, "--cloudhsm-cli", w.cli)
	var report diagnosis.Report
	must.Do(t, json.Unmarshal([]byte(out), &report))

	steps := report.KeyStores[0].Repair
	at := slices.IndexFunc(steps, interrupts)
	if at < 0 {
		t.Fatalf("no step disconnects the key store:\n%s", out)
	}
	return steps[at]
}

const shellPrompt = "ready> "

// paste pastes a step into an interactive shell, once for each run.
func (w *workingStore) paste(t *testing.T, shell string, step diagnosis.Step, runs ...repairRun) {
	for _, run := range runs {
		t.Run(shell+", "+run.name, func(t *testing.T) {
			noStartupFiles := map[string]string{"bash": "--norc", "zsh": "--no-rcs"}[shell]
			command := exec.CommandContext(t.Context(), shell, noStartupFiles, "-i")
			command.Env = append(w.i.Env(), "PS1="+shellPrompt, "TERM=dumb", "HISTFILE=")
			w.check(t, command, step.Command+"; exit $?", run)
		})
	}
}

func (w *workingStore) fix(t *testing.T, run repairRun, variables ...string) {
	t.Run("--fix, "+run.name, func(t *testing.T) {
		command := doctorCommand(t, w.i, "--fix", "--key-store", w.id, "--cloudhsm-cli", w.cli)
		command.Env = append(command.Env, variables...)
		w.check(t, command, "", run)
	})
}

// check runs a repair on a terminal. Whatever its result, the key store must work afterwards.
func (w *workingStore) check(t *testing.T, command *exec.Cmd, script string, run repairRun) {
	w.inject(t, run.faults)
	w.disconnects.Store(0)
	command.Env = append(command.Env, w.endpoint)

	password := administrator(t, w.i)
	if run.mistyped {
		password = mistypedPassword
	}
	answers := map[string]string{doIt: "y", "Password of admin: ": password}

	pasted := false
	shown, err := talk(t, w.i, command, func(shown string) (string, bool) {
		if !pasted && strings.Contains(shown, shellPrompt) {
			pasted = true
			return script, true
		}
		for question, answer := range answers {
			if echoed := strings.HasSuffix(shown, "'"+question); !echoed && strings.HasSuffix(shown, question) {
				delete(answers, question)
				return answer, true
			}
		}
		return "", false
	})

	if (err == nil) != run.succeeds || (w.disconnects.Load() > 0) != run.disconnects {
		t.Errorf("got error %v and %d disconnects, want %+v:\n%s", err, w.disconnects.Load(), run, shown)
	}
	use := &kms.GenerateRandomInput{CustomKeyStoreId: &w.id, NumberOfBytes: aws.Int32(1)}
	if _, err := w.i.KMS().GenerateRandom(t.Context(), use); err != nil {
		t.Errorf("the key store no longer works: %v\n%s", err, shown)
	}
}
