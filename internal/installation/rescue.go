package installation

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/storage/postgres"
)

// After the death of its seal, a running server may have the last copy of the root key. Rescue lets it add a seal. Unlike the other requests on
// its socket, this one cannot be encrypted under the root key. So both ends verify that the other runs as the same user, the server refuses
// unless its own seal fails, and the audit trail gets an event first.
//
// No directory protects a node's socket, which other containers reach if they share its network. So a request must have the node's ID, which
// the command reads in the database, and which the socket's name does not reveal.

// ErrNoRescue is returned by Rescue if no server runs on this machine whose seal fails.
var ErrNoRescue = errors.New("no keyward process with a failing seal is running here")

// rescuePrefix begins a request. Encrypted requests begin with another byte.
const rescuePrefix = "rescue\n"

// rescueTimeout limits a request, in which the server tries its own seal and makes the new one.
const rescueTimeout = 3 * sealCheckTimeout

// rescueRequest has one member besides Node, or none to ask whether the server would add a seal. The command reads files itself, because a service
// may not see them.
type rescueRequest struct {
	Node       string `json:"node,omitempty"` // the ID of the node that is asked
	Key        []byte `json:"key,omitempty"`
	Passphrase []byte `json:"passphrase,omitempty"`
	URI        string `json:"uri,omitempty"`
	File       bool   `json:"file,omitempty"` // write RootKeyFile again, instead of adding a seal
}

// Rescued is the result of Rescue and RescueFile.
type Rescued struct {
	Needed bool `json:"needed"` // the server's next start would have failed for the reason that the request repairs
	Starts bool `json:"starts"` // the server's flags unlock the root key now

	Seal     rootkey.Seal `json:"seal"` // of Rescue
	IsNew    bool         `json:"isNew"`
	SetAside string       `json:"setAside,omitempty"` // as in RestoredRootKey
}

// Rescue lets a server on this machine add the seal that one field of added names. A missing key file is created.
func Rescue(ctx context.Context, c Config, added SealConfig) (Rescued, error) {
	servers, err := c.localServers(ctx)
	if err != nil {
		return Rescued{}, fmt.Errorf("%w: %w", ErrNoRescue, err)
	}
	none := ErrNoRescue
	for node, dial := range servers {
		state, err := askRescue(ctx, dial, rescueRequest{Node: node})
		if errors.Is(err, ErrOtherUser) {
			none = err // anybody can take the socket's name of a node that was killed
		}
		if err != nil || !state.Needed { // it may run on another machine, or be of an earlier release
			continue
		}
		request, err := newRescueRequest(added)
		if err != nil {
			return Rescued{}, err
		}
		defer clear(request.Key)
		defer clear(request.Passphrase)
		request.Node = node
		r, err := askRescue(ctx, dial, request)
		if err != nil || r.Needed {
			return r, err
		}
	}
	return Rescued{}, none
}

// RescueFile lets a running `keyward up` write its RootKeyFile again, which needs neither a seal nor a backup. It returns ErrNoRescue unless
// that process finds the file unusable.
func RescueFile(ctx context.Context, dir Dir) (Rescued, error) {
	r, err := askRescue(ctx, dir.dial, rescueRequest{File: true})
	if errors.Is(err, ErrNoListener) || errors.Is(err, ErrOtherUser) || errors.Is(err, errUnanswered) || err == nil && !r.Needed {
		err = ErrNoRescue
	}
	return r, err
}

// localServers returns a way to the socket of each server that may run on this machine, by rescueRequest.Node.
func (c Config) localServers(ctx context.Context) (map[string]dialer, error) {
	if c.Database == "" {
		return map[string]dialer{"": Dir(c.Data).dial}, nil
	}
	ids, err := postgres.NodeIDs(ctx, c.Database)
	all := make(map[string]dialer)
	for _, id := range ids {
		all[id] = func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", nodeSocket(id))
		}
	}
	return all, err
}

func newRescueRequest(added SealConfig) (r rescueRequest, err error) {
	var read secret.Bytes
	switch {
	case added.SealKey != "":
		read, _, err = rootkey.KeyFile(added.SealKey).NewKey(nil, nil, true)
		r.Key = read.Expose()
	case added.SealPassphraseFile != "":
		read, err = rootkey.ReadPrivate(added.SealPassphraseFile)
		r.Passphrase = read.Expose()
	default:
		r.URI = added.Seal
	}
	return r, err
}

func askRescue(ctx context.Context, dial dialer, r rescueRequest) (Rescued, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return Rescued{}, err
	}
	defer clear(text)
	request := append([]byte(rescuePrefix), text...)
	defer clear(request)
	reply, err := exchange(ctx, dial, request, rescueTimeout+socketTimeout)
	return reply.Rescued, err
}

// ListenAsNode binds the socket of a node, which has no directory.
func (i *Installation) ListenAsNode() (*net.UnixListener, error) {
	return net.ListenUnix("unix", &net.UnixAddr{Name: nodeSocket(i.Node.ID), Net: "unix"})
}

