package keystore

import (
	"context"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore/connection"
)

// attempt is the asynchronous part of ConnectCustomKeyStore (AWS KMS Developer Guide, "Connect an AWS CloudHSM key
// store"). The first step that fails ends it and determines the ConnectionErrorCode.
type attempt struct {
	m      *Manager
	record *Record
	pool   Pool

	password  secret.Bytes // current password of kmsuser
	version   uint64       // of the password that the HSMs accepted last
	candidate secret.Bytes // password that an interrupted rotation may have set, or empty
	inherited bool         // the candidate is from an earlier attempt
	// dropCandidate is set once the HSMs have rejected the candidate in the record.
	dropCandidate bool
}

func (a *attempt) run(ctx context.Context) error {
	defer a.wipe()
	steps := []func(context.Context) error{
		a.checkHsms, a.checkSubnets, a.attachNetwork, a.connectPool, a.findUser, a.openPasswords, a.firstLogin, a.rotate,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) wipe() {
	a.password.Wipe()
	a.candidate.Wipe()
}

// checkHsms requires an existing cluster with an active HSM.
func (a *attempt) checkHsms(ctx context.Context) error {
	c, err := a.m.clusters.Cluster(ctx, a.record.Scope, a.record.ClusterID)
	switch {
	case errors.Is(err, fault.ErrNotFound):
		return connection.Failure(types.ConnectionErrorCodeTypeClusterNotFound, "the cluster does not exist")
	case err != nil:
		return err
	case !c.Serving || len(c.Hsms) == 0:
		return connection.Failure(types.ConnectionErrorCodeTypeInsufficientCloudhsmHsms, "the cluster has no active HSM")
	}
	return nil
}

func (a *attempt) checkSubnets(ctx context.Context) error {
	return a.m.clusters.Subnets(ctx, a.record.Scope, a.record.ClusterID)
}

// attachNetwork creates the store's network interfaces.
func (a *attempt) attachNetwork(ctx context.Context) error {
	if a.m.network == nil {
		return nil
	}
	return a.m.network.Attach(ctx, a.record.Scope, a.record.ID, a.record.ClusterID)
}

// connectPool connects to the HSMs and verifies their certificates against the trust anchor.
func (a *attempt) connectPool(ctx context.Context) error { return a.m.retry(ctx, a.pool.Connect) }

// findUser requires a crypto user named kmsuser. Users of that name with another role do not count.
func (a *attempt) findUser(ctx context.Context) error {
	var listed hsmproto.ListUsersReply
	err := a.m.retry(ctx, func(ctx context.Context) (err error) {
		listed, err = a.pool.Users(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(listed.Users, func(u hsmproto.User) bool {
		return u.Name == kmsuser && u.Role == hsmproto.RoleCryptoUser
	}) {
		return connection.Failure(types.ConnectionErrorCodeTypeUserNotFound, "the cluster has no crypto user kmsuser")
	}
	return nil
}

func (a *attempt) openPasswords(context.Context) (err error) {
	if a.password, err = openPassword(a.m.sealer, a.record.ID, a.record.Password); err != nil {
		return err
	}
	a.version = a.record.PasswordVersion
	a.candidate, err = openPassword(a.m.sealer, a.record.ID, a.record.Candidate)
	return err
}

// firstLogin logs in as kmsuser with exclusive use of the account. If the HSMs reject both passwords, it marks the
// candidate for removal. The next attempt then costs one failed login instead of two, which matters because HSMs lock a
// user after five.
func (a *attempt) firstLogin(ctx context.Context) error {
	took, err := a.logIn(ctx)
	if err != nil {
		a.dropCandidate = hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials)
		return err
	}
	if took {
		a.password.Wipe()
		a.password, a.candidate = a.candidate, secret.Bytes{}
	}
	a.inherited = !a.candidate.Empty()
	return nil
}

// logIn tries the candidate, if there is one, and then the password. It reports whether the candidate was accepted. Any error except a wrong
// password ends the login. Each password is sent once, unless another process may have set the candidate between the two.
func (a *attempt) logIn(ctx context.Context) (candidate bool, err error) {
	if a.candidate.Empty() {
		return false, a.offer(ctx, a.password, a.version)
	}
	if err = a.offer(ctx, a.candidate, 0); !hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials) {
		return err == nil, err
	}
	if err = a.offer(ctx, a.password, a.version); !hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials) || a.m.shared == nil {
		return false, err
	}
	err = a.offer(ctx, a.candidate, 0)
	return err == nil, err
}

func (a *attempt) offer(ctx context.Context, password secret.Bytes, version uint64) error {
	return a.m.retry(ctx, func(ctx context.Context) error {
		reply, err := a.pool.Login(ctx, hsmclient.Credentials{
			User: kmsuser, Role: hsmproto.RoleCryptoUser, Password: password, Exclusive: true, PasswordVersion: version,
		})
		if err == nil {
			a.version = reply.PasswordVersion
		}
		return err
	})
}

// refusedPassword reports whether the HSMs rejected the password. Sending it again could lock the user.
func refusedPassword(err error) bool {
	return hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials) || hsmproto.IsCode(err, hsmproto.CodeLocked)
}
