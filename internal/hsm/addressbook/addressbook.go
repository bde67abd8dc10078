// Package addressbook maps the addresses of HSMs in their VPCs to the addresses on which their processes listen.
//
// The API, the stored records and the rules of the network contain only addresses of VPCs. An HSM listens on its own one if
// this machine has the address and no other process uses it. Otherwise it listens on free ports of 127.0.0.1. Clients
// therefore look up the HSM's Entry and connect with Dial.
//
// The supervisor of the HSMs keeps the Book. HSMs find each other in the Book's file. Other processes ask the supervisor
// (operation GetHsmAddresses of the API "keyward"). If HSMs run on several machines, each has a supervisor, whose Book also has the HSMs of
// the others.
package addressbook

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"keyward/internal/base/durable"
	"keyward/internal/base/servicedir"
	"keyward/internal/hsm/hsmproto"
)

// sharedAddress is the address that HSMs share if they cannot have their own.
const sharedAddress = "127.0.0.1"

// Entry describes where an HSM listens.
type Entry struct {
	HsmID     string `json:"hsmId"`
	ClusterID string `json:"clusterId"`
	VpcID     string `json:"vpcId"`
	IP        string `json:"ip"` // of the HSM's network interface; unique in the VPC
	// Listens maps ports of the network interface to addresses of this machine, "IP:port".
	Listens map[int]string `json:"listens"`
	// Supervisor is the process that started the HSM (Book.Supervisor). It is empty for entries of the time before the book's process.
	Supervisor string `json:"supervisor,omitempty"`
	// PeerKey is the fingerprint of the key that the HSM proves to other HSMs (hsmproto.BootConfig).
	PeerKey string `json:"peerKey,omitempty"`
	// ClientKeys are the fingerprints of all nodes' client keys. A supervisor writes them only to its file, in the entries of its own HSMs.
	ClientKeys []string `json:"clientKeys,omitempty"`
}

// Dial connects to a port of the HSM's network interface. source is the address of the caller's interface in the same VPC,
// or empty. It becomes the connection's source address if the HSM listens on its own address. Otherwise this machine may not
// have the VPC's addresses.
func (e Entry) Dial(ctx context.Context, port int, source string) (net.Conn, error) {
	address, ok := e.Listens[port]
	if !ok {
		return nil, fmt.Errorf("HSM %s does not listen on port %d", e.HsmID, port)
	}
	var dialer net.Dialer
	if source != "" && address == net.JoinHostPort(e.IP, strconv.Itoa(port)) {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
	}
	return dialer.DialContext(ctx, "tcp", address)
}

// Listen listens on the wanted address, or on a free port of 127.0.0.1 if that fails. An address for other machines has several ports, such
// as "192.0.2.1:2203,2200-2299". The first free one is used, and no other address.
func Listen(wanted string) (net.Listener, error) {
	if strings.Contains(wanted, ",") {
		return listenOnFirst(wanted)
	}
	l, err := net.Listen("tcp", wanted)
	if err == nil {
		return l, nil
	}
	l, second := net.Listen("tcp", net.JoinHostPort(sharedAddress, "0"))
	if second != nil {
		return nil, errors.Join(err, second)
	}
	return l, nil
}

func listenOnFirst(wanted string) (net.Listener, error) {
	colon := strings.LastIndex(wanted, ":")
	last := errors.New("other HSMs have all of them")
	for ports := range strings.FieldsFuncSeq(wanted[colon+1:], func(r rune) bool { return r == ',' }) {
		first, end, isRange := strings.Cut(ports, "-")
		from, err := strconv.Atoi(first)
		to := from
		if isRange && err == nil {
			to, err = strconv.Atoi(end)
		}
		if err != nil {
			return nil, fmt.Errorf("the address %s: %w", wanted, err)
		}
		for port := from; port <= to; port++ {
			l, err := net.Listen("tcp", wanted[:colon+1]+strconv.Itoa(port))
			if err == nil {
				return l, nil
			}
			last = err
		}
	}
	return nil, fmt.Errorf("no port of %s from %d to %d is free: %w", wanted[:colon], FirstSharedPort, LastSharedPort, last)
}

