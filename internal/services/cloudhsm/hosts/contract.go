// Package hosts runs the HSMs of an installation on the machines of its nodes.
//
// Every node has a Fleet. It knows from the database which machines run HSMs and how these are, and sends them requests as rows of the
// database. A node with a directory for HSMs is also a Host: it executes the requests with a fleet.Fleet, which runs the processes, and
// reports on them. So no machine needs an open port for management, and a copy of the database cannot command the HSMs of its original.
//
// Only the holder of the lease "clusters" decides where an HSM runs, and when it starts. A machine decides its own zone.
package hosts

import (
	"context"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/services/cloudhsm"
)

// Machine is a machine that runs HSMs.
type Machine struct {
	ID      string // random; the file "host" in its directory has it
	Name    string // of the machine
	Node    string // the process that runs the HSMs, which a restart replaces
	Address string // at which the HSMs listen
	Zone    string // the last letter of the Availability Zone
	// Beat grows with each poll of Node, as long as Node is alive. It is negative if Node has ended.
	Beat int64
}

// Place is where an HSM runs.
type Place struct {
	HsmID string
	Host  string
	// Gone: the HSM was deleted, but its directory may still exist on the machine.
	Gone bool
}

// Report is what a machine says about one of its HSMs.
type Report struct {
	HsmID string `json:"-"`
	Host  string `json:"-"`
	Node  string `json:"-"` // the process that wrote the report
	// Health has no times, because machines have different clocks.
	Health cloudhsm.Health   `json:"health"`
	Entry  addressbook.Entry `json:"entry"` // empty until the HSM has started
	// BootID names the running kernel, so it is the same for nodes on one computer. It is empty except on Linux.
	BootID string `json:"bootId,omitempty"`
}

// Checked is what a machine has found wrong with its network and ports.
type Checked struct {
	Host string `json:"-"`
	Node string `json:"node"` // the process that checked
	// AddressGone: the machine does not have Machine.Address.
	AddressGone bool `json:"addressGone,omitempty"`
	// Unreached says why connections to other machines fail, by their Machine.Node.
	Unreached map[string]string `json:"unreached,omitempty"`
	// Closed lists the ports of other machines' HSMs to which connections fail.
	Closed []Port `json:"closed,omitempty"`
	// BusyPorts counts the machine's ports for HSMs that are taken by anything but its own HSMs.
	BusyPorts int `json:"busyPorts,omitempty"`
}

// Port is a port of an HSM that has joined a replication group. An HSM that joins again has another incarnation or group, so it is never
// excluded for failures from before.
type Port struct {
	Incarnation string `json:"incarnation"`
	Group       uint64 `json:"group"`
	Number      int    `json:"number"` // hsmproto.ClientPort or hsmproto.PeerPort
}

// State is what the database has about all machines.
type State struct {
	Machines []Machine
	Places   []Place
	Reports  []Report
	Checks   []Checked
	// CorruptedPlaces are missing from Places, because they failed their integrity check.
	CorruptedPlaces []fault.Record
	// OwnBeat is the beat of the node that has read the state, whether or not it is a machine.
	OwnBeat int64
	// ClientKeys are the fingerprints with which HSMs recognise the nodes (addressbook.Book.ClientKey), sorted.
	ClientKeys []string
}

// Request is a request to the machine of an HSM.
type Request struct {
	Seq    int64
	Host   string
	HsmID  string
	Method string
	Body   []byte // JSON
	// Recipient is the Machine.Node that may execute the request. Sender is another such ID, and uses each Number once.
	Recipient, Sender string
	Number            int64
}

// Store keeps the tables of machines, and leaves out rows without a valid proof. Its changes name Kind, with one of the references below.
type Store interface {
	State(ctx context.Context) (*State, error)
	// Enter adds a machine, or replaces its record. An empty zone becomes the one that the record has, or else that with the fewest machines that run.
	Enter(ctx context.Context, m Machine) (Machine, error)
	// Move gives a machine the zone m.Zone, unless it has HSMs or another node than m.Node, or a machine of that zone runs.
	Move(ctx context.Context, m Machine) (moved bool, err error)
	// Forget removes a machine with its places and reports.
	Forget(ctx context.Context, id string) error
	Put(ctx context.Context, p Place) error
	// Remove removes the place of an HSM and its report.
	Remove(ctx context.Context, hsmID string) error
	Report(ctx context.Context, r Report) error
	// PutChecked replaces the result of a machine's check, unless its record names another node.
	PutChecked(ctx context.Context, c Checked) error

	// Send stores a request, and sets its Seq, Sender and Number.
	Send(ctx context.Context, r *Request) error
	// Reply returns the reply to a request, or nil before there is one. A withdrawn request is fault.ErrNotFound.
	Reply(ctx context.Context, r Request) ([]byte, error)
	Withdraw(ctx context.Context, seq int64) error
	// WithdrawAll withdraws the requests of all processes.
	WithdrawAll(ctx context.Context) error
	// Requests returns the requests to this process of a machine that have no reply, oldest first.
	Requests(ctx context.Context, host string) ([]Request, error)
	// Answer stores the reply to a request, unless it was withdrawn.
	Answer(ctx context.Context, r Request, reply []byte) error
}

// Kind is the kind of all changes of a Store.
const Kind = "hsm"

// References of Kind.
const (
	StateRef   = "state"
	RequestRef = "request "
	ReplyRef   = "reply "
)
