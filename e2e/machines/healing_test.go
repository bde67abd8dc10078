//go:build long

package machines

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/jackc/pgx/v5"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/storage/postgrestest"
)

// wall is a firewall around one of three machines.
type wall struct {
	around  string // "leader" or "follower" for the machine of such an HSM, or the name of a lease for its holder
	in, out bool   // the directions of the connections that it stops
	port    int    // hsmproto.ClientPort or hsmproto.PeerPort; 0 means all ports
	verdict string
	active  int // HSMs while it stands
}

// Verdicts of nftables.
const (
	drop    = "drop"
	reset   = "reject with tcp reset"
	dropNew = "tcp flags & (syn | ack) == syn drop" // like a stateful firewall, it spares open connections
)

// TestFirewallHeals puts one firewall after the other around a machine. The other machines must go on, also after a restart.
func TestFirewallHeals(t *testing.T) {
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	s := newWalledSite(t)
	walls := []wall{
		{around: "leader", in: true, verdict: drop, active: 2},
		{around: "stores", out: true, verdict: reset, active: 3},
		{around: "leader", in: true, verdict: dropNew, active: 2},
		{around: "leader", in: true, port: hsmproto.PeerPort, verdict: reset, active: 2},
		{around: "leader", in: true, port: hsmproto.ClientPort, verdict: drop, active: 3},
		{around: "leader", in: true, verdict: "reject", active: 2},
		{around: "leader", in: true, out: true, verdict: reset, active: 2},
		{around: "leader", out: true, verdict: drop, active: 3},
		{around: "follower", in: true, port: hsmproto.PeerPort, verdict: drop, active: 2},
		{around: "follower", in: true, port: hsmproto.ClientPort, verdict: reset, active: 3},
		{around: "follower", out: true, port: hsmproto.PeerPort, verdict: drop, active: 3},
		{around: "clusters", in: true, verdict: reset, active: 2},
		{around: "clusters", in: true, out: true, verdict: drop, active: 2},
	}
	for _, w := range walls[:choose(2, len(walls))] {
		t.Logf("%+v", w)
		s.outlast(w)
	}
}

// TestFirewallWithTwoHsms has a third machine without an HSM. The HSM behind the firewall must not be the one that goes on.
func TestFirewallWithTwoHsms(t *testing.T) {
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	s := newWalledSite(t)
	cluster := s.Cluster()
	_, err := s.Nodes[0].CloudHSM().DeleteHsm(t.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: cluster.ClusterId, HsmId: cluster.Hsms[2].HsmId})
	s.Must(err)
	s.Await("the HSM to be deleted", func() bool { return len(s.Cluster().Hsms) == 2 })
	for _, w := range []wall{{around: "leader", in: true, out: true, verdict: drop}, {around: "leader", in: true, verdict: drop}} {
		s.awaitSessions(2, s.Nodes...)
		n := s.behind(w)
		s.Ask(s.Others(s.machines[n])[0])
		open := keywardtest.FilterWith(s, "wall", w.verdict, s.rules(w, n)...)
		s.AwaitActive(1)
		s.awaitNewNode()
		open()
		s.AwaitActive(2)
		s.AwaitMachines(3)
	}
}

// walledSite is a site whose firewall knows the packets to a machine by its address, and those from it by the group of its processes.
type walledSite struct {
	*site
	machines []*node
	keys     []string // all that were created
}

func machineAddress(n int) string { return fmt.Sprint("127.0.0.", 11+n) }
func machineGroup(n int) uint32   { return uint32(60011 + n) }

func newWalledSite(t *testing.T) *walledSite {
	s := &site{&sitetest.Site{T: t, Dir: t.TempDir(), Database: postgrestest.Database(t, "")}}
	for n := range 3 {
		machine := &node{Directory: t.TempDir()}
		options := keywardtest.Options{Group: machineGroup(n), Args: []string{"--hsms", machine.Directory, "--hsm-address", machineAddress(n)}}
		if n == 0 {
			machine.Installation = keywardtest.Nodes(t, s.Database, 1, options)[0]
		} else {
			machine.Installation = s.Nodes[0].Join(s.Database, options)
		}
		s.Nodes = append(s.Nodes, machine)
	}
	s.Store = s.Nodes[0].CreateKeyStore(s.Dir)
	s.Key = s.MustCreate(s.Nodes[0])
	s.awaitSessions(3, s.Nodes...)
	return &walledSite{site: s, machines: slices.Clone(s.Nodes)}
}

