package hsmclient

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// Info returns the identity of each connected HSM, in the order of their addresses. It omits HSMs that were lost during
// the call or have not joined their cluster yet.
func (c *Cluster) Info(ctx context.Context) ([]hsmproto.InfoReply, error) {
	links, err := c.awaitLinks(ctx, needConn)
	if err != nil {
		return nil, err
	}
	var replies []hsmproto.InfoReply
	var reasons []reason
	for _, l := range links {
		var reply hsmproto.InfoReply
		switch err := l.conn.Call(ctx, hsmproto.OpInfo, hsmproto.Empty{}, &reply); {
		case err == nil:
			replies = append(replies, reply)
		case isLost(err), errors.Is(err, errUnavailable):
			reasons = append(reasons, reason{l.member.address, err})
		default:
			return nil, err
		}
	}
	if len(replies) == 0 {
		return nil, unreachable(reasons)
	}
	return replies, nil
}

// Users lists the cluster's users. It needs no login.
func (c *Cluster) Users(ctx context.Context) (hsmproto.ListUsersReply, error) {
	var reply hsmproto.ListUsersReply
	err := c.call(ctx, needConn, hsmproto.OpListUsers, hsmproto.Empty{}, &reply)
	return reply, err
}

// Activate sets the first password of the user admin. Refusals: ALREADY_ACTIVATED, BAD_PASSWORD. It may return
// ErrAmbiguous.
func (c *Cluster) Activate(ctx context.Context, password secret.Bytes) error {
	request := &hsmproto.ActivateRequest{Password: password.Expose()}
	return c.callOnce(ctx, needConn, hsmproto.OpActivate, request, nil)
}

// CreateUser creates a user on all HSMs. Refusals: NOT_LOGGED_IN, PERMISSION, USER_EXISTS, BAD_NAME, BAD_PASSWORD,
// TOO_MANY_USERS, CONFLICT. It may return ErrAmbiguous.
func (c *Cluster) CreateUser(ctx context.Context, user string, role hsmproto.Role, password secret.Bytes) (hsmproto.UserReply, error) {
	return c.ChangeUser(ctx, hsmproto.OpCreateUser, hsmproto.UserRequest{User: user, Role: role, Password: password.Expose()})
}

// DeleteUser deletes a user on all HSMs. Refusals: NOT_LOGGED_IN, PERMISSION, USER_NOT_FOUND, USER_LOGGED_IN,
// USER_OWNS_KEYS, LAST_ADMIN, CONFLICT. It may return ErrAmbiguous.
func (c *Cluster) DeleteUser(ctx context.Context, user string, role hsmproto.Role) (hsmproto.UserReply, error) {
	return c.ChangeUser(ctx, hsmproto.OpDeleteUser, hsmproto.UserRequest{User: user, Role: role})
}

// ChangePassword sets a user's password on all HSMs, which also unlocks the user. Refusals: NOT_LOGGED_IN, PERMISSION,
// USER_NOT_FOUND, USER_LOGGED_IN, USER_EXCLUSIVE, BAD_PASSWORD, CONFLICT.
//
// If the user is the one logged in here, later logins use the new password, and no login happens during the change.
// After ErrAmbiguous, existing sessions continue, but there are no new logins until Login sets the password.
func (c *Cluster) ChangePassword(ctx context.Context, user string, role hsmproto.Role, password secret.Bytes) (hsmproto.UserReply, error) {
	return c.ChangeUser(ctx, hsmproto.OpChangePassword, hsmproto.UserRequest{User: user, Role: role, Password: password.Expose()})
}

// ChangeUser is CreateUser, DeleteUser or ChangePassword for a request with further members, such as an approval. It sets the request's Version.
// Its refusals also include QUORUM.
func (c *Cluster) ChangeUser(ctx context.Context, op hsmproto.Op, request hsmproto.UserRequest) (hsmproto.UserReply, error) {
	if op != hsmproto.OpChangePassword {
		return c.changeUser(ctx, op, request)
	}
	// Wait for a login before locking auth: no login can succeed while auth is locked.
	if _, err := c.awaitLinks(ctx, needLogin); err != nil {
		return hsmproto.UserReply{}, err
	}
	release, err := c.acquire(ctx)
	if err != nil {
		return hsmproto.UserReply{}, err
	}
	defer release()
	reply, err := c.changePassword(ctx, request)
	c.notePassword(request.User, request.Role, secret.New(request.Password), reply.PasswordVersion, err)
	return reply, err
}

