package hsmadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/secret"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/repair"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

const (
	// busyTime lets the HSMs elect a leader, or end the sessions of a client that has gone.
	busyTime     = 20 * time.Second
	busyInterval = 250 * time.Millisecond
)

// session implements repair.Admin.
type session struct {
	hsms     *hsmclient.Cluster
	approval *hsmproto.Approval // nil without a quorum
	sent     bool               // the HSMs may have accepted a password
}

// LogIn implements repair.HSMs. It works only with keyward's HSMs.
func (a Access) LogIn(ctx context.Context, cluster, trustAnchor string) (repair.Admin, error) {
	users, err := a.Reach(ctx, cluster, trustAnchor)
	if err != nil {
		return nil, err
	}

	login, err := a.AskLogin(ctx, diagnosis.ChooseAdmin(users).Name, trustAnchor)
	if err != nil {
		return nil, err
	}
	defer login.Password.Wipe()

	hsms, err := cloudhsmcli.Connect(ctx, a.Env, cluster)
	if err != nil {
		return nil, err
	}

	s := &session{hsms: hsms}
	if err := a.authenticate(ctx, s, login, users); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (a Access) authenticate(ctx context.Context, s *session, login Login, users []diagnosis.User) error {
	rules, err := s.hsms.Quorum(ctx)
	if err != nil {
		return cloudhsmcli.Reword(err)
	}

	credentials := hsmclient.Credentials{User: login.User, Role: hsmproto.RoleAdmin, Password: login.Password}
	credentials.KeepLastAttempt = login.KeepLastAttempt
	if slices.Contains(rules.MFA, strings.ToLower(login.User)) {
		credentials.Sign = func(digests [][]byte) (hsmclient.Proof, error) {
			return a.askProof(ctx, login.User, digests)
		}
	}

	_, err = s.hsms.Login(ctx, credentials)
	if hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials) {
		return rejected(login)
	}
	if hsmproto.IsCode(err, hsmproto.CodeLastAttempt) {
		return notTried("run the command at a terminal, or " + AdminPasswordHint)
	}
	if err != nil {
		return fmt.Errorf("logging in as %s: %w", login.User, cloudhsmcli.Reword(err))
	}

	if needed := rules.Values[hsmproto.ServiceUser]; needed > 1 {
		a.say("This change requires approval from %d HSM admins%s.", needed, diagnosis.ListApprovers(users))
		if s.approval, err = a.askApproval(ctx, s.hsms, login.User, rules.Registered); err != nil {
			return fmt.Errorf("collecting approvals: %w", err)
		}
	}
	return nil
}

func (s *session) SetPassword(ctx context.Context, password secret.Bytes) error {
	for start := time.Now(); ; {
		err := s.setPassword(ctx, password)
		s.sent = s.sent || err == nil || errors.Is(err, hsmclient.ErrAmbiguous)

		busy := hsmproto.IsCode(err, hsmproto.CodeUserExclusive) ||
			hsmproto.IsCode(err, hsmproto.CodeUserLoggedIn) ||
			errors.Is(err, hsmclient.ErrAmbiguous) ||
			hsmclient.IsTransient(err)

		switch {
		case err != nil && busy && time.Since(start) < busyTime && delay.Sleep(ctx, busyInterval):
			continue
		case s.sent:
			return cloudhsmcli.Reword(err)
		default:
			return fmt.Errorf("%w; %w", cloudhsmcli.Reword(err), repair.ErrUnchanged)
		}
	}
}

// setPassword makes exactly one change, because an approval is valid for only one.
func (s *session) setPassword(ctx context.Context, password secret.Bytes) error {
	listed, err := s.hsms.Users(ctx)
	if err != nil {
		return err
	}
	rules, err := s.hsms.Quorum(ctx)
	if err != nil {
		return err
	}

	request := hsmproto.UserRequest{
		User:     kmsuser,
		Role:     hsmproto.RoleCryptoUser,
		Password: password.Expose(),
		Approval: s.approval,
	}

	at := slices.IndexFunc(listed.Users, func(u hsmproto.User) bool { return u.Name == kmsuser })
	switch {
	case at < 0:
		_, err = s.hsms.ChangeUser(ctx, hsmproto.OpCreateUser, request)
	case listed.Users[at].Role != request.Role:
		err = errors.New("kmsuser exists as an admin, but KMS requires a crypto user")
	case slices.Contains(rules.MFA, kmsuser):
		_, err = s.hsms.ChangeMFA(ctx, hsmproto.ChangeMFARequest{UserRequest: request, ChangeQuorum: true}, nil)
	default:
		_, err = s.hsms.ChangeUser(ctx, hsmproto.OpChangePassword, request)
	}
	return err
}

func (s *session) Labels(ctx context.Context) (map[string]bool, error) {
	labels := make(map[string]bool)
	filter := hsmproto.FindKeysRequest{Class: new(hsmproto.ClassSecret)}
	if err := s.eachLabel(ctx, filter, func(label string) { labels[label] = false }); err != nil {
		return nil, err
	}

	// An admin cannot read attributes, but can search by them.
	filter.Attributes = map[string]bool{"encrypt": true, "decrypt": true}
	return labels, s.eachLabel(ctx, filter, func(label string) { labels[label] = true })
}

func (s *session) eachLabel(ctx context.Context, filter hsmproto.FindKeysRequest, do func(string)) error {
	for {
		page, err := s.hsms.FindKeys(ctx, filter)
		if err != nil || len(page.Keys) == 0 {
			return cloudhsmcli.Reword(err)
		}

		for _, key := range page.Keys {
			do(key.Label)
		}
		filter.Offset += len(page.Keys)
	}
}

// Close ends the login, and with it an unspent token.
func (s *session) Close() { _ = s.hsms.Close() }