// Book has an Entry for each HSM that was started. It may be used concurrently.
type Book struct {
	path       string
	single     bool
	shared     string // see NewShared, also for isHere
	isHere     func(hsmID string) bool
	supervisor string
	client     *tls.Certificate

	mu         sync.Mutex // guards the fields below, and writes to the file
	entries    map[string]Entry
	others     []Entry // of other supervisors
	clientKeys []string
	unsaved    bool
}

// PathIn returns the path of the book in an installation's data directory.
func PathIn(data string) string { return filepath.Join(data, "hsm-addresses.json") }

// New returns a book that is stored in the file path, with the entries of an earlier Read. They are out of date, but HSMs
// get the same ports again if these are free. With single, all HSMs share 127.0.0.1.
func New(path string, single bool, earlier []Entry) *Book {
	single = single || runtime.GOOS != "linux" // only Linux has all addresses of 127.0.0.0/8
	b := &Book{path: path, single: single, supervisor: rand.Text(), client: newClientCertificate(), entries: make(map[string]Entry)}
	for _, e := range earlier {
		e.Supervisor, e.ClientKeys = "", nil
		b.entries[e.HsmID], b.unsaved = e, true
	}
	return b
}

// The ports of HSMs that other machines reach. A new HSM takes the lowest free ones.
const (
	FirstSharedPort = 2200
	LastSharedPort  = 2299
)

// NewShared returns a book of HSMs that other machines reach at a host's address. Without a path, the book has no file, and all its HSMs run
// on other machines. An HSM keeps its ports as long as isHere returns true for it.
func NewShared(path, host string, earlier []Entry, isHere func(hsmID string) bool) *Book {
	b := New(path, true, earlier)
	b.shared = host
	b.isHere = isHere
	return b
}

// Supervisor returns a random name of this process (hsmproto.Protocol).
func (b *Book) Supervisor() string { return b.supervisor }

// SetOthers replaces the entries of other supervisors. It ignores this supervisor's entries.
func (b *Book) SetOthers(all []Entry) {
	all = slices.DeleteFunc(all, func(e Entry) bool { return e.Supervisor == b.supervisor })
	b.mu.Lock()
	same := reflect.DeepEqual(all, b.others)
	if !same {
		b.others, b.unsaved = all, true
	}
	b.mu.Unlock()
	if !same {
		_ = b.Save() // the next Save repeats it
	}
}

// SupervisorAt returns the supervisor that must have started the HSM at an address, "IP:port", of its network interface or its machine.
func SupervisorAt(entries []Entry, clusterID, address string) string {
	ip, _, err := net.SplitHostPort(address)
	for _, e := range entries {
		hasIP := err == nil && e.IP == ip
		here := hasIP || slices.Contains(slices.Collect(maps.Values(e.Listens)), address)
		inCluster := clusterID == "" || e.ClusterID == clusterID
		if here && inCluster {
			return e.Supervisor
		}
	}
	return ""
}

// SupervisorAt is like the function SupervisorAt. Without an entry, it is this book's own.
func (b *Book) SupervisorAt(clusterID, address string) string {
	return cmp.Or(SupervisorAt(b.Entries(), clusterID, address), b.supervisor)
}

// Read returns the entries in the file path. A missing file has none.
func Read(path string) ([]Entry, error) {
	text, err := servicedir.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var entries []Entry
	if err == nil {
		err = json.Unmarshal(text, &entries)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the addresses of HSMs: %w", err)
	}
	return entries, nil
}

// Find returns the entry of an HSM in a list.
func Find(entries []Entry, hsmID string) (Entry, error) {
	at := slices.IndexFunc(entries, func(e Entry) bool { return e.HsmID == hsmID })
	if at < 0 {
		return Entry{}, fmt.Errorf("HSM %s has not been started", hsmID)
	}
	return entries[at], nil
}

