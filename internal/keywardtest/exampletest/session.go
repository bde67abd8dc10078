package exampletest

import (
	"encoding/json"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/provision"
)

// These are answers of cloudhsm-cli, as Session.Run returns them.
const (
	AdminIn     = `{"error_code": 0,"data": {"username": "admin","role": "admin"}}`
	KmsuserIs   = `{"error_code": 0,"data": {"username": "kmsuser","role": "crypto-user"}}`
	LoggedOut   = `{"error_code": 0,"data": "Logout successful"}`
	BadLogin    = `{"error_code": 1,"data": "Login failed: Incorrect authentication credentials"}`
	LockedLogin = `{"error_code": 1,"data": "Login failed: User account is locked"}`
)

// Operator opens sessions of cloudhsm-cli on a cluster.
type Operator struct {
	t             *testing.T
	i             *keywardtest.Installation
	ClusterID     string
	AdminPassword string
}

// NewOperator returns an operator of the example cluster.
func NewOperator(t *testing.T, i *keywardtest.Installation) Operator {
	t.Helper()
	password, err := provision.ReadAdminPassword(i.Data)
	must.Do(t, err)
	return Operator{t, i, aws.ToString(Cluster(t, i).ClusterId), string(password.Expose())}
}

// Session is an interactive cloudhsm-cli that stays open until Quit.
type Session struct {
	t       *testing.T
	input   io.WriteCloser
	answers *json.Decoder
	process *exec.Cmd
}

// Open starts cloudhsm-cli.
func (o Operator) Open() *Session {
	o.t.Helper()
	cmd := exec.Command(o.i.Binary, "cloudhsm-cli", "--cluster-id", o.ClusterID, "interactive")
	cmd.Env = o.i.Env()
	input, err := cmd.StdinPipe()
	must.Do(o.t, err)
	output, err := cmd.StdoutPipe()
	must.Do(o.t, err)
	must.Do(o.t, cmd.Start())
	return &Session{o.t, input, json.NewDecoder(output), cmd}
}

// Run enters a command, and the input for its prompts, and returns the answer as compact JSON.
func (s *Session) Run(command string, typed ...string) string {
	s.t.Helper()
	_, err := s.input.Write([]byte(strings.Join(append([]string{command}, typed...), "\n") + "\n"))
	must.Do(s.t, err)
	var answer json.RawMessage
	if err := s.answers.Decode(&answer); err != nil {
		s.t.Fatalf("%s: %v", command, err)
	}
	var compact strings.Builder
	for line := range strings.Lines(string(answer)) {
		compact.WriteString(strings.TrimSpace(line))
	}
	return compact.String()
}

// Want calls Run and compares the answer.
func (s *Session) Want(answer, command string, typed ...string) {
	s.t.Helper()
	if diff := cmp.Diff(answer, s.Run(command, typed...)); diff != "" {
		s.t.Errorf("%s (-want +got):\n%s", command, diff)
	}
}

// Quit ends the session, and waits for the process.
func (s *Session) Quit() {
	s.t.Helper()
	_, err := s.input.Write([]byte("quit\n"))
	must.Do(s.t, err)
	if err := s.process.Wait(); err != nil {
		s.t.Errorf("the shell: %v", err)
	}
}
