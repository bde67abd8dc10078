package cloudhsmcli

import (
	"context"
	"crypto/sha256"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

type quorumCommands struct {
	TokenSign tokenSignCommands `cmd:"" name:"token-sign" help:"Manage tokens, which approvers sign with their private keys."`
}

type tokenSignCommands struct {
	Generate         generateTokenCommand `cmd:"" help:"Write a quorum token to a file for approvers to sign."`
	List             listTokensCommand    `cmd:"" help:"List the active tokens."`
	Delete           deleteTokensCommand  `cmd:"" help:"Delete tokens."`
	ListQuorumValues listValuesCommand    `cmd:"" name:"list-quorum-values" help:"Show how many admins must approve the commands of each service."`
	ListApprovers    listApproversCommand `cmd:"" name:"list-approvers" help:"List the eligible approvers for each admin service and each key with a quorum."`
	SetQuorumValue   setValueCommand      `cmd:"" name:"set-quorum-value" help:"Set how many admins must approve the commands of a service."`
	ListTimeouts     listTimeoutsCommand  `cmd:"" name:"list-timeouts" help:"Show the lifetimes of tokens."`
	SetTimeout       setTimeoutCommand    `cmd:"" name:"set-timeout" help:"Set the lifetimes of new tokens."`
}

type changeQuorumCommands struct {
	TokenSign struct {
		Register registerCommand `cmd:"" help:"Register the public key with which you approve tokens."`
	} `cmd:"" name:"token-sign" help:"Manage your key for signing tokens."`
}

// serviceRegistration is not a service of the HSMs: its tokens need no login, and do not end.
const serviceRegistration = "registration"

type generateTokenCommand struct {
	Service string   `required:"" enum:"user,quorum,cluster,registration,key-usage,key-management" placeholder:"SERVICE" help:"The service: user, quorum, cluster, registration, key-usage or key-management."`
	Token   string   `required:"" type:"value" placeholder:"FILE" help:"The output file."`
	Filter  []string `sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key. Applies to the key-usage and key-management services."`
}

type pathAnswer struct {
	Path string `json:"path"`
}

func (g *generateTokenCommand) run(ctx context.Context, s *session) (any, error) {
	service := hsmproto.Service(g.Service)
	switch {
	case service.ForKeys() != (len(g.Filter) > 0):
		return nil, failure("The services key-usage and key-management need --filter, and the others do not accept it")
	case service == serviceRegistration:
		data := hsmproto.NewRegistration()
		digest := sha256.Sum256(data)
		return pathAnswer{g.Token}, writeTokenFile(g.Token, challengeFile{tokenFileVersion, []challenge{{ApprovalData: data, Unsigned: digest[:]}}})
	case s.user == nil:
		return nil, textNotLoggedIn
	}
	return pathAnswer{g.Token}, g.generate(ctx, s, service)
}

func (g *generateTokenCommand) generate(ctx context.Context, s *session, service hsmproto.Service) (err error) {
	file := newApprovalFile(service)
	var key hsmproto.Key
	if service.ForKeys() {
		if key, err = s.findOne(ctx, g.Filter); err != nil {
			return err
		}
		file.Service, file.KeyReference = g.Service, reference(key.Reference)
	}
	request := hsmproto.GenerateTokenRequest{Service: service, Key: key.Reference, Lasting: s.single} // a single command's login ends at once
	token, err := s.cluster.GenerateToken(ctx, request)
	if err != nil {
		return err
	}
	file.ApprovalData, file.Token = token.Data, token.Digest()
	return writeTokenFile(g.Token, file)
}

type listTokensCommand struct{}

type tokenList struct {
	Tokens []any `json:"tokens"`
}

type adminToken struct {
	Username          string           `json:"username"`
	Service           hsmproto.Service `json:"service"`
	ApprovalsRequired int              `json:"approvals-required"`
	NumberOfApprovals int              `json:"number-of-approvals"` // always 0: signatures reach the HSMs only when the token is spent
	TimeoutSeconds    int              `json:"token-timeout-seconds"`
	ClusterCoverage   string           `json:"cluster-coverage"`
}

// keyTokens counts the tokens of one user for one service and key.
type keyTokens struct {
	Username     string           `json:"username"`
	Service      hsmproto.Service `json:"service"`
	KeyReference string           `json:"key-reference"`
	Count        int              `json:"minimum-token-count"`
}

func (*listTokensCommand) needsLogin() {}

func (*listTokensCommand) run(ctx context.Context, s *session) (any, error) {
	tokens, err := s.cluster.Tokens(ctx)
	list, groups := tokenList{Tokens: []any{}}, make(map[keyTokens]*keyTokens)
	for _, t := range tokens {
		if t.Service.ForAdmins() {
			list.Tokens = append(list.Tokens, adminToken{t.User, t.Service, t.Approvals, 0, t.Seconds, coverageFull})
			continue
		}
		group := keyTokens{Username: t.User, Service: t.Service, KeyReference: reference(t.Key)}
		if groups[group] == nil {
			groups[group] = new(group)
			list.Tokens = append(list.Tokens, groups[group])
		}
		groups[group].Count++
	}
	return list, err
}

type deleteTokensCommand struct {
	Scope string `required:"" enum:"user,all" placeholder:"SCOPE" help:"The tokens to delete: user (your own tokens) or all (every user's tokens; admins only)."`
}

func (*deleteTokensCommand) needsLogin() {}

func (d *deleteTokensCommand) run(ctx context.Context, s *session) (any, error) {
	return "Deletion of quorum token(s) successful", s.cluster.DeleteTokens(ctx, d.Scope == "all")
}

type listValuesCommand struct{}

type quorumValues struct {
	User    int `json:"user"`
	Quorum  int `json:"quorum"`
	Cluster int `json:"cluster"`
}

func (*listValuesCommand) run(ctx context.Context, s *session) (any, error) {
	q, err := s.cluster.Quorum(ctx)
	return quorumValues{q.Values[hsmproto.ServiceUser], q.Values[hsmproto.ServiceQuorum], q.Values[hsmproto.ServiceCluster]}, err
}

type setValueCommand struct {
	Service string `required:"" enum:"user,quorum,cluster" placeholder:"SERVICE" help:"The service: user, quorum or cluster."`
	Value   int    `required:"" placeholder:"N" help:"The number of admins who must approve, up to 8. It cannot exceed the number of admins who have registered a public key. Specify 1 to disable the quorum."`
	approvalOption
}

func (*setValueCommand) needsLogin() {}

func (v *setValueCommand) run(ctx context.Context, s *session) (any, error) {
	approval, err := v.approval()
	if err != nil {
		return nil, err
	}
	defer s.watchApprovers(ctx)()
	return "Set quorum value successful", s.cluster.SetQuorum(ctx, hsmproto.Service(v.Service), v.Value, approval)
}

type listTimeoutsCommand struct{}

type timeoutsAnswer struct {
	Generated int `json:"generated"`
	Approved  int `json:"approved"`
}

func (*listTimeoutsCommand) run(ctx context.Context, s *session) (any, error) {
	q, err := s.cluster.Quorum(ctx)
	return timeoutsAnswer(q.Timeouts), err
}

type setTimeoutCommand struct {
	Generated int `required:"" xor:"timeout" placeholder:"SECONDS" help:"The number of seconds allowed to sign and use a token, at most 86400."`
	Approved  int `required:"" xor:"timeout" placeholder:"SECONDS" help:"How long an approved token stays valid. This flag has no effect, because keyward approves and uses a token in a single step."`
}

func (*setTimeoutCommand) needsLogin() {}

func (t *setTimeoutCommand) run(ctx context.Context, s *session) (any, error) {
	return "Set token timeout successful", s.cluster.SetTimeouts(ctx, hsmproto.Timeouts{Generated: t.Generated, Approved: t.Approved})
}

type registerCommand struct {
	PublicKey   string `required:"" type:"value" placeholder:"FILE" help:"The PEM file with your public key: RSA with 2048 bits."`
	SignedToken string `required:"" type:"value" placeholder:"FILE" help:"The registration token, signed with your private key."`
	approvalOption
}

func (*registerCommand) needsLogin() {}

func (r *registerCommand) run(ctx context.Context, s *session) (any, error) {
	key, err := readPublicKey(r.PublicKey)
	if err != nil {
		return nil, err
	}
	var file challengeFile
	if err := readTokenFile(r.SignedToken, &file); err != nil {
		return nil, err
	}
	if len(file.Tokens) != 1 || len(file.Tokens[0].ApprovalData) == 0 {
		return nil, failf("%s is not a registration token. Generate one: quorum token-sign generate --service registration --token FILE", r.SignedToken)
	}
	approval, err := r.approval()
	if err != nil {
		return nil, err
	}
	defer s.watchApprovers(ctx)()
	return userResult(s.cluster.RegisterKey(ctx, hsmproto.RegisterKeyRequest{
		PublicKey: key, Data: file.Tokens[0].ApprovalData, Signature: file.Tokens[0].Signed, Approval: approval,
	}))
}

// strategies returns the member "mfa" or "quorum" of a user in `user list`.
func strategies(registered []string, user string) []strategy {
	if slices.Contains(registered, user) {
		return []strategy{{"token-sign", "enabled"}}
	}
	return []strategy{}
}
