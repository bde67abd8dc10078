package cloudhsmcli

import (
	"context"
	"errors"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// This file lets other commands share CloudHSM CLI's configuration, token files and messages.

// Connect connects to a configured cluster. The caller must close it.
func Connect(ctx context.Context, env Env, clusterID string) (*hsmclient.Cluster, error) {
	s := sessionFor(env, clusterID)
	err := s.connect(ctx)
	return s.cluster, Reword(err)
}

// Probe connects to a cluster once, without storing its CA certificate. It returns the errors of
// package hsmclient.
func Probe(ctx context.Context, env Env, clusterID, trustAnchor string) error {
	s := sessionFor(env, clusterID)
	defer s.close(ctx)

	var err error
	if s.target, err = s.resolve(ctx); err != nil {
		return err
	}
	s.target.TrustAnchor = trustAnchor
	return s.tryConnect(ctx)
}

// FindKey logs in with the credentials in env, and returns the key that a command with this filter
// would select. It returns nil unless exactly one key matches.
func FindKey(ctx context.Context, env Env, clusterID string, filter []string) (*hsmproto.Key, error) {
	wanted, err := parseFilter(filter)
	if err != nil {
		return nil, err
	}

	s := sessionFor(env, clusterID)
	defer s.close(ctx)
	if err := s.loginFromEnvironment(ctx); err != nil {
		return nil, Reword(err)
	}

	keys, total, err := s.findKeys(ctx, wanted, 0, 1)
	if err != nil || total != 1 || len(keys) != 1 {
		return nil, Reword(err)
	}
	return &keys[0], nil
}

func sessionFor(env Env, clusterID string) *session {
	env.setDefaults()
	return newSession(&env, globals{shellGlobals: shellGlobals{ClusterID: clusterID}})
}

// Reword replaces an error with the message that CloudHSM CLI would print for it.
func Reword(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(errorText(err))
}

// WriteApprovalRequest writes the token file that approvers sign.
func WriteApprovalRequest(path string, service hsmproto.Service, token hsmproto.TokenReply) error {
	file := newApprovalFile(service)
	file.ApprovalData = token.Data
	file.Token = token.Digest()
	return writeTokenFile(path, file)
}
