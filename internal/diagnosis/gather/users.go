package gather

import (
	"context"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
)

// readUsers reads the users and the rules of the HSMs. If they refuse CloudHSM CLI without a client certificate, keyward reads both with its own.
func (g *gatherer) readUsers(ctx context.Context, s *diagnosis.Store) {
	cluster := s.Cluster.Value
	if g.HSMs == nil {
		listed := g.listHsmUsers(ctx, cluster)
		if s.Users = derive(listed, listed.Value.users()); listed.Known() {
			s.Rules = derive(listed, listed.Value.rules())
			s.Rules.Value.Enforced = listed.Value.MtlsEnforced
		}
		return
	}

	s.Users = read(ctx, "cloudhsm-cli user list", func(ctx context.Context) ([]diagnosis.User, error) { return g.HSMs.Users(ctx, cluster) })
	if s.Users.Known() {
		s.Rules = read(ctx, "cloudhsm-cli quorum and mtls", func(ctx context.Context) (diagnosis.Rules, error) { return g.HSMs.Rules(ctx, cluster) })
		return
	}
	if !s.Users.Missing.Uncertified {
		return
	}
	if listed := g.listHsmUsers(ctx, cluster); listed.Known() {
		s.Users = diagnosis.Fact[[]diagnosis.User]{Value: listed.Value.users(), Source: listed.Source, At: listed.At}
		s.Rules = diagnosis.Fact[diagnosis.Rules]{Value: listed.Value.rules(), Source: listed.Source, At: listed.At}
	}
	s.Rules.Value.Enforced = true
}

// hsmUsers is the output of the operation ListHsmUsers.
type hsmUsers struct {
	Users []struct {
		Username, Role, Locked string
		LockedOn               []string
		Mfa, Approves          bool
	}
	QuorumValues     struct{ User, Quorum, Cluster int }
	MtlsEnforced     bool
	KeysWithoutSpare []diagnosis.KeyQuorum
	TrustAnchors     []diagnosis.Anchor
}

// listHsmUsers calls ListHsmUsers. Like readLogs, it only works with keyward.
func (g *gatherer) listHsmUsers(ctx context.Context, c *hsmtypes.Cluster) diagnosis.Fact[hsmUsers] {
	return callKeyward[hsmUsers](ctx, g, "ListHsmUsers", &struct{ ClusterId *string }{c.ClusterId})
}

func (h hsmUsers) users() (all []diagnosis.User) {
	for _, u := range h.Users {
		all = append(all, diagnosis.User{Name: u.Username, Role: u.Role, Locked: u.Locked, LockedOn: u.LockedOn, MFA: u.Mfa, Approves: u.Approves, Coverage: "full"})
	}
	return all
}

func (h hsmUsers) rules() diagnosis.Rules {
	values := map[string]int{"user": h.QuorumValues.User, "quorum": h.QuorumValues.Quorum, "cluster": h.QuorumValues.Cluster}
	return diagnosis.Rules{Quorums: values, Anchors: h.TrustAnchors, Keys: h.KeysWithoutSpare}
}
