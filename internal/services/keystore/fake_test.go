package keystore_test

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// hsms simulates a cluster for clients: users, lock-out, exclusive sessions and keys. It checks requests in the same
// order as real HSMs. Tests can make it lose requests and replies.
type hsms struct {
	mu       sync.Mutex // guards the fields below
	users    map[string]*fakeUser
	sessions map[string]session // by client ID, and "/" and the instance if there is one
	keys     map[string]*fakeKey
	next     uint64
	size     int  // number of HSMs that hold keys
	down     bool // no HSM answers
	disagree bool // changes fail, because the HSMs cannot agree
	busy     bool // all sessions are in use
	delay    bool // catchUp generates keys after their callers got an ambiguous error

	delayed []func()

	failedLogins int
	passwords    []string // every password that kmsuser ever had

	// hook is called before (applied is false) and after (applied is true) each operation. If it returns an error, that
	// is the reply.
	hook func(ctx context.Context, op string, applied bool) error
}

type fakeUser struct {
	role     hsmproto.Role
	password string
	failures int
}

type session struct {
	user      string
	exclusive bool
}

type fakeKey struct {
	hsmproto.Key
	aead cipher.AEAD
}

const lockAt = 5

func newHSMs(password string) *hsms {
	return &hsms{
		users:     map[string]*fakeUser{"kmsuser": {role: hsmproto.RoleCryptoUser, password: password}},
		sessions:  make(map[string]session),
		keys:      make(map[string]*fakeKey),
		size:      2,
		passwords: []string{password},
	}
}

// restored returns a cluster restored from a backup taken now.
func (h *hsms) restored() *hsms {
	h.mu.Lock()
	defer h.mu.Unlock()
	again := newHSMs(h.users["kmsuser"].password)
	for id, key := range h.keys {
		again.keys[id] = key
	}
	again.next = h.next
	return again
}

func refuse(code hsmproto.Code) error { return &hsmproto.Error{Code: code} }

// set calls f while holding the lock.
func (h *hsms) set(f func(*hsms)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(h)
}

// catchUp processes delayed requests.
func (h *hsms) catchUp() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.delayed {
		f()
	}
	h.delayed = nil
}

func (h *hsms) holds(backingKeyID string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.keys[backingKeyID] != nil
}

func (h *hsms) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.keys)
}

func (h *hsms) password() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.users["kmsuser"].password
}

func (h *hsms) failed() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failedLogins
}

// reset sets a new password, as an administrator would. This also unlocks the user.
func (h *hsms) reset(password string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.inUse("kmsuser", "") != nil {
		return refuse(hsmproto.CodeUserLoggedIn)
	}
	u := h.users["kmsuser"]
	u.password, u.failures = password, 0
	h.passwords = append(h.passwords, password)
	return nil
}

// inUse returns an error if another client is logged in as the user.
func (h *hsms) inUse(user, client string) error {
	client, _, _ = strings.Cut(client, "/")
	for other, s := range h.sessions {
		if other, _, _ = strings.Cut(other, "/"); other != client && s.user == user {
			if s.exclusive {
				return refuse(hsmproto.CodeUserExclusive)
			}
			return refuse(hsmproto.CodeUserLoggedIn)
		}
	}
	return nil
}

// login logs in a key store or a person who uses the operators' shell.
func (h *hsms) login(client, user, password string, exclusive bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.sessions, client)
	if h.disagree {
		return refuse(hsmproto.CodeUnavailable)
	}
	u := h.users[user]
	if u == nil || u.role != hsmproto.RoleCryptoUser {
		return refuse(hsmproto.CodeIncorrectCredentials)
	}
	if err := h.inUse(user, client); err != nil && (exclusive || hsmproto.IsCode(err, hsmproto.CodeUserExclusive)) {
		return err
	}
	if u.failures >= lockAt {
		return refuse(hsmproto.CodeLocked)
	}
	if u.password != password {
		u.failures++
		h.failedLogins++
		return refuse(hsmproto.CodeIncorrectCredentials)
	}
	u.failures = 0
	h.sessions[client] = session{user, exclusive}
	return nil
}

func (h *hsms) logout(client string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.sessions, client)
}

// pool is a keystore.Pool for the cluster that its addresses belong to.
type pool struct {
	cfg   hsmclient.Config
	route func(addresses []string) *hsms

	mu     sync.Mutex // guards the fields below
	h      *hsms
	closed bool
	login  *hsmclient.Credentials
	hidden error // error of a login with the stored password
}

func (p *pool) Usage() hsmclient.Usage { return hsmclient.Usage{} }

