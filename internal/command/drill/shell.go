package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/provision"
)

// operatorShell runs commands in the operator's shell.
type operatorShell struct {
	Config
	admin secret.Bytes // password of the clusters' administrator
}

// line is a command in the operator's shell.
type line struct {
	text  string
	typed []secret.Bytes // input for its password prompts
	// credentials are the variables that log in a single command. They are set if the line is a login.
	credentials string
}

func (s *operatorShell) loginAdmin() line {
	return line{text: "login --username admin --role admin", typed: []secret.Bytes{s.admin}, credentials: "CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$ADMIN"}
}

func loginKmsuser(password secret.Bytes) line {
	return line{text: "login --username kmsuser --role crypto-user", typed: []secret.Bytes{password}, credentials: "CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:$PASSWORD"}
}

// answer is the answer to a line.
type answer struct {
	ErrorCode int             `json:"error_code"`
	Data      json.RawMessage `json:"data"` // a text if ErrorCode is not zero
}

func (a answer) err(command string) error {
	if a.ErrorCode == 0 {
		return nil
	}
	return fmt.Errorf("cloudhsm-cli: %s: %s", command, a.Data)
}

// shellCommand returns the operator's shell for a cluster, which need not be configured.
func (s *operatorShell) shellCommand(ctx context.Context, clusterID string, options ...string) (*exec.Cmd, error) {
	args := append([]string{"cloudhsm-cli", "--cluster-id", clusterID, "--hsm-ca-cert", s.anchorFile()}, options...)
	return s.command(ctx, append(args, "interactive")...)
}

// command returns a keyward command for the drill's installation.
func (s *operatorShell) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	environment, err := installation.ReadEnvironment(filepath.Join(s.Data, "env"))
	if err != nil {
		return nil, err
	}

	inherited := os.Environ()
	if environment.AccessKeyID != "" { // a session token or a service's endpoint would still apply
		inherited = slices.DeleteFunc(inherited, func(v string) bool { return strings.HasPrefix(v, "AWS_") })
		inherited = append(inherited, "AWS_CONFIG_FILE="+os.DevNull)
	}

	command := exec.CommandContext(ctx, s.Program, args...)
	command.Env = append(append(inherited, environment.Variables()...), "AWS_SDK_UA_APP_ID="+AppID)
	return command, nil
}

// anchorFile is the CA certificate of the example cluster and of all clusters restored from its backups.
func (s *operatorShell) anchorFile() string {
	return filepath.Join(s.Data, provision.ExampleName, provision.CAFile)
}

// shell runs commands in one session of the operator's shell and returns their answers. The options may name the only HSM to use.
func (s *operatorShell) shell(ctx context.Context, clusterID string, options []string, lines ...line) (answers []answer, err error) {
	command, err := s.shellCommand(ctx, clusterID, options...)
	if err != nil {
		return nil, err
	}
	input := script(lines)
	defer clear(input)
	command.Stdin = bytes.NewReader(input)
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("running CloudHSM CLI: %w", err)
	}
	decoder := json.NewDecoder(bytes.NewReader(out))
	for range lines {
		var a answer
		if err := decoder.Decode(&a); err != nil {
			return nil, fmt.Errorf("reading CloudHSM CLI output: %w", err)
		}
		answers = append(answers, a)
	}
	return answers, nil
}

// mustShell is shell for commands that must succeed. It reports them as single commands.
func (s *operatorShell) mustShell(ctx context.Context, clusterID string, lines ...line) error {
	credentials := ""
	for _, l := range lines {
		text := l.text
		if l.credentials != "" {
			credentials = l.credentials
			continue
		}
		if l.typed != nil {
			text += " --password $PASSWORD"
		}
		s.report("%s keyward cloudhsm-cli --cluster-id %s %s", terminal.Shell(credentials), clusterID, terminal.Shell(text))
	}
	answers, err := s.shell(ctx, clusterID, nil, lines...)
	for n, a := range answers {
		err = errors.Join(err, a.err(lines[n].text))
	}
	return err
}

// script returns the input of a shell that executes the lines.
func script(lines []line) []byte {
	var input []byte
	for _, l := range lines {
		input = append(append(input, l.text...), '\n')
		for _, password := range l.typed {
			input = append(append(input, password.Expose()...), '\n')
		}
	}
	return input
}