// changePassword changes the password of the login only if it is still the one that the login used: another process of this client may have
// changed it while this one was paused.
func (c *Cluster) changePassword(ctx context.Context, request hsmproto.UserRequest) (reply hsmproto.UserReply, err error) {
	c.mu.Lock()
	version := uint64(0)
	if c.login.is(request.User, request.Role) {
		version = c.login.PasswordVersion
	}
	c.mu.Unlock()
	if version == 0 {
		return c.changeUser(ctx, hsmproto.OpChangePassword, request)
	}
	request.Version, request.WantVersion = version, true
	err = c.callOnce(ctx, needLogin, hsmproto.OpChangePassword, &request, &reply)
	return reply, err
}

func (c *Cluster) notePassword(user string, role hsmproto.Role, password secret.Bytes, version uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.login.is(user, role):
	case err == nil:
		c.setPasswordLocked(password, version)
	case errors.Is(err, ErrAmbiguous):
		c.login.refused = err
	}
}

// maxConflicts is the maximum number of attempts to change a user that other clients change at the same time.
const maxConflicts = 5

// changeUser changes a user. The request names the version of the users that the client has seen. If an HSM executes
// the request late, after it was reported as failed, it refuses it if the user has changed since.
func (c *Cluster) changeUser(ctx context.Context, op hsmproto.Op, request hsmproto.UserRequest) (reply hsmproto.UserReply, err error) {
	for range maxConflicts {
		var now hsmproto.InfoReply
		if err := c.call(ctx, needLogin, hsmproto.OpInfo, hsmproto.Empty{}, &now); err != nil {
			return reply, err
		}
		request.Version = now.Version
		if err = c.callOnce(ctx, needLogin, op, &request, &reply); !errors.Is(err, errConflict) {
			break
		}
	}
	return reply, err
}

// GenerateKey generates a token key on all HSMs. If the outcome is unknown, it looks up request.ID before it repeats
// the request on another HSM. Without an ID it returns ErrAmbiguous instead.
//
// Refusals: NOT_LOGGED_IN, PERMISSION, KEY_ID_EXISTS, KEY_ATTRIBUTE, KEY_AVAILABILITY, CAPACITY, BAD_REQUEST,
// UNAVAILABLE (with ErrAmbiguous: the key may still appear under its ID).
func (c *Cluster) GenerateKey(ctx context.Context, request hsmproto.GenerateKeyRequest) (hsmproto.Key, error) {
	var unsure error // why the outcome of an earlier attempt is unknown
	first := int(c.changer.Load())
	for attempt := range MaxHsms {
		var reply hsmproto.GenerateKeyReply
		hsms, err := c.callNth(ctx, first+attempt, needLogin, hsmproto.OpGenerateKey, &request, &reply)
		switch {
		case err == nil:
			return reply.Key, nil
		case errors.Is(err, ErrAmbiguous):
			unsure = err
		case unsure == nil:
			return hsmproto.Key{}, err
		case errors.Is(err, errKeyExists): // an earlier attempt succeeded
			if key, err := c.findGenerated(ctx, request); err == nil {
				return c.confirmed(ctx, key, unsure)
			}
			return hsmproto.Key{}, unsure
		default:
			return hsmproto.Key{}, fmt.Errorf("%w (after: %w)", err, unsure)
		}
		if len(request.ID) == 0 {
			break
		}
		key, err := c.findGenerated(ctx, request)
		if err == nil {
			return c.confirmed(ctx, key, unsure)
		}
		elsewhere := isLost(unsure) || attempt+1 < hsms
		if !errors.Is(err, errKeyNotFound) || !elsewhere {
			break
		}
	}
	return hsmproto.Key{}, unsure
}

