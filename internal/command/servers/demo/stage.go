package demo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

func (s *stage) say(format string, args ...any) {
	_, err := fmt.Fprintf(s.Out, format+"\n", args...)
	s.failed = cmp.Or(s.failed, err)
}

func (s *stage) title(text string) { s.say("\n== %s\n", text) }

// longValue matches the beginning of JSON strings that would fill the screen, such as certificates, and their rest.
var longValue = regexp.MustCompile(`("(?:[^"\\]|\\.){40})(?:[^"\\]|\\.){60,}"`)

// show prints an answer, indented as the AWS CLI does. It shortens long values.
func (s *stage) show(a answer) {
	if len(bytes.TrimSpace(a)) <= len("{}") {
		return // the AWS CLI prints nothing for an empty answer
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, a, "", "    "); err != nil {
		s.failed = cmp.Or(s.failed, err)
		return
	}
	s.say("%s", longValue.ReplaceAll(indented.Bytes(), []byte(`$1…"`)))
}

// call prints the command, sends the request that it would send, and prints the answer.
func (s *stage) call(ctx context.Context, command, target string, in members) (answer, error) {
	s.say("$ %s", command)
	s.Progress("waiting for the response", 0)
	a, err := s.send(ctx, target, in)
	s.Progress("", 0)
	var r *refusal
	if errors.As(err, &r) {
		s.say("\n%v\n", r)
	}
	if err != nil {
		return nil, err
	}
	s.show(a)
	return a, nil
}

// line is one command in the operator's shell.
type line struct {
	text  string
	typed []string // input for its prompts, which the shell does not echo
	fails bool     // the command is expected to fail
}

// shell runs the lines in `keyward cloudhsm-cli` and prints each with its answer.
func (s *stage) shell(ctx context.Context, lines ...line) error {
	var input strings.Builder
	for _, l := range lines {
		input.WriteString(l.text + "\n")
		for _, t := range l.typed {
			input.WriteString(t + "\n")
		}
	}
	input.WriteString("quit\n")
	s.say("$ keyward cloudhsm-cli --cluster-id %s interactive", s.clusterID)
	s.Progress("running CloudHSM CLI commands", 0)
	out, ended := s.HSM(ctx, []string{"--cluster-id", s.clusterID, "interactive"}, input.String())
	s.Progress("", 0)
	answers := json.NewDecoder(bytes.NewReader(out))
	for _, l := range lines {
		s.say("aws-cloudhsm > %s", l.text)
		if err := s.showAnswer(answers, l.fails); err != nil {
			return fmt.Errorf("%s: %w", l.text, err)
		}
	}
	s.say("aws-cloudhsm > quit\n")
	if ended != nil {
		return fmt.Errorf("running CloudHSM CLI: %w", ended)
	}
	return nil
}

// showAnswer prints the next answer and checks whether the command failed as expected.
func (s *stage) showAnswer(answers *json.Decoder, fails bool) error {
	var text json.RawMessage
	if err := answers.Decode(&text); errors.Is(err, io.EOF) {
		return errors.New("no output from CloudHSM CLI")
	} else if err != nil {
		return err
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, text, "", "  "); err != nil {
		return err
	}
	s.say("%s", &indented)
	var outcome struct {
		ErrorCode int `json:"error_code"`
	}
	if err := json.Unmarshal(text, &outcome); err != nil {
		return err
	}
	if (outcome.ErrorCode != 0) != fails {
		return fmt.Errorf("error code %d; expected a failure: %t", outcome.ErrorCode, fails)
	}
	return nil
}
