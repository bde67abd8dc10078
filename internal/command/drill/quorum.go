package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
)

// approvers are the administrators whom the situation locked-with-quorum creates. The third is the spare.
var approvers = []string{"drill_alice", "drill_bob", "drill_carol"}

// rules say what the HSMs require of an administrator.
type rules struct {
	quorums map[string]int // by service
	Users   []hsmUser
}

type hsmUser struct {
	Username string
	Mfa      []json.RawMessage
}

func (r rules) has(name string) bool {
	return slices.ContainsFunc(r.Users, func(u hsmUser) bool { return u.Username == name })
}

// rules reads the rules of a cluster.
func (s *operatorShell) rules(ctx context.Context, clusterID string) (r rules, err error) {
	lines := []line{{text: "quorum token-sign list-quorum-values"}, {text: "user list"}}
	answers, err := s.shell(ctx, clusterID, nil, lines...)
	if err != nil {
		return r, err
	}
	if err := errors.Join(answers[0].err(lines[0].text), answers[1].err(lines[1].text)); err != nil {
		return r, err
	}
	err = errors.Join(json.Unmarshal(answers[0].Data, &r.quorums), json.Unmarshal(answers[1].Data, &r))
	return r, err
}

// requireSoleAdmin returns an error unless the password of admin is enough to repair the key store's cluster.
func (s *Site) requireSoleAdmin(ctx context.Context) error {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	r, err := s.cli.rules(ctx, *c.ClusterId)
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(slices.Collect(maps.Values(r.quorums)), func(value int) bool { return value > 1 }):
		return errors.New("drills cannot repair a cluster that requires quorum approval: set its quorum values to 1 first")
	case slices.ContainsFunc(r.Users, func(u hsmUser) bool { return u.Username == "admin" && len(u.Mfa) > 0 }):
		return errors.New("drills cannot log in with MFA to repair the cluster: disable MFA for admin first")
	}
	return nil
}

// lockWithQuorum lets user management need two approvals, and locks kmsuser.
func lockWithQuorum(ctx context.Context, s *Site, c types.Cluster) error {
	err := s.cli.asAdmin(ctx, *c.ClusterId, func(open *session) error {
		for _, name := range approvers {
			if err := errors.Join(open.appoint(s.cli.signer(name)), open.do(s.cli.loginAdmin())); err != nil {
				return err
			}
		}
		return open.do(setQuorum("user", 2))
	})
	if err != nil {
		return err
	}
	return s.cli.lock(ctx, *c.ClusterId, "")
}

func setQuorum(service string, value int) line {
	return line{text: terminal.Commandf("quorum token-sign set-quorum-value --service %s --value %d", service, value)}
}

// appoint creates an administrator, who logs in and registers a public key. Approvals need no password, so it is not kept.
func (s *session) appoint(user signer) error {
	if err := user.generate(); err != nil {
		return err
	}
	password := newPassword()
	defer password.Wipe()
	err := s.do(
		line{text: "user create --role admin --username " + user.name, typed: []secret.Bytes{password, password}},
		line{text: "login --role admin --username " + user.name, typed: []secret.Bytes{password}},
		line{text: "quorum token-sign generate --service registration --token " + terminal.Command(user.file("token"))},
	)
	if err != nil {
		return err
	}
	if err := user.prove(); err != nil {
		return err
	}
	return s.do(line{text: terminal.Commandf("user change-quorum token-sign register --public-key %s --signed-token %s", user.file("pub"), user.file("token"))})
}

// dismissApprovers sets all quorum values to 1, as before the drill, and deletes the approvers that exist.
func dismissApprovers(ctx context.Context, s *Site, c types.Cluster) error {
	r, err := s.cli.rules(ctx, *c.ClusterId)
	for _, service := range slices.Sorted(maps.Keys(r.quorums)) {
		if err == nil && r.quorums[service] > 1 {
			err = s.cli.approved(ctx, *c.ClusterId, "quorum", setQuorum(service, 1))
		}
	}
	for _, name := range approvers {
		if err == nil && r.has(name) {
			err = s.cli.mustShell(ctx, *c.ClusterId, s.cli.loginAdmin(), line{text: "user delete --role admin --username " + name})
		}
	}
	if err != nil {
		return fmt.Errorf("removing the drill's approvers: %w", err)
	}
	return nil
}

// approved runs a command with the approvals of the drill's approvers.
func (s *operatorShell) approved(ctx context.Context, clusterID, service string, l line) error {
	token := filepath.Join(Dir(s.Data), service+".token")
	generate := line{text: terminal.Commandf("quorum token-sign generate --service %s --token %s", service, token)}
	l.text += " --approval " + terminal.Command(token)
	s.report("keyward cloudhsm-cli --cluster-id %s interactive", clusterID)
	s.report("  %s", terminal.Shell(s.loginAdmin().text))
	s.report("  %s", terminal.Shell(generate.text))
	return s.asAdmin(ctx, clusterID, func(open *session) error {
		if err := open.do(generate); err != nil {
			return err
		}
		if err := s.approveToken(token); err != nil {
			return err
		}
		s.report("  %s", terminal.Shell(l.text))
		return open.do(l)
	})
}

// approveToken lets two of the drill's approvers sign a token file.
func (s *operatorShell) approveToken(path string) error {
	for _, name := range approvers[:2] {
		if err := s.signer(name).approve(path); err != nil {
			return err
		}
	}

	s.report("  # %s and %s sign the token", approvers[0], approvers[1])
	return nil
}
