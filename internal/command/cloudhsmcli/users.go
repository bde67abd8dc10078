package cloudhsmcli

import (
	"context"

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
}

func (l *loginCommand) run(ctx context.Context, s *session) (any, error) {
	password, err := s.password(l.Password)
	if err != nil {
		return nil, err
	}
	defer password.Wipe()
	user, err := s.login(ctx, l.Username, l.role(), password)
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

// strategy is a public key that a user registered for MFA or quorum authentication. HSMs do not support these yet, so
// the lists are empty.
type strategy struct {
	Strategy string `json:"strategy"`
	Status   string `json:"status"`
}

func (*userListCommand) run(ctx context.Context, s *session) (any, error) {
	reply, err := s.cluster.Users(ctx)
	if err != nil {
		return nil, err
	}
	list := userList{Users: make([]listedUser, len(reply.Users))}
	for i, user := range reply.Users {
		list.Users[i] = listedUser{
			Username:        user.Name,
			Role:            user.Role,
			Locked:          reply.Locked(user),
			Mfa:             []strategy{},
			Quorum:          []strategy{},
			ClusterCoverage: coverageFull, // users are replicated with every change
		}
	}
	return list, nil
}

type userCreateCommand struct {
	identity
	Password *string `placeholder:"PASSWORD" help:"The new password (default: prompt twice)."`
}

func (*userCreateCommand) needsLogin() {}

func (u *userCreateCommand) run(ctx context.Context, s *session) (any, error) {
	password, err := s.newPassword(u.Password)
	if err != nil {
		return nil, err
	}
	defer password.Wipe()
	return userResult(s.cluster.CreateUser(ctx, u.Username, u.role(), password))
}

type userDeleteCommand struct{ identity }

func (*userDeleteCommand) needsLogin() {}

func (u *userDeleteCommand) run(ctx context.Context, s *session) (any, error) {
	return userResult(s.cluster.DeleteUser(ctx, u.Username, u.role()))
}

type changePasswordCommand struct {
	identity
	Password *string `placeholder:"PASSWORD" help:"The new password (default: prompt twice)."`
}

func (*changePasswordCommand) needsLogin() {}

func (u *changePasswordCommand) run(ctx context.Context, s *session) (any, error) {
	password, err := s.newPassword(u.Password)
	if err != nil {
		return nil, err
	}
	defer password.Wipe()
	return userResult(s.cluster.ChangePassword(ctx, u.Username, u.role(), password))
}

func userResult(reply hsmproto.UserReply, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return userAnswer{reply.User, reply.Role}, nil
}