// Wanted returns the address on which an HSM should listen for a port of its network interface. Only loopback addresses
// belong to an HSM alone: other addresses of a VPC may exist on this machine for another purpose.
func (b *Book) Wanted(hsmID, ip string, port int) string {
	if b.shared != "" && port != hsmproto.ManagementPort {
		return b.wantedByOthers(hsmID, port)
	}
	if own, err := netip.ParseAddr(ip); err == nil && own.IsLoopback() && !b.single {
		return net.JoinHostPort(ip, strconv.Itoa(port))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	earlier := b.entries[hsmID].Listens[port]
	if host, _, err := net.SplitHostPort(earlier); err == nil && host == sharedAddress {
		return earlier
	}
	return net.JoinHostPort(sharedAddress, "0")
}

// Put replaces the entry of an HSM.
func (b *Book) Put(e Entry) error {
	b.mu.Lock()
	// An HSM that had the address before is deleted, but a crash may have kept its entry in the file.
	maps.DeleteFunc(b.entries, func(_ string, old Entry) bool { return old.VpcID == e.VpcID && old.IP == e.IP })
	e.Supervisor = b.supervisor
	b.entries[e.HsmID], b.unsaved = e, true
	b.mu.Unlock()
	return b.Save()
}

// Remove removes the entry of a deleted HSM.
func (b *Book) Remove(hsmID string) error {
	b.mu.Lock()
	delete(b.entries, hsmID)
	b.unsaved = true
	b.mu.Unlock()
	return b.Save()
}

// Save writes the file if it does not have all changes. After an error of Put, Remove or Save, the change is in effect, and
// the next Save tries to write it again.
func (b *Book) Save() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.unsaved || b.path == "" {
		return nil
	}
	text, err := json.MarshalIndent(b.stored(), "", "  ")
	if err == nil {
		err = durable.Update(b.path, append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("storing the addresses of HSMs: %w", err)
	}
	b.unsaved = false
	return nil
}

func (b *Book) sorted() []Entry {
	known := maps.Clone(b.entries)
	for _, e := range b.others {
		known[e.HsmID] = e
	}
	all := make([]Entry, 0, len(known))
	for _, id := range slices.Sorted(maps.Keys(known)) {
		all = append(all, known[id])
	}
	return all
}

// Own returns the entries of the HSMs that this book's process has started.
func (b *Book) Own() []Entry {
	return slices.DeleteFunc(b.Entries(), func(e Entry) bool { return e.Supervisor != b.supervisor })
}

// Entries returns all entries, sorted by the IDs of the HSMs.
func (b *Book) Entries() []Entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sorted()
}

// Dial connects to a port of an address in a VPC, like Entry.Dial.
func (b *Book) Dial(ctx context.Context, vpcID, ip string, port int, source string) (net.Conn, error) {
	for _, e := range b.Entries() {
		if e.VpcID == vpcID && e.IP == ip {
			return e.Dial(ctx, port, source)
		}
	}
	return nil, fmt.Errorf("no HSM has the address %s in %s", ip, vpcID)
}

// DialIn connects to an HSM of a cluster by the address of its network interface, "IP:port".
func (b *Book) DialIn(ctx context.Context, clusterID, address string) (net.Conn, error) {
	return Dial(ctx, b.Entries(), clusterID, address)
}

// Dial connects to an HSM of a cluster by the address of its network interface, "IP:port". clusterID may be empty if only one
// HSM has the address. An address without an entry is dialled as it is.
func Dial(ctx context.Context, entries []Entry, clusterID, address string) (net.Conn, error) {
	ip, text, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return nil, err
	}
	var found []Entry
	for _, e := range entries {
		inCluster := clusterID == "" || e.ClusterID == clusterID
		if e.IP == ip && e.Listens[port] != "" && inCluster {
			found = append(found, e)
		}
	}
	switch len(found) {
	case 0:
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	case 1:
		return found[0].Dial(ctx, port, "")
	default:
		return nil, fmt.Errorf("the clusters %s and %s both have an HSM at %s", found[0].ClusterID, found[1].ClusterID, ip)
	}
}