// confirmed returns a key that one HSM has, once all have it. Until then, an HSM without the key could become the only survivor. An HSM that
// does not answer delays this until the control plane excludes it.
func (c *Cluster) confirmed(ctx context.Context, key hsmproto.Key, unsure error) (hsmproto.Key, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timing.confirm)
	defer cancel()
	for {
		err := c.call(ctx, needLogin, hsmproto.OpConfirm, hsmproto.Empty{}, nil)
		if err == nil {
			return key, nil
		}
		if !errors.Is(err, errUnavailable) || c.pause(ctx) != nil {
			return hsmproto.Key{}, unsure
		}
	}
}

// AddKeys generates, imports or unwraps keys. It may return ErrAmbiguous, because most keys have no unique ID by which it could find them.
func (c *Cluster) AddKeys(ctx context.Context, request hsmproto.Addition) ([]hsmproto.Key, error) {
	var reply hsmproto.KeysReply
	err := c.callOnce(ctx, needLogin, request.Op(), request, &reply)
	return reply.Keys, err
}

// Ticket returns the ticket for keys that AddKeys will insert. Both use the same HSM, unless it fails meanwhile.
func (c *Cluster) Ticket(ctx context.Context) ([]byte, error) {
	var reply hsmproto.TicketReply
	err := c.callOnce(ctx, needLogin, hsmproto.OpTicket, hsmproto.Empty{}, &reply)
	return reply.Ticket, err
}

// ExportKey returns the sealed record of a key, for an hsmproto.InsertKeyRequest to a clone of the cluster.
func (c *Cluster) ExportKey(ctx context.Context, request hsmproto.ExportKeyRequest) ([]byte, error) {
	return c.crypt(ctx, hsmproto.OpExportKey, &request)
}

// ChangeKey changes attributes of a key. It may return ErrAmbiguous. A repeated request could undo a later change.
func (c *Cluster) ChangeKey(ctx context.Context, request hsmproto.ChangeKeyRequest) error {
	return c.callOnce(ctx, needLogin, hsmproto.OpChangeKey, &request, nil)
}

// ShareKey lets another user use a key, or ends that. It may return ErrAmbiguous, like ChangeKey.
func (c *Cluster) ShareKey(ctx context.Context, request hsmproto.ShareKeyRequest) error {
	return c.callOnce(ctx, needLogin, hsmproto.OpShareKey, &request, nil)
}

// findGenerated returns the key that request generated. It asks every HSM, because some may lag behind the others. If
// none has the key, it returns KEY_NOT_FOUND; the request may still be executed later.
func (c *Cluster) findGenerated(ctx context.Context, request hsmproto.GenerateKeyRequest) (hsmproto.Key, error) {
	failure := errNoneLeft
	for n, hsms := 0, 1; n < hsms; n++ {
		var found hsmproto.FindKeysReply
		var err error
		hsms, err = c.callNth(ctx, n, needLogin, hsmproto.OpFindKeys, &hsmproto.FindKeysRequest{ID: &request.ID}, &found)
		switch {
		case err == nil:
			failure = errKeyNotFound
		case !errors.Is(failure, errKeyNotFound):
			failure = err
		}
		for _, key := range found.Keys {
			if key.Label == request.Label {
				return key, nil
			}
		}
	}
	return hsmproto.Key{}, failure
}

// FindKeys returns one page of the keys that are visible to the user.
func (c *Cluster) FindKeys(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	return c.find(ctx, needLogin, request)
}

// FindPublic returns one page of the public keys and certificates that need no login.
func (c *Cluster) FindPublic(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	return c.find(ctx, needConn, request)
}

func (c *Cluster) find(ctx context.Context, n access, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	request.Extras, request.Quorum = true, true

	var reply hsmproto.FindKeysReply
	err := c.call(ctx, n, hsmproto.OpFindKeys, &request, &reply)
	return reply, err
}

