package drill

import (
	"context"
	"encoding/json"
	"errors"
	"os"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
)

// changeMfa sets the password of kmsuser, and gives the user MFA.
func changeMfa(ctx context.Context, r *repair, in input) error {
	const command = "user change-mfa token-sign --username kmsuser --role crypto-user"
	typed := []secret.Bytes{r.password, r.password}
	user := r.cli.signer("kmsuser")
	if err := os.Remove(user.file("token")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := user.generate(); err != nil {
		return err
	}
	return r.cli.asAdmin(ctx, in.ClusterId, func(s *session) error {
		return s.enrol(ctx, user, line{text: command + " --change-quorum --token " + terminal.Command(user.file("token")), typed: typed})
	})
}

// enrol runs a command that gives a user MFA. It signs the token file while the command waits, and answers its questions.
func (s *session) enrol(ctx context.Context, user signer, l line) error {
	if err := s.enter(l); err != nil {
		return err
	}
	answered := make(chan error, 1)
	go func() { answered <- readAnswers(s.screen, l) }()
	err := await(ctx, "the token file", stateTimeout, func() (bool, error) {
		text, _ := os.ReadFile(user.file("token")) // it may not exist yet
		return json.Valid(text) || len(answered) > 0, nil
	})
	if err != nil {
		return err
	}
	if len(answered) == 0 {
		if err := user.prove(); err != nil {
			return err
		}
		if err := s.enter(line{text: ""}, line{text: user.file("pub")}); err != nil {
			return err
		}
	}
	return <-answered
}
