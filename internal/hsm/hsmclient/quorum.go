package hsmclient

import (
	"context"

	"keyward/internal/hsm/hsmproto"
)

// Quorum returns the settings of quorum authentication. It needs no login.
func (c *Cluster) Quorum(ctx context.Context) (reply hsmproto.QuorumReply, err error) {
	err = c.call(ctx, needConn, hsmproto.OpQuorum, hsmproto.Empty{}, &reply)
	return reply, err
}

// KeyApprovers returns the approvers of all keys that have a quorum. It needs no login.
func (c *Cluster) KeyApprovers(ctx context.Context) (all []hsmproto.KeyApprovers, err error) {
	for after := uint64(0); ; after = all[len(all)-1].Reference {
		var page hsmproto.KeyApproversReply
		if err := c.call(ctx, needConn, hsmproto.OpKeyApprovers, &hsmproto.KeyApproversRequest{After: after}, &page); err != nil || len(page.Keys) == 0 {
			return all, err
		}
		all = append(all, page.Keys...)
	}
}

// RegisterKey registers the public key of the user that is logged in. Refusals: QUORUM, BAD_REQUEST. It may return ErrAmbiguous.
func (c *Cluster) RegisterKey(ctx context.Context, request hsmproto.RegisterKeyRequest) (reply hsmproto.UserReply, err error) {
	err = c.callOnce(ctx, needLogin, hsmproto.OpRegisterKey, &request, &reply)
	return reply, err
}

// GenerateToken generates a token. Unless it is lasting, it ends with this client's login. The key is zero for the admins' services. Refusals:
// PERMISSION, QUORUM, KEY_NOT_FOUND. It may return ErrAmbiguous.
func (c *Cluster) GenerateToken(ctx context.Context, request hsmproto.GenerateTokenRequest) (reply hsmproto.TokenReply, err error) {
	err = c.callOnce(ctx, needLogin, hsmproto.OpGenerateToken, &request, &reply)
	return reply, err
}

// Tokens lists the active tokens of all users.
func (c *Cluster) Tokens(ctx context.Context) ([]hsmproto.Token, error) {
	var reply hsmproto.ListTokensReply
	err := c.call(ctx, needLogin, hsmproto.OpListTokens, hsmproto.Empty{}, &reply)
	return reply.Tokens, err
}

// DeleteTokens deletes the tokens of the user that is logged in, or all tokens. Refusals: PERMISSION. It may return ErrAmbiguous.
func (c *Cluster) DeleteTokens(ctx context.Context, all bool) error {
	return c.callOnce(ctx, needLogin, hsmproto.OpDeleteTokens, &hsmproto.DeleteTokensRequest{All: all}, nil)
}

// SetQuorum sets the value of one of the admins' services. approval may be nil. Refusals: PERMISSION, QUORUM. It may return ErrAmbiguous.
func (c *Cluster) SetQuorum(ctx context.Context, service hsmproto.Service, value int, approval *hsmproto.Approval) error {
	return c.callOnce(ctx, needLogin, hsmproto.OpSetQuorum, &hsmproto.SetQuorumRequest{Service: service, Value: value, Approval: approval}, nil)
}

// SetTimeouts sets the lifetimes of later tokens. Refusals: PERMISSION, BAD_REQUEST. It may return ErrAmbiguous.
func (c *Cluster) SetTimeouts(ctx context.Context, timeouts hsmproto.Timeouts) error {
	return c.callOnce(ctx, needLogin, hsmproto.OpSetTimeouts, &timeouts, nil)
}
