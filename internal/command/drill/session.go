package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
)

// session is an operator's shell in which the administrator stays logged in while tokens are signed, because tokens end with their login.
type session struct {
	process  *exec.Cmd
	keyboard io.WriteCloser
	screen   *json.Decoder
}

// asAdmin calls use with a session.
func (s *operatorShell) asAdmin(ctx context.Context, clusterID string, use func(*session) error) (err error) {
	open := new(session)
	if open.process, err = s.shellCommand(ctx, clusterID); err != nil {
		return err
	}
	if open.keyboard, err = open.process.StdinPipe(); err != nil {
		return err
	}
	screen, err := open.process.StdoutPipe()
	if err != nil {
		return err
	}
	open.screen = json.NewDecoder(screen)
	if err := open.process.Start(); err != nil {
		return fmt.Errorf("starting CloudHSM CLI: %w", err)
	}
	if err = open.do(s.loginAdmin()); err == nil {
		err = use(open)
	}
	return errors.Join(err, open.keyboard.Close(), open.process.Wait())
}

// do runs commands that must succeed.
func (s *session) do(lines ...line) error {
	for _, l := range lines {
		if err := s.enter(l); err != nil {
			return err
		}
		if err := readAnswers(s.screen, l); err != nil {
			return err
		}
	}
	return nil
}

// enter types lines.
func (s *session) enter(lines ...line) error {
	typed := script(lines)
	defer clear(typed)
	_, err := s.keyboard.Write(typed)
	return err
}
