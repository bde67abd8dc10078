package token

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// Cluster is a cluster of HSMs that the application can use.
type Cluster struct {
	ClusterID string
	Label     string // of the token
	Model     string // the HSMs' type
	// DisableKeyAvailabilityCheck allows the use of keys that exist on only one HSM.
	DisableKeyAvailabilityCheck bool
	// ListMLDSA shows or hides ML-DSA in the list of mechanisms. If it is nil, ML-DSA is listed once the cluster has such a key.
	ListMLDSA *bool
	// Connect connects to the HSMs. If they may be starting, it tries again until then. It is called when a program needs them, and again after
	// it has failed.
	Connect func(ctx context.Context, until time.Time) (HSMs, error)
}

// HSMs are the connections to a cluster, as *hsmclient.Cluster implements them.
type HSMs interface {
	Info(ctx context.Context) ([]hsmproto.InfoReply, error)
	Login(ctx context.Context, credentials hsmclient.Credentials) (hsmproto.LoginReply, error)
	Logout(ctx context.Context) error
	FindKeys(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error)
	FindPublic(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error)
	AddKeys(ctx context.Context, request hsmproto.Addition) ([]hsmproto.Key, error)
	ChangeKey(ctx context.Context, request hsmproto.ChangeKeyRequest) error
	DeleteKey(ctx context.Context, reference uint64) error
	Sign(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error)
	Verify(ctx context.Context, request hsmproto.CryptRequest) error
	Encrypt(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error)
	IssueIV(ctx context.Context, reference uint64) (*hsmclient.IV, error)
	EncryptWith(ctx context.Context, iv *hsmclient.IV, request hsmproto.CryptRequest) ([]byte, error)
	Decrypt(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error)
	DecryptPrivate(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error)
	WrapKey(ctx context.Context, request hsmproto.WrapKeyRequest) ([]byte, error)
	Close() error
}

type slot struct {
	Cluster
	objects objects
	notFIPS atomic.Bool // false until an HSM says otherwise
	// wrongPIN is true after a login with a wrong PIN, until one succeeds.
	wrongPIN atomic.Bool
	changed  atomic.Bool // sessions or saved, since the last call of Save
	hasMLDSA atomic.Bool // the last search has found an ML-DSA key
	counted  atomic.Bool // the program has asked for the number of mechanisms, but not yet for their list

	searching sync.Mutex // held during a search without a login, of which HSMs refuse many at once

	connecting   chan struct{} // has an element while a thread connects; guards notConnected
	failures     atomic.Uint64 // the number of failed attempts to connect
	notConnected error         // of the last one

	access sync.Mutex // held while logging in and out
	// pending is the login that failed because no HSM answered, or nil. access guards it.
	pending *hsmclient.Credentials

	mu       sync.Mutex // guards the fields below
	hsms     HSMs       // nil until a program needs them; set by the thread that connects
	reached  string     // the cluster that the PIN and handles belong to, for a slot without a ClusterID
	loggedIn bool
	saved    *loginState // the current or pending login
	sessions [2]uint64   // numbers of read-only and of read-write sessions
}

func newSlot(c Cluster) *slot {
	return &slot{Cluster: c, objects: newObjects(), connecting: make(chan struct{}, 1)}
}

// slotAtAWS is the number of the first slot in AWS's Client SDK 5 (github.com/chris2511/xca/issues/496). Configurations that name it get
// slot 0. The list of slots does not have it, because programs would see the token twice.
const slotAtAWS = 0x2000000000000001

// slot returns the slot of a call's first argument.
func (m *Module) slot(call *rpc.Call) (*slot, error) {
	id := call.Numbers[0]
	if id == slotAtAWS {
		id = 0
	}
	if id >= uint64(len(m.slots)) {
		return nil, ck.CKR_SLOT_ID_INVALID
	}
	return m.slots[id], nil
}

