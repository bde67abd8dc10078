package cloudhsmcli

import (
	"context"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// identity is the user that a command is for.
type identity struct {
	Username string `required:"" type:"value" placeholder:"USERNAME" help:"The user's name, not case-sensitive."`
	Role     string `required:"" type:"value" enum:"admin,crypto-user" placeholder:"ROLE" help:"The user's role: admin or crypto-user."`
}

func (i identity) role() hsmproto.Role { return hsmproto.Role(i.Role) }

// userAnswer is the output of commands that change or log in a user.
type userAnswer struct {
	Username string        `json:"username"`
	Role     hsmproto.Role `json:"role"`
}

type loginCommand struct {
	identity
	Password *string `placeholder:"PASSWORD" help:"The password (default: prompt)."`
	Method   string  `arg:"" optional:"" name:"mfa-token-sign" help:"Specify mfa-token-sign if the user has MFA enabled."`
	Token    string  `type:"value" placeholder:"FILE" help:"The output file for the MFA tokens, which you must sign with the user's private key. Applies only to mfa-token-sign."`
}

func (l *loginCommand) run(ctx context.Context, s *session) (any, error) {
	password, err := s.password(ctx, l.Password)
	if err != nil {
		return nil, err
	}
	defer password.Wipe()
	sign, err := l.signer(ctx, s)
	if err != nil {
		return nil, err
	}

	// An admin can unlock other users, but there may be nobody to unlock an admin.
	redirected := l.Password == nil && !s.env.IsTerminal(s.env.Stdin)
	user, err := s.login(ctx, hsmclient.Credentials{
		User: l.Username, Role: l.role(), Password: password, Sign: sign,
		KeepLastAttempt: redirected && l.role() == hsmproto.RoleAdmin,
	})
	if err != nil {
		return nil, err
	}
	return userAnswer{user.User, user.Role}, nil
}

type logoutCommand struct{}

func (*logoutCommand) needsLogin() {}

func (*logoutCommand) run(ctx context.Context, s *session) (any, error) {
	s.user = nil
	if err := s.cluster.Logout(ctx); err != nil {
		return nil, err
	}
	return "Logout successful", nil
}

// userListCommand is `user list`. It needs no login.
type userListCommand struct{}

type userList struct {
	Users []listedUser `json:"users"`
}

type listedUser struct {
	Username        string        `json:"username"`
	Role            hsmproto.Role `json:"role"`
	Locked          string        `json:"locked"`
	Mfa             []strategy    `json:"mfa"`
	Quorum          []strategy    `json:"quorum"`
	ClusterCoverage string        `json:"cluster-coverage"`
}

// strategy is a public key that a user registered for MFA or quorum authentication.
type strategy struct {
	Strategy string `json:"strategy"`
	Status   string `json:"status"`
}

func (*userListCommand) run(ctx context.Context, s *session) (any, error) {
	users, err := s.listUsers(ctx)
	return userList{users}, err
}

func (s *session) listUsers(ctx context.Context) ([]listedUser, error) {
	reply, err := s.cluster.Users(ctx)
	if err != nil {
		return nil, err
	}
	quorum, err := s.cluster.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]listedUser, len(reply.Users))
	for i, user := range reply.Users {
		list[i] = listedUser{
			Username:        user.Name,
			Role:            user.Role,
			Locked:          reply.Locked(user),
			Mfa:             strategies(quorum.MFA, user.Name),
			Quorum:          strategies(quorum.Registered, user.Name),
			ClusterCoverage: coverageFull, // users are replicated with every change
		}
	}
	return list, nil
}

type userCreateCommand struct {
	identity
	Password *string `placeholder:"PASSWORD" help:"The new password (default: prompt twice)."`
	approvalOption
}

func (*userCreateCommand) needsLogin() {}

func (u *userCreateCommand) run(ctx context.Context, s *session) (any, error) {
	request, err := u.request(u.approvalOption)
	if err != nil {
		return nil, err
	}
	return s.setPassword(ctx, hsmproto.OpCreateUser, request, u.Password)
}

// request returns the request to change this user.
func (i identity) request(o approvalOption) (hsmproto.UserRequest, error) {
	approval, err := o.approval()
	return hsmproto.UserRequest{User: i.Username, Role: i.role(), Approval: approval}, err
}

// setPassword sends a request with the new password from an option or the prompts.
func (s *session) setPassword(ctx context.Context, op hsmproto.Op, request hsmproto.UserRequest, option *string) (any, error) {
	password, err := s.newPassword(ctx, option)
	if err != nil {
		return nil, err
	}
	defer password.Wipe()
	request.Password = password.Expose()
	if request.DeregisterQuorum {
		defer s.watchApprovers(ctx)()
	}
	return userResult(s.cluster.ChangeUser(ctx, op, request))
}

type userDeleteCommand struct {
	identity
	approvalOption
}

func (*userDeleteCommand) needsLogin() {}

func (u *userDeleteCommand) run(ctx context.Context, s *session) (any, error) {
	request, err := u.request(u.approvalOption)
	if err != nil {
		return nil, err
	}
	defer s.watchApprovers(ctx)()
	return userResult(s.cluster.ChangeUser(ctx, hsmproto.OpDeleteUser, request))
}

type changePasswordCommand struct {
	identity
	Password         *string `placeholder:"PASSWORD" help:"The new password (default: prompt twice)."`
	DeregisterMFA    bool    `name:"deregister-mfa" help:"Also remove the user's MFA."`
	DeregisterQuorum bool    `help:"Also remove the public key that the user has registered for quorum authentication."`
	approvalOption
}

func (*changePasswordCommand) needsLogin() {}

func (u *changePasswordCommand) run(ctx context.Context, s *session) (any, error) {
	request, err := u.request(u.approvalOption)
	if err != nil {
		return nil, err
	}
	if u.DeregisterMFA {
		return s.changeMFA(ctx, hsmproto.ChangeMFARequest{UserRequest: request, ChangeQuorum: u.DeregisterQuorum}, u.Password, nil)
	}
	request.DeregisterQuorum = u.DeregisterQuorum
	return s.setPassword(ctx, hsmproto.OpChangePassword, request, u.Password)
}

func userResult(reply hsmproto.UserReply, err error) (any, error) {
	return userAnswer{reply.User, reply.Role}, err
}
