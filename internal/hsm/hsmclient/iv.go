package hsmclient

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// IV is an IV of AES-GCM that an HSM has chosen before it gets the plaintext. Only this HSM accepts it, and only once.
type IV struct {
	hsmproto.CryptReply
	issuer *link
}

// IssueIV returns an IV for a key.
func (c *Cluster) IssueIV(ctx context.Context, reference uint64) (*IV, error) {
	iv := new(IV)
	if err := c.call(ctx, needLogin, hsmproto.OpIssueIV, &hsmproto.CryptRequest{Reference: reference}, iv); err != nil {
		return nil, err
	}
	if len(iv.Data) != hsmproto.GCMIVSize {
		return nil, fmt.Errorf("hsmclient: an HSM issued an IV of %d bytes", len(iv.Data))
	}
	return iv, nil
}

// EncryptWith is Encrypt with AES-GCM and an issued IV. It fails if the IV's HSM is lost: no other one can know whether the IV was used.
func (c *Cluster) EncryptWith(ctx context.Context, iv *IV, request hsmproto.CryptRequest) ([]byte, error) {
	if err := c.sessions.take(); err != nil {
		return nil, err
	}
	defer c.sessions.release()
	request.Mechanism, request.Data = hsmproto.MechanismAESGCMIssuedIV, slices.Concat(iv.Data, request.Data)
	defer clear(request.Data)
	var reply hsmproto.CryptReply
	err := iv.issuer.conn.Call(ctx, hsmproto.OpEncrypt, &request, &reply)
	if errors.Is(err, ErrNotLoggedIn) { // the next call renews the login, so the caller must not take it for ended
		iv.issuer.expireLogin()
		return nil, errors.New("hsmclient: the session has ended on the HSM that issued the IV")
	}
	return reply.Data, err
}