// waitForEvent reports that no token was inserted or removed. Like SoftHSM2, it refuses blocking calls, because the program
// would repeat them in a loop.
func (m *Module) waitForEvent(_ context.Context, call *rpc.Call) (rpc.Reply, error) {
	if call.Numbers[0]&ck.CKF_DONT_BLOCK == 0 {
		return nil, ck.CKR_FUNCTION_NOT_SUPPORTED
	}
	return nil, ck.CKR_NO_EVENT
}

func (m *Module) listSlots(_ context.Context, call *rpc.Call) (rpc.Reply, error) {
	ids := make([]uint64, len(m.slots))
	for i := range ids {
		ids[i] = uint64(i)
	}
	return rpc.Reply{rpc.Numbers{Value: ids, Room: call.Room}}, nil
}

func (m *Module) slotInfo(_ context.Context, call *rpc.Call) (rpc.Reply, error) {
	s, err := m.slot(call)
	if err != nil {
		return nil, err
	}
	return rpc.Reply{
		rpc.Text{Value: s.ClusterID, Length: 64}, rpc.Text{Value: manufacturer, Length: 32}, uint64(ck.CKF_TOKEN_PRESENT | ck.CKF_HW_SLOT),
		libraryVersion, libraryVersion,
	}, nil
}

const (
	tokenFlags  = ck.CKF_RNG | ck.CKF_LOGIN_REQUIRED | ck.CKF_USER_PIN_INITIALIZED | ck.CKF_TOKEN_INITIALIZED
	maxPIN      = 31 + 1 + 32 // a user's name, a colon and a password
	minPIN      = 1 + 1 + 8
	unavailable = 1<<64 - 1 // CK_UNAVAILABLE_INFORMATION
	serialSize  = 16
)

func (m *Module) tokenInfo(_ context.Context, call *rpc.Call) (rpc.Reply, error) {
	s, err := m.slot(call)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	readOnly, writable := s.sessions[0], s.sessions[1]
	s.mu.Unlock()
	flags := uint64(tokenFlags)
	if s.wrongPIN.Load() {
		flags |= ck.CKF_USER_PIN_COUNT_LOW
	}
	serial := s.ClusterID[max(0, len(s.ClusterID)-serialSize):]
	return rpc.Reply{
		rpc.Text{Value: s.Label, Length: 32}, rpc.Text{Value: manufacturer, Length: 32}, rpc.Text{Value: s.Model, Length: 16},
		rpc.Text{Value: serial, Length: serialSize}, flags, uint64(maxSessions), readOnly + writable, uint64(maxSessions), writable,
		uint64(maxPIN), uint64(minPIN), uint64(unavailable), uint64(unavailable), uint64(unavailable), uint64(unavailable),
		libraryVersion, libraryVersion, rpc.Text{Length: 16},
	}, nil
}

const (
	startLimit = 10 * time.Second       // how long a login waits for HSMs that are starting, as after a start of the machine
	loginPause = 100 * time.Millisecond // between attempts, while HSMs elect a leader
)

