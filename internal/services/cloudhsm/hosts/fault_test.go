package hosts

import (
	"maps"
	"net"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// checkedBy returns the view of the machines a, b and c. "ab" in failed means that a does not reach b.
func checkedBy(failed string, change func(*State)) (v view) {
	for n := range 2 {
		var s State
		for _, id := range []string{"a", "b", "c"} {
			s.Machines = append(s.Machines, Machine{ID: id, Name: "kms-" + id, Node: id, Address: "192.0.2.1", Beat: int64(n)})
			c := Checked{Host: id, Node: id, Unreached: map[string]string{}}
			for pair := range strings.FieldsSeq(failed) {
				if pair[:1] == id {
					c.Unreached[pair[1:]] = reasonRefused
				}
			}
			s.Checks = append(s.Checks, c)
		}
		if change != nil {
			change(&s)
		}
		v = v.update(&s, second(n))
	}
	return v
}

func TestFault(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, failed string
		change       func(*State)
		want         string
	}{
		{"all is well", "", nil, ""},
		{"nothing gets in", "ac bc", nil, "c blocked"},
		{"nothing gets out", "ca cb", nil, "c blocked"},
		{"both directions", "ac bc ca cb", nil, "c blocked"},
		{"one path", "ac", nil, "c blocked"},
		{"two firewalls", "ab cb ac bc", nil, "b blocked, c blocked"},
		{"three firewalls", "ab ac ba bc ca cb", nil, "a blocked, b blocked, c blocked"},
		{"the others have not checked yet", "ca cb", func(s *State) { s.Checks = s.Checks[2:] }, "c blocked"},
		{"the machine is off", "ac bc ca cb", func(s *State) { s.Machines[2].Beat = -1 }, ""},
		{"its node has restarted", "ac bc ca cb", func(s *State) { s.Machines[2].Node = "new" }, ""},
		{"its address is gone", "ac bc ca cb", func(s *State) { s.Checks[2].AddressGone = true }, "c wrong-address"},
		{"it has the loopback address", "ac bc", func(s *State) { s.Machines[2].Address = "127.0.0.1" }, "c wrong-address"},
		{"an HSM cannot start", "", func(s *State) {
			s.Places, s.Reports = []Place{{HsmID: "hsm", Host: "c"}}, []Report{{HsmID: "hsm", Host: "c", Node: "c"}}
			s.Reports[0].Health.StartError = "the disk is full"
		}, "c failing"},
	} {
		v := checkedBy(c.failed, c.change)
		var got []string
		for _, m := range v.state.Machines {
			if f := v.faults[m.ID]; f.Code != "" {
				got = append(got, m.ID+" "+f.Code)
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestChooseAvoidsFirewall(t *testing.T) {
	t.Parallel()
	if v := checkedBy("ba ca", nil); v.choose(cloudhsm.HsmSpec{}, nil) != "b" {
		t.Error("a new HSM goes to the blocked machine")
	}
}

// TestMisses checks that only the network causes an alarm.
func TestMisses(t *testing.T) {
	t.Parallel()
	restart := func(s *State) { s.Machines[0].Node = "second" }
	for _, c := range []struct {
		name     string
		readings []reading // a check ends after each
		passes   int       // the second of a check that succeeds
		alarm    bool
	}{
		{"a firewall", []reading{{2, 3, nil}, {3, 4, nil}, {4, 5, nil}}, 0, true},
		{"lost packets", []reading{{2, 3, nil}, {3, 4, nil}, {4, 5, nil}, {5, 6, nil}, {6, 7, nil}}, 4, false},
		{"the machine loses power", stalled(3, 2, 9), 0, false},
		{"this machine reads nothing new", []reading{{2, 3, nil}, {2, 3, nil}, {2, 3, nil}, {3, 9, nil}}, 0, false},
		{"the node restarts", []reading{{2, 3, nil}, {3, 4, nil}, {4, 1, restart}, {5, 2, restart}}, 0, false},
	} {
		var missed misses
		alarm := false
		for n, r := range c.readings {
			v := replay(afterStart(c.readings[:n+1]...))
			results := map[target]string{{node: "first"}: reasonSilent, {node: "second"}: reasonSilent}
			if r.second == c.passes {
				results[target{node: "first"}] = ""
			}
			missed = missed.update(&v, results)
			unreached, _ := missed.lasting()
			alarm = alarm || len(unreached) > 0
		}
		if alarm != c.alarm {
			t.Errorf("%s: alarm %v", c.name, alarm)
		}
	}
}

// TestMissesWithoutListener has a machine whose HSM is being made anew, so that a firewall before its ports cannot be seen.
func TestMissesWithoutListener(t *testing.T) {
	t.Parallel()
	v := replay(afterStart())
	missed := misses{{node: "first"}: {count: missLimit}, {"first", Port{Incarnation: "hsm.1"}}: {count: missLimit}}
	for n := range idleLimit + 1 {
		missed = missed.update(&v, nil)
		if unreached, closed := missed.lasting(); (len(unreached) > 0) != (n < idleLimit) || len(closed) > 0 {
			t.Errorf("check %d: %v, %v", n, unreached, closed)
		}
	}
}

// TestReach checks that failures count only for the incarnation and group that had them.
func TestReach(t *testing.T) {
	t.Parallel()
	v := checkedBy("", func(s *State) {
		s.Checks[0].Closed = []Port{{"hsm.1", 4, hsmproto.ClientPort}, {"hsm.1", 4, hsmproto.PeerPort}}
		s.Checks[1].Closed = s.Checks[0].Closed[1:]
	})
	for _, c := range []struct {
		incarnation string
		group       uint64
		want        string
	}{{"hsm.1", 4, "a b"}, {"hsm.2", 4, ""}, {"hsm.1", 5, ""}} {
		r := v.reach(v.machine("c"), hsmproto.StatusReply{IncarnationID: c.incarnation, Joined: true, Progress: hsmproto.Progress{Group: c.group}})
		if strings.Join(r.MissedBy, " ") != c.want || r.NoClients {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestStranded(t *testing.T) {
	t.Parallel()
	for failed, want := range map[string]bool{"": false, "ca": false, "ac bc": false, "ca cb": true, "ac bc ca cb": true, "ab ac ba bc ca cb": false} {
		if v := checkedBy(failed, nil); v.stranded("c") != want || v.stranded("a") || v.stranded("") {
			t.Errorf("%q: want %v for c, and false for others", failed, want)
		}
	}
}

func TestProbe(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0") // it accepts nothing
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	conn, err := net.Dial("tcp", busy.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	open := listener{busy.Addr().String(), Port{"hsm.1", 0, hsmproto.ClientPort}}
	closed := listener{conn.LocalAddr().String(), Port{"hsm.1", 0, hsmproto.PeerPort}}
	whole, clients, peers := target{node: "n"}, target{"n", open.port}, target{"n", closed.port}
	for _, c := range []struct {
		listeners, own []listener
		want           map[target]string
	}{
		{[]listener{open}, nil, map[target]string{whole: "", clients: ""}},
		{[]listener{open, closed}, nil, map[target]string{whole: reasonRefused, clients: "", peers: reasonRefused}},
		{[]listener{open}, []listener{open}, map[target]string{whole: reasonOwn, clients: reasonOwn}},
	} {
		if got := probe(t.Context(), Machine{Node: "n"}, c.listeners, c.own); !maps.Equal(got, c.want) {
			t.Errorf("%v beside %v: %v, want %v", c.listeners, c.own, got, c.want)
		}
	}
}
