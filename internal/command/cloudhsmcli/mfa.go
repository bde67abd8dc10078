package cloudhsmcli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"keyward/internal/base/usertext"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// Prompts of AWS's CloudHSM CLI.
const (
	promptSignedFile = "Enter signed token file path (press enter if same as the unsigned token file):"
	promptPublicKey  = "Enter public key PEM file path:"
)

// mfaLogin is the word after `login` for a user with MFA.
const mfaLogin = "mfa-token-sign"

const textMFARequired = failure("Login failed: The user has MFA. Log in with the interactive shell: " +
	"login --username USERNAME --role ROLE " + mfaLogin + " --token FILE")

type mfaCommands struct {
	TokenSign changeMFACommand `cmd:"" name:"token-sign" help:"Set a user's password, and set or remove the public key for MFA."`
}

// changeMFACommand is `user change-mfa token-sign`.
type changeMFACommand struct {
	identity
	Token          string  `xor:"key" required:"" type:"value" placeholder:"FILE" help:"The output file for the tokens that you must sign with the new private key."`
	Deregister     bool    `xor:"key" required:"" help:"Remove MFA."`
	ChangePassword *string `name:"change-password" placeholder:"PASSWORD" help:"The new password (default: prompt twice)."`
	ChangeQuorum   bool    `name:"change-quorum" help:"Also replace or remove the user's public key for quorum authentication."`
	approvalOption
}

func (*changeMFACommand) needsLogin() {}

func (c *changeMFACommand) run(ctx context.Context, s *session) (any, error) {
	request, err := c.request(c.approvalOption)
	if err != nil {
		return nil, err
	}
	var sign hsmclient.Signer
	if !c.Deregister {
		sign = func(digests [][]byte) (hsmclient.Proof, error) { return s.askNewKey(ctx, c.Token, digests) }
	}
	return s.changeMFA(ctx, hsmproto.ChangeMFARequest{UserRequest: request, ChangeQuorum: c.ChangeQuorum}, c.ChangePassword, sign)
}

// changeMFA sends a request with the new password from an option or the prompts. Without sign, it removes MFA.
func (s *session) changeMFA(ctx context.Context, request hsmproto.ChangeMFARequest, option *string, sign hsmclient.Signer) (any, error) {
	password, err := s.newPassword(ctx, option)
	if err != nil {
		return nil, err
	}
	defer password.Wipe()
	request.Password = password.Expose()
	defer s.watchApprovers(ctx)()
	return userResult(s.cluster.ChangeMFA(ctx, request, sign))
}

// Validate checks the words that make a login one with MFA. kong calls it.
func (l *loginCommand) Validate() error {
	switch {
	case l.Method != "" && l.Method != mfaLogin:
		return errors.New("unexpected argument " + l.Method)
	case l.Method != "" && l.Token == "":
		return errors.New("missing flags: --token=FILE")
	case l.Method == "" && l.Token != "":
		return errors.New("--token must follow " + mfaLogin)
	}
	return nil
}

// signer returns nil for a login without MFA. It spares a user without MFA the signing.
func (l *loginCommand) signer(ctx context.Context, s *session) (hsmclient.Signer, error) {
	if l.Method == "" {
		return nil, nil
	}
	listed, err := s.cluster.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(listed.MFA, strings.ToLower(l.Username)) {
		return nil, failure("Login failed: The user has no MFA, or does not exist. Log in without " + mfaLogin)
	}
	return func(digests [][]byte) (hsmclient.Proof, error) { return s.askSignatures(ctx, l.Token, digests) }, nil
}

// askSignatures writes a token file, and reads the signatures when the user has added them.
func (s *session) askSignatures(ctx context.Context, path string, digests [][]byte) (proof hsmclient.Proof, err error) {
	if err := WriteChallenges(path, digests); err != nil {
		return proof, err
	}
	answer, err := s.askPath(ctx, promptSignedFile)
	if err != nil {
		return proof, err
	}
	return ReadProof(cmp.Or(answer, path), digests)
}

// ReadProof reads the signatures that a user has added to the file of WriteChallenges.
func ReadProof(path string, digests [][]byte) (proof hsmclient.Proof, err error) {
	var file challengeFile
	if err := readTokenFile(path, &file); err != nil {
		return proof, err
	}
	for _, digest := range digests {
		i := slices.IndexFunc(file.Tokens, func(c challenge) bool { return bytes.Equal(c.Unsigned, digest) })
		switch {
		case i < 0:
			return proof, failf("%s is missing a token from this command. Each command writes new tokens: repeat it, "+
				"and sign the new tokens", path)
		case len(file.Tokens[i].Signed) == 0:
			return proof, failf("Token %d in %s is not signed. Repeat the command, and sign all its tokens before you press Enter", i+1, path)
		}
		proof.Signatures = append(proof.Signatures, file.Tokens[i].Signed)
	}
	return proof, nil
}

// WriteChallenges writes the token file of a login with MFA.
func WriteChallenges(path string, digests [][]byte) error {
	file := challengeFile{Version: tokenFileVersion}
	for _, digest := range digests {
		file.Tokens = append(file.Tokens, challenge{Unsigned: digest})
	}
	return writeTokenFile(path, file)
}

// askNewKey is askSignatures for a key that the HSMs do not have yet.
func (s *session) askNewKey(ctx context.Context, path string, digests [][]byte) (hsmclient.Proof, error) {
	proof, err := s.askSignatures(ctx, path, digests)
	if err != nil {
		return proof, err
	}
	if path, err = s.askPath(ctx, promptPublicKey); err != nil {
		return proof, err
	}
	if path == "" {
		return proof, failure("The path of the public key is missing")
	}
	proof.PublicKey, err = readPublicKey(path)
	return proof, err
}

// askPath prompts for the path of a file, which may be empty.
func (s *session) askPath(ctx context.Context, prompt string) (line string, err error) {
	switch {
	case s.line != nil: // the editor needs room after its prompt
		s.writePrompt(prompt + "\n")
		line, err = s.line.read(continuation)
	case s.env.IsTerminal(s.env.Stdin):
		line, err = s.dialog().Line(ctx, prompt)
	default:
		s.writePrompt(prompt + "\n")
		line, err = readLine(s.input)
	}
	switch {
	case errors.Is(err, errPromptAborted):
		return "", textInterrupted
	case errors.Is(err, io.EOF):
		return "", failure("The input ended where the path of a file was expected")
	case err != nil:
		return "", err
	}
	if line, err = usertext.Value(line); err != nil {
		return "", failf("The path cannot be used: %v", err)
	}
	return line, nil
}
