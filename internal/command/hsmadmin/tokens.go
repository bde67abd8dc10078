package hsmadmin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/diagnosis/repair"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// askProof has the operator sign the challenges of a login with MFA.
func (a Access) askProof(ctx context.Context, user string, digests [][]byte) (proof hsmclient.Proof, err error) {
	path, err := createTokenFile("login.token", func(path string) error {
		return cloudhsmcli.WriteChallenges(path, digests)
	})
	if err != nil {
		return proof, err
	}
	defer func() { _ = os.Remove(path) }() // it is useless after this login

	a.say("%s has MFA. In another terminal, run:", user)
	a.showSignCommand(path, "--mfa")
	err = a.awaitSignatures(ctx, path, func(path string) (err error) {
		proof, err = cloudhsmcli.ReadProof(path, digests)
		return err
	})
	return proof, err
}

// askApproval has a quorum sign a token for one change of a crypto user.
func (a Access) askApproval(
	ctx context.Context, hsms *hsmclient.Cluster, requester string, approvers []string,
) (approval *hsmproto.Approval, err error) {
	token, err := hsms.GenerateToken(ctx, hsmproto.GenerateTokenRequest{Service: hsmproto.ServiceUser})
	if err != nil {
		return nil, cloudhsmcli.Reword(err)
	}

	path, err := createTokenFile("user.token", func(path string) error {
		return cloudhsmcli.WriteApprovalRequest(path, hsmproto.ServiceUser, token)
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.Remove(path) }() // it is useless outside this session

	a.say("Pass %s to each approver in turn, who runs:", path)
	a.showSignCommand(path)
	err = a.awaitSignatures(ctx, path, func(path string) (err error) {
		if err := checkToken(ctx, hsms, requester); err != nil {
			return err
		}
		if approval, err = cloudhsmcli.ReadApproval(path); err != nil {
			return err
		}
		if !bytes.Equal(approval.Token, token.Digest()) {
			return errors.New(path + " is the token file of another command")
		}

		approval.Signatures = slices.DeleteFunc(approval.Signatures, func(s hsmproto.Signature) bool {
			unknown := !slices.Contains(approvers, strings.ToLower(s.User))
			if unknown {
				a.say("Ignoring the signature of %q, who is not an approver.", s.User)
			}
			return unknown
		})
		return verifyApproval(ctx, hsms, approval)
	})
	return approval, err
}

// minTokenSeconds leaves time to disconnect the key store before the token is spent.
const minTokenSeconds = 10

var errTokenEnded = &repair.Error{
	Reason: "the token has expired, or an HSM has restarted",
	Hint:   "run the command again to get a new token",
}

func checkToken(ctx context.Context, hsms *hsmclient.Cluster, requester string) error {
	tokens, err := hsms.Tokens(ctx)
	if err != nil && !errors.Is(err, hsmclient.ErrNotLoggedIn) {
		return cloudhsmcli.Reword(err)
	}

	for _, t := range tokens {
		if strings.EqualFold(t.User, requester) && t.Service == hsmproto.ServiceUser && t.Seconds >= minTokenSeconds {
			return nil
		}
	}
	return errTokenEnded
}

// verifyApproval has the HSMs check an approval without spending it. They have no operation for
// that, so it asks for a user without a password: they check the approval before the password.
func verifyApproval(ctx context.Context, hsms *hsmclient.Cluster, approval *hsmproto.Approval) error {
	request := hsmproto.UserRequest{User: rand.Text(), Role: hsmproto.RoleCryptoUser, Approval: approval}

	_, err := hsms.ChangeUser(ctx, hsmproto.OpCreateUser, request)
	if hsmproto.IsCode(err, hsmproto.CodeBadPassword) {
		return nil
	}
	return cloudhsmcli.Reword(err)
}

func (a Access) showSignCommand(args ...string) {
	_, _ = fmt.Fprintln(a.Dialog.Out, "  keyward key-store sign", terminal.Command(args...))
}

// createTokenFile prefers the working directory, which may be read-only in a container. It does not
// replace an existing file, which may belong to another repair.
func createTokenFile(name string, write func(path string) error) (string, error) {
	if _, err := os.Lstat(name); err != nil && write(name) == nil {
		return name, nil
	}

	path := filepath.Join(os.TempDir(), rand.Text()+"-"+name)
	return path, write(path)
}

// awaitSignatures waits until accept succeeds with the signed file. A script has only one attempt.
func (a Access) awaitSignatures(ctx context.Context, path string, accept func(path string) error) error {
	for {
		answer, err := a.Dialog.Line(ctx, "Press Enter when it is signed, or enter the path of a signed copy: ")
		if errors.Is(err, io.EOF) {
			return errors.New("the input ended before " + path + " was signed")
		}
		if err != nil {
			return err
		}

		err = accept(cmp.Or(answer, path))
		if err == nil || errors.Is(err, errTokenEnded) || !a.Dialog.Interactive() {
			return err
		}
		a.say("%v", err)
	}
}