func (p *pool) client() string {
	if p.cfg.Instance == nil {
		return hex.EncodeToString(p.cfg.Client)
	}
	return fmt.Sprintf("%x/%x", p.cfg.Client, p.cfg.Instance)
}

// version returns the version of kmsuser's password. Like real HSMs, these name it only to clients with an instance. h.mu must be held.
func (p *pool) version(h *hsms) uint64 {
	if p.cfg.Instance == nil {
		return 0
	}
	return uint64(len(h.passwords))
}

// do runs an operation with the checks and hooks that all operations share.
func (p *pool) do(ctx context.Context, op string, f func(*hsms) error) error {
	h, err := p.cluster(ctx)
	if err != nil {
		return err
	}
	h.mu.Lock()
	hook := h.hook
	h.mu.Unlock()
	if hook != nil {
		if err := hook(ctx, op, false); err != nil {
			return err
		}
	}
	err = f(h)
	if hook != nil {
		if lost := hook(ctx, op, true); lost != nil {
			return lost
		}
	}
	return err
}

func (p *pool) cluster(ctx context.Context) (*hsms, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, hsmclient.ErrClosed
	}
	addresses, err := p.cfg.Addresses(ctx)
	if err != nil {
		return nil, err
	}
	h := p.route(addresses)
	if h == nil {
		return nil, hsmclient.ErrUnreachable
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.down {
		return nil, hsmclient.ErrUnreachable
	}
	p.h = h
	return h, nil
}

func (p *pool) Connect(ctx context.Context) error {
	return p.do(ctx, "Connect", func(*hsms) error { return nil })
}

func (p *pool) Users(ctx context.Context) (reply hsmproto.ListUsersReply, err error) {
	err = p.do(ctx, "Users", func(h *hsms) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		for name, u := range h.users {
			reply.Users = append(reply.Users, hsmproto.User{Name: name, Role: u.role})
		}
		return nil
	})
	return reply, err
}

func (p *pool) Login(ctx context.Context, c hsmclient.Credentials) (hsmproto.LoginReply, error) {
	c.Password = secret.New(bytes.Clone(c.Password.Expose()))
	err := p.do(ctx, "Login", func(h *hsms) error {
		named := c.PasswordVersion
		h.set(func(h *hsms) { c.PasswordVersion = p.version(h) })
		if named != 0 && named != c.PasswordVersion {
			return refuse(hsmproto.CodeIncorrectCredentials)
		}
		return h.login(p.client(), c.User, string(c.Password.Expose()), c.Exclusive)
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.login, p.hidden = nil, nil
	if err != nil {
		return hsmproto.LoginReply{}, err
	}
	p.login = &c
	return hsmproto.LoginReply{User: c.User, Role: c.Role, PasswordVersion: c.PasswordVersion}, nil
}

func (p *pool) Logout(ctx context.Context) error {
	return p.do(ctx, "Logout", func(h *hsms) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.login == nil {
			return hsmclient.ErrNotLoggedIn
		}
		p.login = nil
		h.logout(p.client())
		return nil
	})
}

func (p *pool) EndSessions(context.Context) error { return nil }

func (p *pool) Refresh(ctx context.Context) error {
	return p.do(ctx, "Refresh", func(*hsms) error { return nil })
}

func (p *pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.h != nil {
		p.h.logout(p.client())
	}
	return nil
}

// again logs in again if an HSM lost the session, like hsmclient. It never sends a rejected password twice.
func (p *pool) again(h *hsms) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.login == nil {
		return hsmclient.ErrNotLoggedIn
	}
	if p.hidden != nil {
		return p.hidden
	}
	h.mu.Lock()
	_, open := h.sessions[p.client()]
	busy := h.busy
	h.mu.Unlock()
	if busy {
		return hsmclient.ErrNoSession
	}
	if open {
		return nil
	}
	p.hidden = h.login(p.client(), p.login.User, string(p.login.Password.Expose()), p.login.Exclusive)
	return p.hidden
}