// outlast checks the key store while a firewall stands, and after it.
func (s *walledSite) outlast(w wall) {
	n := s.behind(w)
	walled := s.machines[n]
	sound := s.Others(walled)
	s.Ask(sound[0])
	open := keywardtest.FilterWith(s, "wall", w.verdict, s.rules(w, n)...)
	awaitDoctor := func() {
		s.Await("the doctor to name the firewall", func() bool {
			said := keywardtest.Unwrap(s.Shell("keyward doctor || true"))
			return strings.Contains(said, "Open TCP ports 2200 to 2299") && strings.Contains(said, "("+machineAddress(n)+")")
		})
	}
	awaitDoctor()
	s.awaitCreate(sound...)
	if w.around == "stores" {
		s.Await("another node to connect key stores", func() bool { return s.holder("stores") != walled })
		s.Disconnect()
		s.SetPassword("AnotherPassword")
		s.Connect("AnotherPassword")
		s.AwaitStore(types.ConnectionStateTypeConnected)
	}
	s.AwaitActive(w.active)
	s.awaitNewNode()
	if !w.out {
		s.awaitCreate(walled)
	}
	awaitDoctor()
	s.AwaitActive(w.active)

	open()
	s.AwaitActive(3)
	s.AwaitMachines(3)
	s.awaitSessions(3, s.Nodes...)
	for _, key := range s.keys {
		s.Await("a key from behind the firewall to work", func() bool { return s.Use(walled.KMS(), key) == nil })
	}
}

// awaitNewNode waits until a node without HSMs can use the key. It logs in like a node that has restarted, but takes no HSM out.
func (s *walledSite) awaitNewNode() {
	late := s.Join("")
	s.Await("a new node to use the key", func() bool { return s.Use(late.KMS(), s.Key) == nil })
	late.Stop()
	s.Nodes = s.Others(late)
}

// awaitCreate waits until each of some nodes has created a key.
func (s *walledSite) awaitCreate(nodes ...*node) {
	for _, n := range nodes {
		s.Await("CreateKey to work", func() bool {
			key, err := s.Create(n.Installation.KMS())
			if err == nil {
				s.keys = append(s.keys, key)
			}
			return err == nil
		})
	}
}

// behind returns the number of the machine that a firewall surrounds.
func (s *walledSite) behind(w wall) (n int) {
	if w.around != "leader" && w.around != "follower" {
		return slices.Index(s.machines, s.holder(w.around))
	}
	s.Await("a "+w.around, func() bool {
		for n = range s.machines {
			if status := s.report(n).Health.Status; status.Leader != "" && (status.Leader == status.IncarnationID) == (w.around == "leader") {
				return true
			}
		}
		return false
	})
	return n
}

// report returns the report of a machine on its HSM. No API shows the leader.
func (s *walledSite) report(n int) (r hosts.Report) {
	database, err := pgx.Connect(s.Context(), s.Database)
	s.Must(err)
	defer func() { _ = database.Close(s.Context()) }()
	var text []byte
	err = database.QueryRow(s.Context(), `SELECT report FROM hsm_report JOIN hsm_host ON id = host WHERE address = $1`, machineAddress(n)).Scan(&text)
	if !errors.Is(err, pgx.ErrNoRows) {
		s.Must(errors.Join(err, json.Unmarshal(text, &r)))
	}
	return r
}

// rules returns the rules of nftables for a firewall around a machine.
func (s *walledSite) rules(w wall, n int) (all []string) {
	to := func(n int) string {
		ports := "2200-2299"
		if w.port != 0 {
			_, ports, _ = strings.Cut(s.report(n).Entry.Listens[w.port], ":")
		}
		return fmt.Sprintf("ip daddr %s tcp dport %s", machineAddress(n), ports)
	}
	if w.in {
		all = append(all, fmt.Sprintf("meta skgid != %d %s", machineGroup(n), to(n)))
	}
	for other := range s.machines {
		if w.out && other != n {
			all = append(all, fmt.Sprintf("meta skgid %d %s", machineGroup(n), to(other)))
		}
	}
	return all
}
