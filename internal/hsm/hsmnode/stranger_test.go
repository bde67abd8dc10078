package hsmnode

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// TestRefusedCommandsStayOutOfTheLog checks that refused commands are not replicated, so that clients without a login
// cannot fill the disks of all HSMs.
func TestRefusedCommandsStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	cu := p.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	long := strings.Repeat("x", 2000)
	before, quorum := p.logged(), quorumRequests()
	const rounds = 20
	for range rounds {
		stranger := p.client()
		for _, c := range []*user{stranger, cu} {
			for _, op := range []hsmproto.Op{hsmproto.OpCreateUser, hsmproto.OpDeleteUser, hsmproto.OpChangePassword} {
				q := hsmproto.UserRequest{User: long, Role: hsmproto.RoleAdmin, Password: []byte(userPassword)}
				if err := c.call(op, q, nil); err == nil {
					t.Fatalf("operation %d succeeded", op)
				}
			}
			if err := c.call(hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: 1}, nil); err == nil {
				t.Fatal("a key that does not exist was deleted")
			}
		}
		for _, q := range quorum {
			refused(t, stranger.call(q.op, q.message, nil), hsmproto.CodeNotLoggedIn)
		}
		err := cu.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Label: long, Length: 32, MinHsms: 1}, nil)
		refused(t, err, hsmproto.CodeBadRequest)
	}
	if entries := p.logged() - before; entries >= rounds {
		t.Errorf("%d entries were logged", entries)
	}
}

// logged returns the index of the newest entry in the replicated log.
func (p *process) logged() uint64 {
	p.fleet.t.Helper()
	return p.until("ready", joined).LastIndex
}

// TestRequestsOfStrangersAreLimited checks that requests of clients without a login share a rate, except for the first
// ones of each connection.
func TestRequestsOfStrangersAreLimited(t *testing.T) {
	t.Parallel()
	const requests = 500
	p := newCluster(t, 1, "cu").hsms[0]
	c := p.client()
	began := time.Now()
	for range requests {
		c.must(hsmproto.OpInfo, hsmproto.Empty{}, nil)
	}
	least := (requests - freeCalls - 1) * time.Second / strangerRate
	if took := time.Since(began); took < least {
		t.Errorf("%d requests took %v, which should take at least %v", requests, took, least)
	}
}
