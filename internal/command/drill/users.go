package drill

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// newPassword returns 20 random letters and digits.
func newPassword() secret.Bytes { return secret.New([]byte(rand.Text()[:20])) }

// lock tries wrong passwords of kmsuser on one HSM until it locks the user. Without an address, the shell chooses the HSM.
func (s *operatorShell) lock(ctx context.Context, clusterID, address string) error {
	var options []string
	if address != "" {
		options = []string{"--address", address + ":2223"}
	}
	var guesses []line
	for range hsmproto.MaxWrongPasswords + 1 { // the last one shows whether the user is locked
		guesses = append(guesses, loginKmsuser(newPassword()))
	}
	// An HSM refuses to check passwords until it notices that KMS is gone.
	return await(ctx, "an HSM to lock kmsuser", stateTimeout, func() (bool, error) {
		answers, err := s.shell(ctx, clusterID, options, guesses...)
		return err == nil && strings.Contains(string(answers[hsmproto.MaxWrongPasswords].Data), "locked"), err
	})
}

// forgetShell starts an operator's shell in the background, runs commands in it and leaves it open.
func (s *operatorShell) forgetShell(ctx context.Context, clusterID string, lines ...line) error {
	command, err := s.shellCommand(context.WithoutCancel(ctx), clusterID)
	if err != nil {
		return err
	}
	input, keyboard, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _, _ = input.Close(), keyboard.Close() }() // the shell has both
	screen, output, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _, _ = screen.Close(), output.Close() }() // nothing is lost
	command.Stdin, command.Stdout = input, output
	// The shell also holds the other end of its input, which therefore never ends.
	if err := s.startBackground(forgottenShell, command, keyboard); err != nil {
		return err
	}
	typed := script(lines)
	defer clear(typed)
	if _, err := keyboard.Write(typed); err != nil {
		return err
	}
	_ = output.Close() // so that the answers end if the shell does
	return readAnswers(json.NewDecoder(screen), lines...)
}

// readAnswers returns an error unless all commands succeeded.
func readAnswers(decoder *json.Decoder, lines ...line) error {
	for _, l := range lines {
		var a answer
		if err := decoder.Decode(&a); err != nil {
			return fmt.Errorf("reading the response to %s: %w", l.text, err)
		}
		if err := a.err(l.text); err != nil {
			return err
		}
	}
	return nil
}
