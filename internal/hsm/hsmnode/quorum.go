package hsmnode

import (
	"context"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const nonceSize = 16 // bytes that make a token unique

// stamp adds the time to a request's approval, because the machine has no clock.
func stamp(a *hsmproto.Approval) *hsmstate.Approval {
	if a == nil {
		return nil
	}
	return &hsmstate.Approval{Approval: *a, Now: time.Now().Unix()}
}

func (c *client) quorum(g *group) (any, error) {
	var reply hsmproto.QuorumReply
	g.state.read(func(m *hsmstate.Machine) { reply = m.Quorum() })
	return reply, nil
}

func (c *client) keyApprovers(_ context.Context, q *hsmproto.KeyApproversRequest) (any, error) {
	var reply hsmproto.KeyApproversReply
	c.node.group.Load().state.read(func(m *hsmstate.Machine) { reply = m.KeyApprovers(q.After) })
	return reply, nil
}

func (c *client) registerKey(ctx context.Context, q *hsmproto.RegisterKeyRequest) (any, error) {
	return c.userResult(c.propose(ctx, &hsmstate.RegisterKey{
		Session: c.id(), PublicKey: q.PublicKey, Data: q.Data, Signature: q.Signature, Approval: stamp(q.Approval),
	}))
}

func (c *client) generateToken(ctx context.Context, q *hsmproto.GenerateTokenRequest) (any, error) {
	result, err := c.propose(ctx, &hsmstate.GenerateToken{
		Session: c.id(), Service: q.Service, Key: q.Key, Lasting: q.Lasting,
		Cluster: c.node.vault.get().ClusterID, Nonce: random(nonceSize), Now: time.Now().Unix(),
	})
	return result.Token, err
}

func (c *client) listTokens(g *group) (any, error) {
	var reply hsmproto.ListTokensReply
	var refusal *hsmproto.Error
	g.state.read(func(m *hsmstate.Machine) { reply.Tokens, refusal = m.Tokens(c.id(), time.Now().Unix()) })
	if refusal != nil {
		return nil, refusal
	}
	return reply, nil
}

func (c *client) deleteTokens(ctx context.Context, q *hsmproto.DeleteTokensRequest) (any, error) {
	_, err := c.propose(ctx, &hsmstate.DeleteTokens{Session: c.id(), All: q.All})
	return hsmproto.Empty{}, err
}

func (c *client) setQuorum(ctx context.Context, q *hsmproto.SetQuorumRequest) (any, error) {
	_, err := c.propose(ctx, &hsmstate.SetQuorum{Session: c.id(), Service: q.Service, Value: q.Value, Approval: stamp(q.Approval)})
	return hsmproto.Empty{}, err
}

func (c *client) setTimeouts(ctx context.Context, q *hsmproto.Timeouts) (any, error) {
	_, err := c.propose(ctx, &hsmstate.SetTimeouts{Session: c.id(), Timeouts: *q})
	return hsmproto.Empty{}, err
}
