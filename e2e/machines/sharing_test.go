//go:build long

package machines

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/operator"
	"keyward/internal/services/network/ec2client"
)

// TestFiveNodes shares a key store among three machines and two nodes without HSMs.
func TestFiveNodes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.awaitSessions(3, s.Nodes...)
	before, _ := s.logins()
	s.Join("")
	s.Join("")
	s.shareKeys()
	if after, _ := s.logins(); after-before != 2*3 {
		t.Errorf("%d logins instead of one for each new node and HSM", after-before)
	}
	s.changePasswordBehindNodes()
	s.giveWrongPassword()
}

// logins counts the logins of kmsuser in the HSMs' audit logs.
func (s *site) logins() (accepted, failed int) {
	s.Helper()
	for _, h := range s.Cluster().Hsms {
		for in := (operator.GetHsmAuditLogInput{HsmId: h.HsmId}); ; {
			var out operator.GetHsmAuditLogOutput
			s.Must(operatorclient.New(s.Nodes[0].Config()).Call(s.Context(), "GetHsmAuditLog", &in, &out))
			for _, e := range out.Entries {
				if e.Opcode == hsmproto.AuditLogin && e.User == "kmsuser" {
					accepted, failed = accepted+1-min(e.Failed, 1), failed+e.Failed
				}
			}
			if in.NextToken = out.NextToken; in.NextToken == nil {
				break
			}
		}
	}
	return accepted, failed
}

// shareKeys uses new keys through all nodes at once.
func (s *site) shareKeys() {
	s.awaitSessions(3, s.Nodes...)
	end := s.keepUsing(s.Nodes...)
	defer end()
	long := time.After(choose(0, 10*time.Minute))
	for n := range choose(10, 200) {
		key := s.MustCreate(s.Nodes[n%len(s.Nodes)])
		for _, other := range s.Nodes {
			s.Must(s.Use(other.KMS(), key))
		}
	}
	<-long
}

// changePasswordBehindNodes cuts all nodes off from the HSMs by the security group, changes the password of kmsuser, and lets them return.
func (s *site) changePasswordBehindNodes() {
	group := *s.Cluster().SecurityGroup
	change := func(action string) {
		s.Must(ec2client.New(s.Nodes[4].Config()).Call(s.Context(), action, ec2client.Parameters{
			"GroupId": group, "IpPermissions.1.IpProtocol": "tcp", "IpPermissions.1.FromPort": "2223", "IpPermissions.1.ToPort": "2225",
			"IpPermissions.1.Groups.1.GroupId": group,
		}, nil))
	}
	change("RevokeSecurityGroupIngress")
	// Only the poll that finds this change closes connections. TestCheckConnections in package network shows that it does so at once.
	for _, n := range s.Nodes {
		s.Await("a node to close its connections", func() bool { return strings.Count(n.Log(), "the network no longer allows") >= 3 })
	}
	s.SetPassword("password1")
	change("AuthorizeSecurityGroupIngress")
	for _, n := range s.Nodes {
		s.Await("a node to try its password", func() bool { return strings.Contains(n.Log(), "the password has changed") })
	}
	if _, failed := s.logins(); failed != 0 {
		s.Errorf("old passwords cost %d logins", failed)
	}
}

func (s *site) giveWrongPassword() {
	s.Disconnect()
	s.Connect("password2")
	s.AwaitStore(types.ConnectionStateTypeFailed)
	s.Disconnect()
	s.Connect("password1")
	s.AwaitUse("with the right password")
	if _, failed := s.logins(); failed != 1 {
		s.Errorf("a wrong password cost %d logins", failed)
	}
}
