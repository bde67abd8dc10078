package hsmnode

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/hardening"
	"keyward/internal/base/quota"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
)

const (
	maxBootLine      = 1 << 20 // bytes
	progressInterval = time.Second
)

// Main runs an HSM: it exchanges the start messages of hsmproto on stdin and stdout, then serves its ports. It returns
// nil when ctx or stdin ends. If the HSM cannot continue, it sends the reason to the supervisor and returns it. Main
// hardens the process, which must do nothing else.
func Main(ctx context.Context, stdin io.Reader, stdout io.Writer, log *slog.Logger) error {
	boot := &dialogue{in: bufio.NewReaderSize(stdin, maxBootLine), out: json.NewEncoder(stdout)}
	err := run(ctx, boot, log)
	if err != nil {
		boot.send(hsmproto.BootHello{
			Error: err.Error(), BadBackup: errors.As(err, new(*badBackup)), Loss: errors.As(err, new(lossError)),
			Replaced: errors.Is(err, errOtherDevice) || errors.Is(err, errNoDevice),
		})
	}
	return errors.Join(err, boot.failure())
}

func run(ctx context.Context, boot *dialogue, log *slog.Logger) (err error) {
	if err := hardening.Process(); err != nil {
		return err
	}
	var config hsmproto.BootConfig
	if err := boot.receive(&config); err != nil {
		return err
	}
	if config.Inspect != nil {
		found, err := inspect(ctx, &config, boot, log)
		if err == nil {
			boot.send(hsmproto.BootHello{Ready: true, Inspected: found})
		}
		return err
	}
	folder, err := lockFolder(ctx, config.Dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	if err := durable.AdoptTree(config.Dir); err != nil { // it may be a fresh copy, or the last process died before a sync
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n, err := newNode(ctx, config, boot, log)
	if err != nil {
		return err
	}
	go func() {
		// The supervisor sends nothing more, so any result means that it has closed stdin or died.
		_, _ = boot.in.ReadByte()
		cancel()
	}()
	ready := make(chan struct{})
	go boot.report(n, ready)
	return n.run(func() {
		close(ready)
		boot.send(hsmproto.BootHello{Ready: true, Listens: n.listens, PeerKey: n.peerKey.fingerprint, AuditLost: n.auditLost})
	})
}

// dialogue exchanges lines of JSON with the supervisor, on standard input and output.
type dialogue struct {
	in *bufio.Reader

	mu  sync.Mutex // guards the fields below
	out *json.Encoder
	err error // first error of send
}

// report sends progress messages until the HSM is ready or ends.
func (d *dialogue) report(n *node, ready <-chan struct{}) {
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	before := n.reads.Load()
	for {
		select {
		case <-ticker.C:
		case <-ready:
			return
		case <-n.ctx.Done():
			return
		}
		if reads := n.reads.Load(); reads != before {
			d.send(hsmproto.BootHello{Reads: reads})
			before = reads
		}
	}
}

func (d *dialogue) receive(message any) error {
	line, err := d.in.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("hsmnode: reading from the supervisor: %w", err)
	}
	defer clear(line) // it may hold the platform secret
	if err := json.Unmarshal(line, message); err != nil {
		return fmt.Errorf("hsmnode: decoding a message of the supervisor: %w", err)
	}
	return nil
}

// failure returns the first error of send.
func (d *dialogue) failure() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

func (d *dialogue) send(hello hsmproto.BootHello) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.out.Encode(hello); err != nil && d.err == nil {
		d.err = fmt.Errorf("hsmnode: writing to the supervisor: %w", err)
	}
}

type node struct {
	config      hsmproto.BootConfig // without its secrets
	provider    secret.Bytes        // share of the key that seals backups; may be empty
	log         *slog.Logger
	roots       roots
	vault       *vault
	audit       *auditLog
	auditLost   bool        // audit records were missing at the start
	auditFailed atomic.Bool // a failure of the audit log was logged
	hardware    tls.Certificate
	peerKey     peerKey
	listens     map[int]string // see hsmproto.BootHello; set before the group starts

	ctx        context.Context // ends with the HSM
	cancel     context.CancelCauseFunc
	work       sync.WaitGroup
	links      *links
	peers      *peers
	sessions   *sessions
	clients    sync.Map // from hsmproto.Binding to *client, for each connection to the client port
	hasher     *hasher
	strangers  *quota.Queue // limits requests of unauthenticated clients
	handshakes slots        // limits the CPUs that handshakes use
	generating slots        // limits the CPUs that generate RSA keys
	signing    slots        // limits the uses of private keys to the number of CPUs

	group      atomic.Pointer[group] // nil until the HSM joins a cluster
	regroup    sync.Mutex            // one change of group at a time
	readOnly   readOnly
	reads      atomic.Uint64 // entries read from the replicated log
	leadership signal        // the leader or the group may have changed
	newMembers signal        // the control plane has sent a membership
}

