package installation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
)

// While `keyward up` runs, no other process may change its database. Recover, OwnerSession, Reopen, RepairKeys and ChangeRecords send it a request
// through a Unix socket in the data directory. Nodes have a socket only for Rescue.

// ErrNoListener is returned if the data directory is locked, but no process listens on its socket.
var ErrNoListener = errors.New("keyward up is starting or shutting down")

// ErrOtherUser is returned if the process at the other end of a socket runs as another user.
var ErrOtherUser = errors.New("the other process runs as another user")

// errUnanswered is returned if a server closes the connection without a reply, as it does for requests that it does not know.
var errUnanswered = errors.New("keyward rejected the request; see the server log for the cause")

// Purposes of the encrypted messages: a reply cannot be sent back as a request.
const (
	forRequest   = "recovery request"
	forReply     = "recovery reply"
	forReopening = "reopening request"
	forRepair    = "repair request"
	forRecords   = "records request"
	forRepaired  = "repair reply"
	forOwner     = "session request"
	forSession   = "session reply"
	forOpener    = "startup seal request"
)

// socketFile is the name of the socket in the data directory.
const socketFile = "admin.sock"

const (
	socketTimeout = 10 * time.Second // for a request and its reply
	maxMessage    = 1 << 20          // bytes of a request or a reply, which lists the deleted access keys
)

// socketReply contains the reason of a refusal, the result of Rescue or the encrypted result of another request.
type socketReply struct {
	Sealed  []byte  `json:"sealed,omitempty"`
	Rescued Rescued `json:"rescued,omitzero"`
	Opener  int     `json:"opener,omitempty"` // the ID of the server's seal, for SealInUse
	Error   string  `json:"error,omitempty"`
}

// keyMessage is the content of Sealed.
type keyMessage struct {
	Account     string   `json:"account"`
	First       bool     `json:"first"`
	AccessKeyID string   `json:"accessKeyId"`
	Secret      []byte   `json:"secret"`
	Deleted     []string `json:"deleted,omitempty"`
}

// Server has the parts of a running server that requests on its socket need.
type Server struct {
	Accounts *identity.Service
	Log      *slog.Logger
	// These are called after a request has reopened the installation, repaired a key, or changed any records.
	Reopened func()
	Repaired func(keys.KeyRef)
	Changed  func(context.Context) error
}

// Answer handles one request on a connection from Dir.Listen or ListenAsNode.
//
// Except for Rescue, request and reply are encrypted under the root key, so making a request or reading the reply needs a seal. The owner of the data
// directory could repeat a captured request, which may delete access keys of the root user, but not read its reply.
func (i *Installation) Answer(ctx context.Context, c *net.UnixConn, s Server) error {
	if err := c.SetDeadline(time.Now().Add(socketTimeout)); err != nil {
		return err
	}
	if err := requirePeer(c); err != nil {
		return err
	}
	sealed, err := readAll(c)
	if err != nil {
		return err
	}
	if i.Node != nil || bytes.HasPrefix(sealed, []byte(rescuePrefix)) {
		return i.answerRescue(ctx, c, sealed)
	}
	sealed = rootkey.Refuse(sealed, i.Root.Newest().Number) // the sender has just read the root key
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), socketTimeout)
	defer cancel()
	if _, err := i.Root.Open(forReopening, sealed); err == nil {
		wasClosed, refused := i.reopen(ctx)
		if wasClosed {
			s.Reopened()
		}
		return sendReply(c, nil, refused)
	}
	if _, err := i.Root.Open(forOpener, sealed); err == nil {
		return json.NewEncoder(c).Encode(socketReply{Opener: i.Root.Opener()})
	}
	if request, err := i.Root.Open(forOwner, sealed); err == nil {
		var user HostUser
		_ = json.Unmarshal(request, &user) // the user only appears in the audit log
		session, refused := i.OwnerSession(ctx, s.Accounts, user)
		reply, err := sealJSON(i.Root, forSession, session)
		return sendReply(c, reply, errors.Join(refused, err))
	}
	var repair KeyRepair
	if openJSON(i.Root, forRepair, sealed, &repair) == nil {
		results, refused := i.repairKey(ctx, repair)
		for _, r := range results {
			if r.Stored {
				s.Repaired(r.KeyRef)
			}
		}
		reply, err := sealJSON(i.Root, forRepaired, results)
		return sendReply(c, reply, errors.Join(refused, err))
	}
	var change recordChange
	if openJSON(i.Root, forRecords, sealed, &change) == nil {
		return sendReply(c, nil, errors.Join(i.changeRecords(ctx, change), s.Changed(ctx)))
	}
	var r RecoveryRequest
	if err := openJSON(i.Root, forRequest, sealed, &r); err != nil {
		return err
	}
	k, refused := i.recover(ctx, s.Accounts, r)
	if refused != nil {
		return sendReply(c, nil, refused)
	}
	s.Log.Warn("access was recovered with a new access key of a root user", "account", k.Account, "accessKeyID", k.AccessKeyID)
	k.log(s.Log)
	if sealed, err = sealJSON(i.Root, forReply, keyMessage{k.Account, k.First, k.AccessKeyID, k.Secret.Expose(), k.Deleted}); err != nil {
		return err
	}
	return sendReply(c, sealed, nil)
}

