package diagnosistest

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/services/network"
)

// Situation changes a healthy World.
type Situation struct {
	ID    string                       // of the finding that it leads to
	when  kmstypes.ConnectionStateType // the state in which it shows; empty for any
	part  string                       // the changed part; situations of the same part exclude each other
	needs string                       // parts without which it cannot be seen
	cause func(*World)
}

// States in which situations show.
const (
	WhileConnected = kmstypes.ConnectionStateTypeConnected
	WhenFailed     = kmstypes.ConnectionStateTypeFailed
)

// Deny returns an entry of a network ACL that denies TCP traffic.
func Deny(number int, egress bool, from, to int) network.Entry {
	return network.Entry{Number: number, Egress: egress, Protocol: "6", Deny: true, CIDR: netip.MustParsePrefix("0.0.0.0/0"), FromPort: from, ToPort: to}
}

func (w *World) loseHsms() {
	w.Now = w.Now.Add(time.Minute)
	w.backUp(w.clusterID, 0) // deleting the last HSM makes a backup
	w.Cluster().hsms = nil
}

// Situations can be caused in the model.
var Situations = append(troubles(), []Situation{
	{"cluster-deleted", "", "cluster", "", func(w *World) { w.loseHsms(); delete(w.clusters, w.clusterID) }},
	{"subnet-not-found", WhenFailed, "subnet c", "cluster", func(w *World) { delete(w.subnets, "subnet-c") }},
	{"insufficient-addresses", WhenFailed, "subnet b", "cluster", func(w *World) {
		w.subnets["subnet-b"], w.unused["eni-x"], w.unused["eni-y"], w.unused["eni-z"] = 0, "subnet-b", "subnet-b", "subnet-b"
	}},
	{"subnet-nearly-full", "", "subnet b", "cluster", func(w *World) {
		w.subnets["subnet-b"], w.unused["eni-x"], w.unused["eni-y"] = 1, "subnet-b", "subnet-b"
	}},
	{"insufficient-hsms", WhenFailed, "hsms", "cluster", (*World).loseHsms},
	{"no-active-hsm", WhileConnected, "hsms", "cluster", (*World).loseHsms},
	{"network-acl", "", "acl", "cluster", func(w *World) { w.Entries = append(w.Entries, Deny(20, true, 1024, 65535)) }},
	// After the loss of a subnet, the new cluster's backup may or may not be of an HSM with the user.
	{"user-not-found", WhenFailed, "user", "cluster hsms subnet", func(w *World) { w.Cluster().partial = true }},
	{"near-lock-out", WhileConnected, "user", "cluster hsms", func(w *World) { w.Cluster().Locked = "inconsistent" }},
	{"disconnected", kmstypes.ConnectionStateTypeDisconnected, "store", "", func(*World) {}},
	{"material-deleted", WhileConnected, "keys", "cluster", func(w *World) {
		w.backUp(w.clusterID, 0)
		lost := w.Cluster().material[0]
		w.Cluster().material = w.Cluster().material[1:]
		w.events = slices.Insert(w.events, 0, diagnosis.Event{Name: "Decrypt", Time: w.Now, Key: lost, ErrorCode: "KMSInvalidStateException"})
	}},
	{"hsm-degraded", "", "hsms", "cluster", func(w *World) { c := w.Cluster(); c.hsms, c.degraded = c.hsms[:1], c.hsms[1:] }},
	{"one-hsm", "", "hsms", "cluster", func(w *World) { w.Cluster().hsms = w.Cluster().hsms[:1] }},
	{"one-zone", "", "hsms", "cluster", func(w *World) { w.Cluster().hsms = []string{zoneA, zoneA} }},
	{"no-backup", "", "backups", "cluster", func(w *World) {
		for n := range w.backups {
			w.backups[n].state = "PENDING_DELETION"
		}
	}},
	{"orphans", "", "orphans", "cluster hsms", func(w *World) { w.Cluster().material = append(w.Cluster().material, scope.Key("a'b c")) }},
}...)

// troubles returns the situations that package diagnosis causes.
func troubles() (all []Situation) {
	for _, t := range diagnosis.Troubles {
		s := Situation{t.ID, WhileConnected, "user", "cluster hsms", func(w *World) {
			w.variables["NEW"] = "by hand"
			w.Do(diagnosis.Step{Calls: t.Cause})
			w.variables["NEW"] = repaired
		}}
		if t.Code != "" {
			s.when = WhenFailed
		}
		if t.Link == diagnosis.LinkNetwork {
			s.part, s.needs = "group", "cluster"
		}
		// KMS reports only the first cause of a failed connection, and nothing else shows these two.
		if t.Code == kmstypes.ConnectionErrorCodeTypeInvalidCredentials || t.Code == kmstypes.ConnectionErrorCodeTypeUserLoggedIn {
			s.needs += " subnet acl"
		}
		all = append(all, s)
	}
	return all
}

// Hides reports whether b cannot be seen besides a.
func (a Situation) Hides(b Situation) bool {
	takesHsms := a.ID == "insufficient-hsms" || a.ID == "no-active-hsm"
	return a.part == b.part || strings.Contains(b.needs, a.part) && (a.part != "hsms" || takesHsms) ||
		strings.HasPrefix(a.part, "subnet") && strings.Contains(b.needs, "subnet")
}

// State returns the state in which both show, and whether there is one.
func (a Situation) State(b Situation) (kmstypes.ConnectionStateType, bool) {
	return cmp.Or(a.when, b.when, WhileConnected), a.when == "" || b.when == "" || a.when == b.when
}

// Arise causes situations and brings the store into a state.
func (w *World) Arise(state kmstypes.ConnectionStateType, all ...Situation) {
	if state != WhileConnected {
		w.Disconnect()
	}
	// The causes for kmsuser come first, because one cuts the network for a while.
	for _, first := range []bool{true, false} {
		for _, s := range all {
			if (s.part == "user") == first {
				s.cause(w)
			}
		}
	}
	if state == WhenFailed {
		w.Connect()
	}
}

// All returns a healthy World and one for each situation.
func All(t testing.TB) []*World {
	all := []*World{Healthy(t)}
	for _, s := range Situations {
		w := Healthy(t)
		w.Arise(cmp.Or(s.when, WhileConnected), s)
		all = append(all, w)
	}
	return all
}