func newNode(ctx context.Context, config hsmproto.BootConfig, boot *dialogue, log *slog.Logger) (*node, error) {
	n := &node{config: config, links: newLinks(), hasher: newHasher(), log: log.With("hsm", config.HsmID)}
	n.handshakes, n.generating, n.signing = newSlots(), newSlots(), make(slots, runtime.GOMAXPROCS(0))
	n.strangers = quota.NewQueue(quota.Rate{PerSecond: strangerRate, Burst: 1}, strangerWait)
	n.config.PlatformSecret, n.config.ProviderShare, n.config.PeerKey = nil, nil, nil
	n.provider = secret.New(bytes.Clone(config.ProviderShare))
	n.ctx, n.cancel = context.WithCancelCause(ctx)
	n.readOnly.on = config.ReadOnly
	n.peers, n.sessions = newPeers(n), newSessions(n)
	var err error
	n.roots, err = parseRoots(&config)
	if err != nil {
		return nil, err
	}
	n.vault, err = openDevice(&config, n.roots, boot)
	if err != nil {
		return nil, err
	}
	if err := n.openAudit(filepath.Join(config.Dir, auditFolder)); err != nil {
		return nil, err
	}
	d := n.vault.get()
	key, err := parseKey(d.HardwareKey)
	if err != nil {
		return nil, err
	}
	leaf, public, err := n.roots.parseHardware(d.Provider, d.IncarnationID)
	if err != nil {
		return nil, err
	}
	if !public.Equal(key.Public().(*ecdsa.PublicKey)) {
		return nil, errors.New("hsmnode: the hardware certificate is for another key")
	}
	n.hardware = tls.Certificate{Certificate: [][]byte{d.Provider}, PrivateKey: key, Leaf: leaf}
	n.peerKey, err = certifyPeerKey(config.PeerKey, n.hardware)
	if err != nil {
		return nil, err
	}
	return n, n.vault.removeOldGroups()
}

// run serves the ports until the context ends. It calls ready when all ports are open.
func (n *node) run(ready func()) error {
	listeners, err := n.listen()
	if err != nil {
		return err
	}
	g, err := n.startGroup()
	if err != nil {
		return errors.Join(err, closeAll(listeners))
	}
	n.group.Store(g)
	for i, serve := range []func(net.Listener){n.acceptClients, n.acceptManagement, n.acceptPeers} {
		n.work.Go(func() { serve(listeners[i]) })
	}
	n.work.Go(func() { n.sessions.run(n.ctx) })
	n.work.Go(n.followPeerKeys)
	n.work.Go(n.followEnforcement)
	ready()
	n.log.Info("HSM is ready", "node", n.config.IncarnationID, "address", n.config.Address, "listens", n.listens)
	<-n.ctx.Done()
	return n.shutdown(listeners)
}

func (n *node) shutdown(listeners []net.Listener) error {
	err := context.Cause(n.ctx)
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	err = errors.Join(err, closeAll(listeners))
	n.work.Wait()
	n.regroup.Lock()
	defer n.regroup.Unlock()
	if g := n.group.Load(); g != nil {
		err = errors.Join(err, g.close())
	}
	return errors.Join(err, n.audit.close())
}

// fail ends the HSM because of err and returns err. The supervisor will restart the HSM.
func (n *node) fail(err error) error {
	n.log.Error("HSM ends because of an error", "error", err)
	n.cancel(err)
	return err
}

// listen opens the ports for clients, management and peers, in this order.
func (n *node) listen() ([]net.Listener, error) {
	var listeners []net.Listener
	n.listens = make(map[int]string)
	for _, port := range []int{hsmproto.ClientPort, hsmproto.ManagementPort, hsmproto.PeerPort} {
		wanted := cmp.Or(n.config.Listen[port], net.JoinHostPort(n.config.Address, strconv.Itoa(port)))
		l, err := addressbook.Listen(wanted)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("hsmnode: opening a port: %w", err), closeAll(listeners))
		}
		listeners = append(listeners, l)
		n.listens[port] = l.Addr().String()
	}
	return listeners, nil
}

func closeAll(listeners []net.Listener) error {
	var err error
	for _, l := range listeners {
		err = errors.Join(err, l.Close())
	}
	return err
}