// nodeSocket returns the address of a node's socket.
func nodeSocket(id string) string {
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%s%x", nodeSocketPrefix, sum[:16])
}

// answerRescue handles a request that begins with rescuePrefix.
func (i *Installation) answerRescue(ctx context.Context, c *net.UnixConn, text []byte) error {
	var r rescueRequest
	err := json.Unmarshal(bytes.TrimPrefix(text, []byte(rescuePrefix)), &r)
	clear(text)
	defer clear(r.Key)
	defer clear(r.Passphrase)
	if err := errors.Join(err, c.SetDeadline(time.Now().Add(rescueTimeout+socketTimeout))); err != nil {
		return err
	}
	if i.Node != nil && !secret.New([]byte(r.Node)).Equal(secret.New([]byte(i.Node.ID))) {
		return errors.New("the request lacks the node's ID")
	}
	ctx, cancel := context.WithTimeout(ctx, rescueTimeout)
	defer cancel()
	rescued, refused := i.rescue(ctx, r)
	if refused != nil {
		return sendReply(c, nil, refused)
	}
	return json.NewEncoder(c).Encode(socketReply{Rescued: rescued})
}

func (i *Installation) rescue(ctx context.Context, r rescueRequest) (done Rescued, err error) {
	if r.File {
		return i.rescueFile(ctx)
	}
	check := i.TryStart(ctx)
	if err := ctx.Err(); err != nil { // the server is ending, and has cut the check short
		return done, err
	}
	done.Needed = check.SealError != ""
	if !done.Needed || r.Key == nil && r.Passphrase == nil && r.URI == "" {
		return done, nil
	}
	sealer, err := i.rescueSealer(ctx, r)
	if err != nil {
		return done, err
	}
	if err := i.recordRescue(ctx, sealer.Kind(), check.SealError); err != nil {
		return done, err
	}
	for err = fault.ErrConflict; errors.Is(err, fault.ErrConflict); {
		done.Seal, done.IsNew, err = i.addSeal(ctx, sealer)
	}
	if err != nil {
		return done, err
	}
	i.config.Log.Warn("a local command has added a seal through this process", "seal", done.Seal.String())
	done.Starts = i.TryStart(ctx).Seal != ""
	return done, nil
}

// rescueFile writes RootKeyFile from the database's spare, if it is unusable. The former file may be another installation's, so it stays.
func (i *Installation) rescueFile(ctx context.Context) (done Rescued, err error) {
	_, cause := i.CurrentSeals(ctx) // a check could cost a try of a PIN
	done.Needed = cause != nil && i.Node == nil
	if !done.Needed {
		return done, nil
	}
	seals, err := i.reopenSpare(ctx)
	if err != nil {
		return done, fmt.Errorf("opening the database's copy of %s: %w", RootKeyFile, err)
	}
	if err := i.recordRescue(ctx, RootKeyFile, cause.Error()); err != nil {
		return done, err
	}
	d := directory{Dir: i.Dir}
	old, err := rootkey.Read(d.Path(RootKeyFile))
	if err == nil {
		done.SetAside, err = d.setAside(old)
	}
	if err == nil || errors.Is(err, rootkey.ErrMissing) {
		err = d.writeSeals(ctx, old, seals)
	}
	done.Starts = err == nil && i.TryStart(ctx).Seal != ""
	return done, err
}

func (i *Installation) reopenSpare(ctx context.Context) (*rootkey.Seals, error) {
	spare, err := i.DB.Setting(ctx, SpareSetting)
	if err != nil {
		return nil, err
	}
	content, err := i.Root.OpenSpare(spare)
	if err != nil {
		return nil, err
	}
	return i.Root.ReopenOwn(content)
}

// recordRescue records that this process is about to write a seal of some kind, or RootKeyFile.
func (i *Installation) recordRescue(ctx context.Context, kind, cause string) error {
	event := i.Event("RescueRootKey")
	event.Details.Add("kind", kind)
	event.Details.Add("userId", os.Geteuid())
	event.Details.Add("cause", cause)
	if err := i.DB.Record(ctx, event); err != nil {
		return fmt.Errorf("recording the event: %w", err)
	}
	return nil
}

func (i *Installation) rescueSealer(ctx context.Context, r rescueRequest) (rootkey.Sealer, error) {
	switch {
	case r.Key != nil:
		return rootkey.KeyOfFile(secret.New(r.Key))
	case r.Passphrase != nil:
		return rootkey.Passphrase(secret.New(r.Passphrase))
	}
	return i.quietConfig().NamedSealer(ctx, r.URI)
}

// addSeal adds a seal to the stored root key. It returns fault.ErrConflict if another process changes that meanwhile.
func (i *Installation) addSeal(ctx context.Context, sealer rootkey.Sealer) (added rootkey.Seal, isNew bool, err error) {
	seals, err := i.CurrentSeals(ctx)
	if err != nil {
		return added, false, err
	}
	old, err := seals.Content()
	if err == nil {
		added, isNew, err = seals.Add(sealer)
	}
	if err != nil {
		return added, false, err
	}
	return added, isNew, i.storeSeals(ctx, old, seals)
}
