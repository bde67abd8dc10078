package hsmclient

import (
	"context"
	"fmt"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// Signer signs one SHA-256 digest for each HSM with a user's key for MFA. It may wait for a person.
type Signer func(digests [][]byte) (Proof, error)

// Proof is the result of a Signer.
type Proof struct {
	Signatures [][]byte // in the order of the digests
	PublicKey  []byte   // SubjectPublicKeyInfo; only ChangeMFA needs it
}

// challenge has a challenge of each connection signed. It returns the connections whose HSMs have sent one, in the order of the signatures.
func (c *Cluster) challenge(ctx context.Context, links []*link, sign Signer) (challenged []*link, _ Proof, _ error) {
	var digests [][]byte
	var reasons []reason
	for _, l := range links {
		var reply hsmproto.RandomReply
		switch err := l.conn.Call(ctx, hsmproto.OpChallenge, hsmproto.Empty{}, &reply); {
		case err == nil:
			challenged, digests = append(challenged, l), append(digests, reply.Data)
		case IsTransient(err):
			reasons = append(reasons, reason{l.member.address, err})
		default:
			return nil, Proof{}, err
		}
	}
	if len(challenged) == 0 {
		return nil, Proof{}, unreachable(reasons)
	}
	proof, err := sign(digests)
	if err == nil && len(proof.Signatures) != len(digests) {
		err = fmt.Errorf("hsmclient: %d signatures for %d challenges", len(proof.Signatures), len(digests))
	}
	return challenged, proof, err
}

// ChangeMFA sets a user's password like ChangePassword, and the key for MFA that sign has. If sign is nil, it removes MFA. It sets the
// request's version, public key and signature.
func (c *Cluster) ChangeMFA(ctx context.Context, request hsmproto.ChangeMFARequest, sign Signer) (reply hsmproto.UserReply, err error) {
	links, err := c.awaitLinks(ctx, needLogin)
	if err != nil {
		return reply, err
	}
	var proof Proof
	if sign != nil {
		if links, proof, err = c.challenge(ctx, links, sign); err != nil {
			return reply, err
		}
	}
	release, err := c.acquire(ctx)
	if err != nil {
		return reply, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, c.timing.change)
	defer cancel()
	var reasons []reason
	for i, l := range links { // some may have been lost during the signing
		var now hsmproto.InfoReply
		if err := l.conn.Call(ctx, hsmproto.OpInfo, hsmproto.Empty{}, &now); err != nil {
			reasons = append(reasons, reason{l.member.address, err})
			continue
		}
		request.Version = now.Version
		if sign != nil {
			request.PublicKey, request.Signature = proof.PublicKey, proof.Signatures[i]
		}
		err = markAmbiguous(l.conn.Call(ctx, hsmproto.OpChangeMFA, &request, &reply))
		c.notePassword(request.User, request.Role, secret.New(request.Password), 0, err)
		return reply, err
	}
	return reply, unreachable(reasons)
}