// connect returns the HSMs. It waits for HSMs that are starting, but not after until. Threads share the failure of an attempt that they have
// waited for, so their timeouts do not add up.
func (s *slot) connect(ctx context.Context, until time.Time) (HSMs, error) {
	failures := s.failures.Load()
	s.connecting <- struct{}{}
	defer func() { <-s.connecting }()
	switch {
	case s.hsms != nil:
		return s.hsms, nil
	case s.failures.Load() != failures && time.Now().After(until):
		return nil, s.notConnected
	}
	hsms, err := s.dial(ctx, until)
	if err != nil {
		s.notConnected = s.failure(generalErrors, err)
		s.failures.Add(1)
		return nil, s.notConnected
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hsms = hsms
	return hsms, nil
}

// dial connects to the HSMs and notes their mode.
func (s *slot) dial(ctx context.Context, until time.Time) (HSMs, error) {
	hsms, err := s.Connect(ctx, until)
	if err != nil {
		return nil, err
	}
	info, err := hsms.Info(ctx)
	if err == nil {
		err = s.stayWith(info[0].ClusterID)
	}
	if err != nil {
		return nil, errors.Join(err, hsms.Close())
	}
	s.notFIPS.Store(!info[0].IsFIPS())
	return hsms, nil
}

// use returns the HSMs if a user is logged in.
func (s *slot) use() (HSMs, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loggedIn {
		return nil, ck.CKR_USER_NOT_LOGGED_IN
	}
	return s.hsms, nil
}

// user returns the HSMs if a user is logged in. It repeats a login for which no HSM answered: OpenSSL's engine logs in only once in each worker
// of a web server.
func (s *slot) user(ctx context.Context) (HSMs, error) {
	if hsms, err := s.use(); err == nil {
		return hsms, nil
	}
	s.access.Lock()
	defer s.access.Unlock()
	if s.pending != nil {
		if err := s.tryLogin(ctx, s.pending, time.Time{}); err != nil {
			return nil, err
		}
	}
	return s.use()
}

func (s *slot) login(ctx context.Context, user string, password secret.Bytes) error {
	until := time.Now().Add(startLimit) // also if other threads of the program are waiting
	s.access.Lock()
	defer s.access.Unlock()
	if _, err := s.use(); err == nil {
		return ck.CKR_USER_ALREADY_LOGGED_IN
	}
	s.forgetPending()
	password = secret.New(bytes.Clone(password.Expose()))
	return s.tryLogin(ctx, &hsmclient.Credentials{User: user, Role: hsmproto.RoleCryptoUser, Password: password}, until)
}

// tryLogin logs in, and notes the login if no HSM answers until then. The caller holds access.
func (s *slot) tryLogin(ctx context.Context, as *hsmclient.Credentials, until time.Time) error {
	hsms, err := s.connect(ctx, until)
	if err == nil {
		var reply hsmproto.LoginReply
		reply, err = hsms.Login(ctx, *as)
		for hsmclient.IsTransient(err) && ctx.Err() == nil && time.Now().Before(until) {
			time.Sleep(loginPause)
			reply, err = hsms.Login(ctx, *as)
		}
		as.PasswordVersion = cmp.Or(reply.PasswordVersion, as.PasswordVersion)
		err = s.failure(loginErrors, err)
	}
	if err == nil || errors.Is(err, ck.CKR_DEVICE_ERROR) {
		s.saveLogin(as)
	}
	s.pending = as
	if !errors.Is(err, ck.CKR_DEVICE_ERROR) {
		s.forgetPending()
		s.objects.forgetAll() // if the HSMs ended the last login, there was no logout
		s.setLoggedIn(err == nil)
	}
	return err
}

// forgetPending is for callers that hold access.
func (s *slot) forgetPending() {
	if s.pending != nil {
		s.pending.Password.Wipe()
		s.pending = nil
	}
}

func (s *slot) setLoggedIn(yes bool) {
	if !yes {
		s.saveLogin(nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loggedIn = yes
}

// logout ends the login, and with it the session keys.
func (s *slot) logout(ctx context.Context) error {
	s.access.Lock()
	defer s.access.Unlock()
	return s.endLogin(ctx)
}

// leave ends the login if there is no session. Another thread may have opened one and logged in again.
func (s *slot) leave(ctx context.Context) {
	s.access.Lock()
	defer s.access.Unlock()
	s.mu.Lock()
	unused := s.sessions == [2]uint64{}
	s.mu.Unlock()
	if unused {
		_ = s.endLogin(ctx) // fails without a login
	}
}

// endLogin is logout for callers that hold access.
func (s *slot) endLogin(ctx context.Context) error {
	s.saveLogin(nil)
	s.forgetPending()
	hsms, err := s.use()
	if err != nil {
		return err
	}
	s.setLoggedIn(false)
	s.objects.forgetAll()
	_ = hsms.Logout(ctx) // closes the connections that do not confirm it
	return nil
}

func (s *slot) close(ctx context.Context) {
	_ = s.logout(ctx) // fails without a login
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hsms != nil {
		_ = s.hsms.Close() // always returns nil
	}
}