// sendReply sends a result or a refusal. Its error includes the refusal.
func sendReply(c *net.UnixConn, sealed []byte, refused error) error {
	reply := socketReply{Sealed: sealed}
	if refused != nil {
		reply.Error = refused.Error()
	}
	return errors.Join(refused, json.NewEncoder(c).Encode(reply))
}

// requirePeer returns an error unless the process at the other end runs as the same user.
func requirePeer(c *net.UnixConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var uid uint32
	var failed error
	err = raw.Control(func(fd uintptr) { uid, failed = peerUser(int(fd)) })
	if err := errors.Join(err, failed); err != nil {
		return fmt.Errorf("identifying the process at the other end: %w", err)
	}
	if int(uid) != os.Geteuid() {
		return fmt.Errorf("%w (UID %d)", ErrOtherUser, uid)
	}
	return nil
}

// readAll reads a message, which ends where its sender stops writing.
func readAll(c *net.UnixConn) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(c, maxMessage+1))
	if err == nil && len(text) > maxMessage {
		err = fmt.Errorf("a message is longer than %d bytes", maxMessage)
	}
	return text, err
}

// runningError is the ErrInUse of Open in the mode Change. Its methods send requests to the process that has the lock.
type runningError struct {
	error
	dir  Dir
	root *rootkey.Ring
}

// Unwrap returns the error of Dir.Lock.
func (e *runningError) Unwrap() error { return e.error }

func (e *runningError) reopen(ctx context.Context) error {
	sealed, err := e.root.Seal(forReopening, nil)
	if err == nil {
		_, err = ask(ctx, e.dir, sealed)
	}
	return err
}

func (e *runningError) recover(ctx context.Context, r RecoveryRequest) (*recovered, error) {
	sealed, err := sealJSON(e.root, forRequest, r)
	if err != nil {
		return nil, err
	}
	reply, err := ask(ctx, e.dir, sealed)
	if err != nil {
		return nil, err
	}
	var m keyMessage
	if err := openJSON(e.root, forReply, reply.Sealed, &m); err != nil {
		return nil, err
	}
	return &recovered{m.Account, m.First, m.AccessKeyID, secret.New(m.Secret), m.Deleted}, nil
}

func (e *runningError) repairKey(ctx context.Context, r KeyRepair) (result []RepairedKey, err error) {
	sealed, err := sealJSON(e.root, forRepair, r)
	if err != nil {
		return result, err
	}
	reply, err := ask(ctx, e.dir, sealed)
	if err == nil {
		err = openJSON(e.root, forRepaired, reply.Sealed, &result)
	}
	return result, err
}

func (e *runningError) changeRecords(ctx context.Context, r recordChange) error {
	sealed, err := sealJSON(e.root, forRecords, r)
	if err == nil {
		_, err = ask(ctx, e.dir, sealed)
	}
	return err
}

// ask sends an encrypted request to the installation that runs on dir. A refusal is an error.
func ask(ctx context.Context, dir Dir, sealed []byte) (socketReply, error) {
	return exchange(ctx, dir.dial, sealed, socketTimeout)
}

// dialer connects to the socket of a server.
type dialer func(context.Context) (net.Conn, error)

func (d Dir) dial(ctx context.Context) (net.Conn, error) {
	address, release, err := socketAddress(d)
	if err != nil {
		return nil, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", address)
	return conn, errors.Join(err, release())
}

// exchange sends a request to a server of the same user, and reads its reply. A refusal is an error.
func exchange(ctx context.Context, dial dialer, request []byte, limit time.Duration) (reply socketReply, err error) {
	conn, err := dial(ctx)
	if err != nil {
		return reply, fmt.Errorf("%w: %w", ErrNoListener, err)
	}
	c := conn.(*net.UnixConn)
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := errors.Join(requirePeer(c), c.SetDeadline(time.Now().Add(limit))); err != nil {
		return reply, err
	}
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })() // fails only if c is closed
	if _, err := c.Write(request); err != nil {
		return reply, err
	}
	if err := c.CloseWrite(); err != nil {
		return reply, err
	}
	text, err := readAll(c)
	if err != nil {
		return reply, err
	}
	if err := json.Unmarshal(text, &reply); err != nil {
		return reply, errUnanswered
	}
	if reply.Error != "" {
		return reply, errors.New(reply.Error)
	}
	return reply, nil
}

// Listen binds the directory's socket. It replaces one that a killed process left behind, so the caller must have the directory's lock.
func (d Dir) Listen() (*net.UnixListener, error) {
	path := d.Path(socketFile)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	address, release, err := socketAddress(d)
	if err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: address, Net: "unix"})
	if err = errors.Join(err, release()); err != nil {
		return nil, fmt.Errorf("opening the socket for recoveries: %w", err)
	}
	if address != path {
		l.SetUnlinkOnClose(false) // by then the short name may be another directory's
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// socketAddress returns a path of the socket that the system accepts. A long one is replaced by a shorter name of the same
// socket, which release removes.
func socketAddress(dir Dir) (address string, release func() error, err error) {
	path := dir.Path(socketFile)
	if len(path) <= maxSocketPath {
		return path, func() error { return nil }, nil
	}
	return shortSocketPath(string(dir))
}