// DeleteKey deletes a key on all HSMs. References are never reused, so it can repeat the request after a lost reply;
// KEY_NOT_FOUND then means success. Refusals: NOT_LOGGED_IN, PERMISSION, KEY_NOT_FOUND, KEY_ACCESS, KEY_ATTRIBUTE,
// UNAVAILABLE (with ErrAmbiguous).
func (c *Cluster) DeleteKey(ctx context.Context, reference uint64) error {
	var unsure error
	for range MaxHsms + 1 {
		err := c.callOnce(ctx, needLogin, hsmproto.OpDeleteKey, &hsmproto.DeleteKeyRequest{Reference: reference}, nil)
		switch {
		case err == nil, unsure != nil && errors.Is(err, errKeyNotFound):
			return nil
		case unsure != nil && !isLost(err):
			return fmt.Errorf("%w (after: %w)", err, unsure)
		case !isLost(err):
			return err
		}
		unsure = err
	}
	return unsure
}

// Encrypt returns IV‖ciphertext‖tag. The HSM generates a new IV for each call. The plaintext has at most
// hsmproto.MaxData bytes.
func (c *Cluster) Encrypt(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error) {
	return c.crypt(ctx, hsmproto.OpEncrypt, &request)
}

// Decrypt returns the plaintext of a result of Encrypt. Refusals: BAD_CIPHERTEXT, KEY_NOT_FOUND, KEY_ATTRIBUTE.
func (c *Cluster) Decrypt(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error) {
	return c.crypt(ctx, hsmproto.OpDecrypt, &request)
}

// DecryptPrivate decrypts with a private key.
func (c *Cluster) DecryptPrivate(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error) {
	return c.crypt(ctx, hsmproto.OpDecryptPrivate, &request)
}

// Sign returns a signature or MAC.
func (c *Cluster) Sign(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error) {
	return c.crypt(ctx, hsmproto.OpSign, &request)
}

// SignApproved is Sign for a key with a quorum. It may return ErrAmbiguous: the token may be spent, although there is no signature.
func (c *Cluster) SignApproved(ctx context.Context, request hsmproto.CryptRequest, approval hsmproto.Approval) ([]byte, error) {
	return c.cryptOnce(ctx, hsmproto.OpSignApproved, &hsmproto.SignApprovedRequest{Sign: request, Approval: approval})
}

// Verify verifies a MAC, which is the request's AAD. Refusals: BAD_CIPHERTEXT, KEY_NOT_FOUND, KEY_ATTRIBUTE.
func (c *Cluster) Verify(ctx context.Context, request hsmproto.CryptRequest) error {
	_, err := c.crypt(ctx, hsmproto.OpVerify, &request)
	return err
}

// WrapKey returns a key, encrypted with another one. With an approval, it may return ErrAmbiguous.
func (c *Cluster) WrapKey(ctx context.Context, request hsmproto.WrapKeyRequest) ([]byte, error) {
	if request.Approval != nil || request.Wrapping.Approval != nil {
		return c.cryptOnce(ctx, hsmproto.OpWrapKey, &request)
	}
	return c.crypt(ctx, hsmproto.OpWrapKey, &request)
}

// cryptOnce is for requests that spend a token. A repetition would be refused, which would hide why the first attempt failed.
func (c *Cluster) cryptOnce(ctx context.Context, op hsmproto.Op, request any) ([]byte, error) {
	var reply hsmproto.CryptReply
	err := c.callOnce(ctx, needLogin, op, request, &reply)
	return reply.Data, err
}

func (c *Cluster) crypt(ctx context.Context, op hsmproto.Op, request any) ([]byte, error) {
	var reply hsmproto.CryptReply
	if err := c.call(ctx, needLogin, op, request, &reply); err != nil {
		return nil, err
	}
	return reply.Data, nil
}

// Random returns n random bytes, at most hsmproto.MaxData, from an HSM.
func (c *Cluster) Random(ctx context.Context, n int) ([]byte, error) {
	var reply hsmproto.RandomReply
	err := c.call(ctx, needLogin, hsmproto.OpRandom, &hsmproto.RandomRequest{Length: n}, &reply)
	if err != nil {
		return nil, err
	}
	if len(reply.Data) != n {
		return nil, fmt.Errorf("hsmclient: an HSM returned %d random bytes instead of %d", len(reply.Data), n)
	}
	return reply.Data, nil
}