// work runs an operation that requires a session.
func (p *pool) work(ctx context.Context, op string, f func(*hsms) error) error {
	return p.do(ctx, op, func(h *hsms) error {
		if err := p.again(h); err != nil {
			return err
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		return f(h)
	})
}

func (p *pool) ChangePassword(ctx context.Context, user string, role hsmproto.Role, password secret.Bytes) (hsmproto.UserReply, error) {
	text := string(password.Expose())
	var version uint64
	p.mu.Lock()
	if p.login != nil {
		version = p.login.PasswordVersion
	}
	p.mu.Unlock()
	err := p.work(ctx, "ChangePassword", func(h *hsms) error {
		if h.disagree {
			return fmt.Errorf("%w: %w", hsmclient.ErrAmbiguous, refuse(hsmproto.CodeUnavailable))
		}
		if err := h.inUse(user, p.client()); err != nil {
			return err
		}
		if version != p.version(h) {
			return refuse(hsmproto.CodeConflict)
		}
		u := h.users[user]
		u.password, u.failures = text, 0
		h.passwords = append(h.passwords, text)
		version = p.version(h)
		return nil
	})
	if err == nil {
		p.mu.Lock()
		p.login.Password, p.login.PasswordVersion = secret.FromString(text), version
		p.mu.Unlock()
	}
	return hsmproto.UserReply{User: user, Role: role, PasswordVersion: version}, err
}

func (p *pool) GenerateKey(ctx context.Context, r hsmproto.GenerateKeyRequest) (key hsmproto.Key, err error) {
	err = p.work(ctx, "GenerateKey", func(h *hsms) error {
		if h.size < r.MinHsms {
			return refuse(hsmproto.CodeKeyAvailability)
		}
		id := hex.EncodeToString(r.ID)
		if h.keys[id] != nil {
			return refuse(hsmproto.CodeKeyExists)
		}
		material := make([]byte, r.Length)
		_, _ = rand.Read(material)
		aead, err := xaes.New(material)
		if err != nil {
			return err
		}
		generate := func() {
			h.next++
			key = hsmproto.Key{Reference: h.next, Owner: "kmsuser", Label: r.Label, ID: r.ID, Length: r.Length, Attributes: r.Set}
			h.keys[id] = &fakeKey{key, aead}
		}
		if h.delay {
			h.delayed = append(h.delayed, generate)
			return fmt.Errorf("%w: %w", hsmclient.ErrAmbiguous, refuse(hsmproto.CodeUnavailable))
		}
		generate()
		return nil
	})
	return key, err
}

func (p *pool) FindKeys(ctx context.Context, r hsmproto.FindKeysRequest) (reply hsmproto.FindKeysReply, err error) {
	err = p.work(ctx, "FindKeys", func(h *hsms) error {
		var found []hsmproto.Key
		for _, k := range h.keys {
			if r.ID == nil || bytes.Equal(*r.ID, k.ID) {
				found = append(found, k.Key)
			}
		}
		slices.SortFunc(found, func(a, b hsmproto.Key) int { return int(a.Reference) - int(b.Reference) })
		reply.Total = len(found)
		found = found[min(r.Offset, len(found)):]
		if r.Max > 0 {
			found = found[:min(r.Max, len(found))]
		}
		reply.Keys = found
		return nil
	})
	return reply, err
}

func (p *pool) DeleteKey(ctx context.Context, reference uint64) error {
	return p.work(ctx, "DeleteKey", func(h *hsms) error {
		for id, k := range h.keys {
			if k.Reference != reference {
				continue
			}
			if k.Owner != "kmsuser" {
				return refuse(hsmproto.CodeKeyAccess)
			}
			delete(h.keys, id)
			return nil
		}
		return refuse(hsmproto.CodeKeyNotFound)
	})
}

func (p *pool) Encrypt(ctx context.Context, r hsmproto.CryptRequest) (out []byte, err error) {
	err = p.work(ctx, "Encrypt", func(h *hsms) error {
		k := h.keys[hex.EncodeToString(r.ID)]
		if k == nil {
			return refuse(hsmproto.CodeKeyNotFound)
		}
		nonce := make([]byte, k.aead.NonceSize())
		_, _ = rand.Read(nonce)
		out = k.aead.Seal(nonce, nonce, r.Data, r.AAD)
		return nil
	})
	return out, err
}

func (p *pool) Decrypt(ctx context.Context, r hsmproto.CryptRequest) (out []byte, err error) {
	err = p.work(ctx, "Decrypt", func(h *hsms) (err error) {
		k := h.keys[hex.EncodeToString(r.ID)]
		if k == nil {
			return refuse(hsmproto.CodeKeyNotFound)
		}
		n := k.aead.NonceSize()
		if len(r.Data) < n {
			return refuse(hsmproto.CodeBadCiphertext)
		}
		if out, err = k.aead.Open(nil, r.Data[:n], r.Data[n:], r.AAD); err != nil {
			return refuse(hsmproto.CodeBadCiphertext)
		}
		return nil
	})
	return out, err
}

func (p *pool) Random(ctx context.Context, n int) (out []byte, err error) {
	err = p.work(ctx, "Random", func(*hsms) error {
		out = make([]byte, n)
		_, _ = rand.Read(out)
		return nil
	})
	return out, err
}
