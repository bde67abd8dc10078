package cloudhsmcli

import (
	"context"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// replicateUserCommand is `user replicate` (CloudHSM User Guide, "Replicate a user with CloudHSM CLI"). AWS's has no --approval.
type replicateUserCommand struct {
	identity
	clones
	approvalOption
}

func (c *replicateUserCommand) run(ctx context.Context, s *session) (any, error) {
	source, destination, err := c.sessions(ctx, s)
	if err != nil {
		return nil, err
	}
	approval, err := c.approval()
	if err != nil {
		return nil, err
	}
	ticket, err := destination.cluster.Ticket(ctx)
	if err != nil {
		return nil, err
	}
	record, err := source.cluster.ExportUser(ctx, hsmproto.ExportUserRequest{User: c.Username, Role: c.role(), Ticket: ticket})
	if hsmproto.IsCode(err, hsmproto.CodeLocked) {
		return nil, failure("The user is locked on the source cluster. Unlock the user there with user change-password")
	}
	if err != nil {
		return nil, err
	}
	defer destination.watchApprovers(ctx)()
	inserted, err := destination.cluster.InsertUser(ctx, record, approval)
	switch {
	case hsmproto.IsCode(err, hsmproto.CodeBadCiphertext):
		return nil, textNoClones
	case hsmproto.IsCode(err, hsmproto.CodeUserExists):
		return nil, failure("User replicate failed: this user exists on the destination cluster and is locked or has " +
			"a different role, password or public key. Delete the user there, and repeat the command")
	case err != nil:
		return nil, err
	}
	users, err := destination.listUsers(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(users, func(u listedUser) bool { return u.Username == inserted.User })
	if i < 0 {
		return nil, failure("The user was replicated, but has been deleted since")
	}
	return object{{"user", users[i]}, {"message", "Successfully replicated user"}}, nil
}
