package network

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// Config configures a Service. Store and Now are required.
type Config struct {
	Store Store
	Now   func() time.Time
	// Connect opens a TCP connection to a port of an interface. If it is nil, a Service connects between the addresses of
	// the interfaces, which must then exist on this machine.
	Connect func(ctx context.Context, from, to *Interface, port int) (net.Conn, error)
	// DefaultBlock chooses the addresses of a default VPC, /16 to /18. If it is nil, AWS's default block is used.
	DefaultBlock func() netip.Prefix
	// KeepUnchecked keeps connections open while the database cannot be read, and checks them when it can. Set it if they must outlast outages.
	KeepUnchecked bool
	// Log gets a warning for each connection that the network closes; nil discards them.
	Log *slog.Logger
}

// Service is the network model of an installation, with its part of the EC2 API.
type Service struct {
	store   Store
	now     func() time.Time
	log     *slog.Logger
	connect func(ctx context.Context, from, to *Interface, port int) (net.Conn, error)
	gate    gate

	keepUnchecked bool
	defaultBlock  func() netip.Prefix
	initialised   sync.Map // has the scopes for which initDefaultVPC is done
}

// New returns a Service.
func New(c Config) *Service {
	s := &Service{store: c.Store, now: c.Now, log: c.Log, connect: c.Connect, defaultBlock: c.DefaultBlock, keepUnchecked: c.KeepUnchecked}
	if s.connect == nil {
		s.connect = connectDirectly
	}
	if s.defaultBlock == nil {
		s.defaultBlock = func() netip.Prefix { return awsBlock }
	}
	s.log = cmp.Or(s.log, slog.New(slog.DiscardHandler))
	return s
}

// attempts limits how often a change is tried if other nodes change the same record.
const attempts = 6

// change runs fn in a transaction that also stores the event (nil for other services' work). Then it checks all
// connections in the scope again. fn may run more than once.
func (s *Service) change(ctx context.Context, scope arn.Scope, event *audit.Event, fn func(Tx) error) error {
	err := event.Retry(attempts, fault.ErrConflict, func() error { return s.store.Change(ctx, event, fn) })
	if err == nil {
		s.enforce(ctx, scope)
	}
	return err
}

// defaultGroup allows all traffic between its members and all outbound traffic.
func defaultGroup(vpc *VPC) *Group {
	g := &Group{Scope: vpc.Scope, ID: newID("sg"), VpcID: vpc.ID, Name: "default", Description: "default VPC security group"}
	g.Rules = []Rule{{ID: newID("sgr"), Protocol: all, Group: g.ID}, allOut()}
	return g
}

// everywhere contains all IPv4 addresses.
var everywhere = netip.PrefixFrom(netip.IPv4Unspecified(), 0)

// all means every protocol.
const all = "-1"

// allOut returns the rule that every new security group has.
func allOut() Rule { return Rule{ID: newID("sgr"), Egress: true, Protocol: all, CIDR: everywhere} }

// defaultACL allows everything.
func defaultACL(vpc *VPC) *ACL {
	return &ACL{Scope: vpc.Scope, ID: newID("acl"), VpcID: vpc.ID, Default: true, Entries: []Entry{
		{Number: 100, Protocol: all, CIDR: everywhere}, {Egress: true, Number: 100, Protocol: all, CIDR: everywhere},
	}}
}

// newID returns a random ID in EC2's format: the prefix and 17 hex digits.
func newID(kind string) string {
	random := make([]byte, 9)
	_, _ = cryptorand.Read(random) // never fails: crypto/rand ends the program instead
	return kind + "-" + hex.EncodeToString(random)[:17]
}

// derived returns the ID of a resource that each VPC has once. It differs from the VPC's ID only in the prefix.
func derived(kind, vpcID string) string { return kind + strings.TrimPrefix(vpcID, "vpc") }

var directions = strings.NewReplacer("northeast", "ne", "northwest", "nw", "southeast", "se", "southwest", "sw",
	"north", "n", "south", "s", "east", "e", "west", "w", "central", "c", "gov", "g", "-", "")

// zoneID returns the ID of a zone, which is the same for all accounts: use1-az1 for us-east-1a.
func zoneID(zone string) string {
	region, letter := zone[:len(zone)-1], zone[len(zone)-1]
	return fmt.Sprintf("%s-az%d", directions.Replace(region), letter-'a'+1)
}

// isMissing reports whether err means that a record does not exist.
func isMissing(err error) bool { return errors.Is(err, fault.ErrNotFound) }
