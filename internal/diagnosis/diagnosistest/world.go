// Package diagnosistest has a model of key stores that can be broken and repaired, for tests of diagnoses.
package diagnosistest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
	"keyward/internal/services/network"
)

// World is a small model of a key store and its cluster. Situations change it, Facts shows what a diagnosis could read, and Do has
// the effects of the calls in repairs. So a test can check that a repair leads to a healthy store.
type World struct {
	T      testing.TB
	Now    time.Time
	State  kmstypes.ConnectionStateType
	Code   kmstypes.ConnectionErrorCodeType
	Quotas diagnosis.Quotas
	Built  int // clusters that repairs have created
	// Inbound and Outbound report whether the cluster's security group has the required rules. Entries belong to the network ACL.
	Inbound, Outbound bool
	Entries           []network.Entry

	failure kmstypes.ConnectionErrorCodeType // of the last attempt to connect, until something has changed
	events  []diagnosis.Event
	log     []diagnosis.LogEntry
	keys    map[string]time.Time // KMS keys by ARN, with their creation
	subnets map[string]int       // free addresses by ID
	unused  map[string]string    // unattached network interfaces, and their subnets

	kmsPassword string // as KMS knows it
	clusterID   string
	clusters    map[string]*Cluster
	backups     []backup // oldest first
	variables   map[string]string
}

// Cluster is what the HSMs of a cluster hold, and their zones.
type Cluster struct {
	contents
	Locked   string   // as CloudHSM CLI shows it
	hsms     []string // zones of active HSMs
	degraded []string // zones of others
	session  bool     // an operator is logged in as kmsuser
	partial  bool     // some HSMs lack kmsuser
	mfa      bool     // of kmsuser
	made     time.Time
	source   string // the backup from which it was made
}

type contents struct {
	User     bool // the crypto user kmsuser exists
	Password string
	material []string // ARNs of KMS keys
}

type backup struct {
	id, state, cluster string
	made               time.Time
	contents
}

const (
	repaired            = "random" // the password that repairs give kmsuser
	zoneA, zoneB, zoneC = "us-east-1a", "us-east-1b", "us-east-1c"
	firstCluster        = "cluster-aaaaaaaaaaa"
	Group               = "sg-0123456789abcdef0"
	acl                 = "acl-0123456789abcdef0"
	storeID             = "cks-0123456789abcdef0"
)

var scope = arn.Scope{Account: "111122223333", Region: "us-east-1"}

var subnetOf = map[string]string{zoneA: "subnet-a", zoneB: "subnet-b", zoneC: "subnet-c"}

// Healthy returns a connected store with two keys, on a cluster with HSMs in two zones.
func Healthy(t testing.TB) *World {
	w := &World{
		T: t, Now: time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC), State: kmstypes.ConnectionStateTypeConnected,
		keys: map[string]time.Time{}, subnets: map[string]int{"subnet-a": 250, "subnet-b": 250, "subnet-c": 251}, unused: map[string]string{},
		Inbound: true, Outbound: true, kmsPassword: "by KMS", clusterID: firstCluster,
		Entries:   []network.Entry{{Number: 100, Protocol: "-1", CIDR: netip.MustParsePrefix("0.0.0.0/0")}, {Number: 100, Egress: true, Protocol: "-1", CIDR: netip.MustParsePrefix("0.0.0.0/0")}},
		variables: map[string]string{"NEW": repaired}, Quotas: diagnosis.Quotas{Clusters: 10, Hsms: 20},
	}
	first := &Cluster{hsms: []string{zoneA, zoneB}, Locked: "false", contents: contents{User: true, Password: "by KMS"}}
	w.clusters = map[string]*Cluster{firstCluster: first}
	w.CreateKey("1", 2*time.Hour)
	w.backUp(firstCluster, time.Hour)
	w.CreateKey("2", 30*time.Minute)
	return w
}

// CreateKey adds a KMS key that has the given age.
func (w *World) CreateKey(id string, age time.Duration) {
	w.keys[scope.Key(id)] = w.Now.Add(-age)
	w.Cluster().material = append(w.Cluster().material, scope.Key(id))
}

func (w *World) backUp(cluster string, age time.Duration) {
	kept := w.clusters[cluster].contents
	kept.material = slices.Clone(kept.material)
	w.backups = append(w.backups, backup{fmt.Sprintf("backup-%d", len(w.backups)), "READY", cluster, w.Now.Add(-age), kept})
}

// NextDay lets a day pass, on which the store's cluster makes a backup.
func (w *World) NextDay() {
	w.Now = w.Now.Add(24 * time.Hour)
	w.backUp(w.clusterID, time.Hour)
}

// DeleteMaterial deletes the material of the oldest key from the store's cluster.
func (w *World) DeleteMaterial() { w.Cluster().material = w.Cluster().material[1:] }

// Cluster returns the store's cluster, or nil.
func (w *World) Cluster() *Cluster { return w.clusters[w.clusterID] }

func (w *World) event(name string) {
	w.events = slices.Insert(w.events, 0, diagnosis.Event{Name: name, Time: w.Now, By: "user/ops", Cluster: w.clusterID})
}

// Disconnect ends the connection.
func (w *World) Disconnect() {
	w.State, w.Code = kmstypes.ConnectionStateTypeDisconnected, ""
	w.event("DisconnectCustomKeyStore")
	w.log = append(w.log, diagnosis.LogEntry{HsmId: "hsm-0", Time: w.Now, Opcode: "CN_LOGOUT", Session: "kms"})
}

// Connect tries to connect the store as KMS does.
func (w *World) Connect() {
	w.T.Helper()
	if w.State != kmstypes.ConnectionStateTypeDisconnected {
		w.T.Fatalf("the store is %s and cannot be connected", w.State)
	}
	if !w.Inbound || !w.Outbound {
		w.T.Fatal("KMS refuses to connect: a rule is missing")
	}
	w.event("ConnectCustomKeyStore")
	w.State, w.Code = kmstypes.ConnectionStateTypeFailed, w.attempt()
	w.failure = w.Code
	switch w.Code {
	case kmstypes.ConnectionErrorCodeTypeInvalidCredentials:
		w.log = append(w.log, diagnosis.LogEntry{HsmId: "hsm-0", Time: w.Now, Opcode: "CN_LOGIN", Failed: 1})
	case kmstypes.ConnectionErrorCodeTypeUserLoggedIn:
		w.log = append(w.log, diagnosis.LogEntry{HsmId: "hsm-0", Time: w.Now, Opcode: "CN_LOGIN", Failed: 4})
	}
	if w.Code == "" {
		w.State, w.kmsPassword = kmstypes.ConnectionStateTypeConnected, "by KMS again"
		w.Cluster().Password = w.kmsPassword
		w.log = append(w.log, diagnosis.LogEntry{HsmId: "hsm-0", Time: w.Now, Opcode: "CN_LOGIN", Session: "kms"})
	}
}

func (w *World) attempt() kmstypes.ConnectionErrorCodeType {
	c := w.Cluster()
	switch {
	case c == nil:
		return kmstypes.ConnectionErrorCodeTypeClusterNotFound
	case len(c.hsms) == 0:
		return kmstypes.ConnectionErrorCodeTypeInsufficientCloudhsmHsms
	case w.clusterID == firstCluster && len(w.subnets) < 3:
		return kmstypes.ConnectionErrorCodeTypeSubnetNotFound
	case slices.Contains(slices.Collect(maps.Values(w.subnets)), 0):
		return kmstypes.ConnectionErrorCodeTypeInsufficientFreeAddressesInSubnet
	case w.blocked():
		return kmstypes.ConnectionErrorCodeTypeNetworkErrors
	case !c.User, c.partial:
		return kmstypes.ConnectionErrorCodeTypeUserNotFound
	case c.mfa: // AWS documents only that the connection fails
		return kmstypes.ConnectionErrorCodeTypeInvalidCredentials
	case c.Locked != "false":
		return kmstypes.ConnectionErrorCodeTypeUserLockedOut
	case c.Password != w.kmsPassword:
		return kmstypes.ConnectionErrorCodeTypeInvalidCredentials
	case c.session:
		return kmstypes.ConnectionErrorCodeTypeUserLoggedIn
	default:
		return ""
	}
}

// blocked reports whether an entry denies something before the cluster's subnets are allowed.
func (w *World) blocked() bool {
	for _, e := range w.Entries {
		if e.Deny && !slices.ContainsFunc(w.Entries, func(o network.Entry) bool {
			return !o.Deny && o.Egress == e.Egress && o.Number < e.Number && o.CIDR.Bits() > 0 && o.FromPort <= e.FromPort && o.ToPort >= min(e.ToPort, 65535)
		}) {
			return true
		}
	}
	return false
}

func known[T any](w *World, source string, value T) diagnosis.Fact[T] {
	return diagnosis.Fact[T]{Value: value, Source: source, At: w.Now}
}

// Facts returns what a diagnosis could read.
func (w *World) Facts() diagnosis.Facts {
	s := diagnosis.Store{
		Read: w.Now,
		Entry: kmstypes.CustomKeyStoresListEntry{
			CustomKeyStoreId: aws.String(storeID), CustomKeyStoreName: aws.String("Example"), CloudHsmClusterId: &w.clusterID,
			ConnectionState: w.State, ConnectionErrorCode: w.Code,
		},
		Cluster: known(w, "cloudhsm:DescribeClusters", w.describeCluster(w.clusterID)),
		Network: known(w, "ec2:Describe…", w.network()),
		Events:  known(w, "cloudtrail:LookupEvents", w.events),
		Log:     known(w, "audit log", w.log),
	}
	if w.State == kmstypes.ConnectionStateTypeDisconnected {
		s.LastError = known(w, "keyward:GetLastConnectionError", w.failure)
	}
	if c := w.Cluster(); w.State == kmstypes.ConnectionStateTypeConnected && c != nil && c.Password != w.kmsPassword {
		s.Use = known(w, "kms:GenerateRandom", &diagnosis.Failure{Code: "KMSInvalidStateException", Message: "… The HSMs rejected the password of kmsuser."})
	}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(w.clusters))) {
		if id != w.clusterID {
			s.Relatives = append(s.Relatives, *w.describeCluster(id))
		}
	}
	var described []kmstypes.KeyMetadata
	for _, name := range slices.Sorted(maps.Keys(w.keys)) {
		state := kmstypes.KeyStateEnabled
		if w.State != kmstypes.ConnectionStateTypeConnected || w.Cluster() != nil && !slices.Contains(w.Cluster().material, name) {
			state = kmstypes.KeyStateUnavailable
		}
		described = append(described, kmstypes.KeyMetadata{Arn: aws.String(name), KeyState: state, CreationDate: aws.Time(w.keys[name])})
	}
	s.Keys = known(w, "kms:DescribeKey", described)
	var backups []hsmtypes.Backup
	for _, b := range slices.Backward(w.backups) {
		backups = append(backups, hsmtypes.Backup{
			BackupId: aws.String(b.id), ClusterId: aws.String(b.cluster), BackupState: hsmtypes.BackupState(b.state), CreateTimestamp: aws.Time(b.made),
			HsmType: aws.String("hsm2m.medium"), Mode: hsmtypes.ClusterModeFips, DeleteTimestamp: aws.Time(w.Now.AddDate(0, 0, 7)),
		})
	}
	s.Backups = known(w, "cloudhsm:DescribeBackups", backups)
	if c := w.Cluster(); c != nil && len(c.hsms) > 0 {
		users := []diagnosis.User{{Name: "admin", Role: "admin", Locked: "false", Coverage: "full"}}
		if c.User {
			coverage := map[bool]string{false: "full", true: "inconsistent"}[c.partial]
			users = append(users, diagnosis.User{Name: "kmsuser", Role: "crypto-user", Locked: c.Locked, MFA: c.mfa, Coverage: coverage})
		}
		s.Users = known(w, "user list", users)
		s.Material = known(w, "key list", c.material)
		s.Deleted = known(w, "kms:DescribeKey", slices.DeleteFunc(slices.Clone(c.material), func(key string) bool { return !w.keys[key].IsZero() }))
	}
	return diagnosis.Facts{
		Scope: scope, Now: w.Now, Stores: []diagnosis.Store{s}, Tool: diagnosis.DefaultTool, Quotas: known(w, "keyward:GetClusterQuotas", w.Quotas), Usage: w.usage(),
	}
}

func (w *World) usage() diagnosis.Usage {
	u := diagnosis.Usage{Clusters: len(w.clusters)}
	for _, c := range w.clusters {
		u.Hsms += len(c.hsms) + len(c.degraded)
	}
	return u
}

func (w *World) describeCluster(id string) *hsmtypes.Cluster {
	c := w.clusters[id]
	if c == nil {
		return nil
	}
	shown := &hsmtypes.Cluster{
		ClusterId: &id, State: hsmtypes.ClusterStateActive, SecurityGroup: aws.String(Group), VpcId: aws.String("vpc-1"),
		SubnetMapping: map[string]string{zoneA: "subnet-a", zoneB: "subnet-b"},
	}
	if id == firstCluster {
		shown.SubnetMapping = subnetOf
	}
	if c.source != "" {
		shown.SourceBackupId, shown.CreateTimestamp = &c.source, &c.made
	}
	for n, zone := range append(slices.Clone(c.hsms), c.degraded...) {
		h := hsmtypes.Hsm{
			HsmId: aws.String(fmt.Sprintf("hsm-%d", n)), EniId: aws.String(fmt.Sprintf("eni-%d", n)), State: hsmtypes.HsmStateActive,
			AvailabilityZone: aws.String(zone), SubnetId: aws.String(subnetOf[zone]), EniIp: aws.String(blockOf(subnetOf[zone]).Addr().Next().Next().String()),
		}
		if n >= len(c.hsms) {
			h.State, h.StateMessage = hsmtypes.HsmStateDegraded, aws.String("The HSM does not answer.")
		}
		shown.Hsms = append(shown.Hsms, h)
	}
	return shown
}

// blockOf returns 10.0.0.0/24 for subnet-a, 10.0.1.0/24 for subnet-b and so on.
func blockOf(subnet string) netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/24", subnet[len(subnet)-1]-'a'))
}

func (w *World) network() diagnosis.Network {
	n := diagnosis.Network{ACLs: []*network.ACL{{ID: acl, Entries: w.Entries}}}
	g := &network.Group{ID: Group}
	for egress, open := range map[bool]bool{false: w.Inbound, true: w.Outbound} {
		if open {
			g.Rules = append(g.Rules, network.Rule{Egress: egress, Protocol: "tcp", FromPort: 2223, ToPort: 2225, Group: Group})
		}
	}
	n.Groups = []*network.Group{g}
	for _, id := range slices.Sorted(maps.Keys(w.subnets)) {
		zone := "us-east-1" + id[len(id)-1:]
		n.Subnets = append(n.Subnets, diagnosis.Subnet{Subnet: network.Subnet{ID: id, VpcID: "vpc-1", Zone: zone, CIDR: blockOf(id), ACL: acl}, Free: w.subnets[id]})
	}
	for _, id := range slices.Sorted(maps.Keys(w.unused)) {
		n.Unused = append(n.Unused, &network.Interface{ID: id, SubnetID: w.unused[id]})
	}
	return n
}

// input has the members of all inputs in repairs.
type input struct {
	ClusterId, CloudHsmClusterId, AvailabilityZone, SourceBackupId, BackupId, NetworkInterfaceId, CidrBlock string
	KeyStorePassword, Password, ChangePassword, KeyArn                                                      string
	RuleNumber                                                                                              int
	Egress, EveryHsm, Deregister                                                                            bool
	PortRange                                                                                               network.Ports
}

// effects maps the operations of causes and repairs to functions that change the World.
var effects = map[string]func(*World, input){
	"DisconnectCustomKeyStore": func(w *World, _ input) { w.Disconnect() },
	"ConnectCustomKeyStore":    func(w *World, _ input) { w.Connect() },
	"UpdateCustomKeyStore": func(w *World, in input) {
		if w.State != kmstypes.ConnectionStateTypeDisconnected {
			w.T.Fatalf("the store is %s and cannot be updated", w.State)
		}
		w.event("UpdateCustomKeyStore")
		w.clusterID, w.kmsPassword = cmp.Or(in.CloudHsmClusterId, w.clusterID), cmp.Or(in.KeyStorePassword, w.kmsPassword)
		w.failure = ""
	},
	"user change-password": func(w *World, in input) {
		c := w.clusters[in.ClusterId]
		if !c.User || c.session || w.State == kmstypes.ConnectionStateTypeConnected && in.ClusterId == w.clusterID {
			w.T.Fatal("kmsuser's password cannot be changed now")
		}
		c.Password, c.Locked = in.Password, "false"
	},
	"user create": func(w *World, in input) {
		c := w.clusters[in.ClusterId]
		if c.User && !c.partial {
			w.T.Fatal("kmsuser exists already")
		}
		c.User, c.Locked = true, "false"
		if !c.partial { // the other HSMs keep the user's password
			c.Password = in.Password
		}
		c.partial = false
	},
	"user delete": func(w *World, in input) { w.clusters[in.ClusterId].User = false },
	"login": func(w *World, in input) {
		c := w.clusters[in.ClusterId]
		if in.Password == c.Password {
			c.session = true
			w.log = append(w.log, diagnosis.LogEntry{HsmId: "hsm-0", Time: w.Now, Opcode: "CN_LOGIN", Session: "1"})
			return
		}
		c.Locked = map[bool]string{false: "inconsistent", true: "true"}[in.EveryHsm]
	},
	"user change-mfa token-sign": func(w *World, in input) {
		c := w.clusters[in.ClusterId]
		c.mfa, c.Password, c.Locked = !in.Deregister, in.ChangePassword, "false"
	},
	"RevokeSecurityGroupIngress":    func(w *World, _ input) { w.Inbound = false },
	"AuthorizeSecurityGroupIngress": func(w *World, _ input) { w.Inbound = true },
	"AuthorizeSecurityGroupEgress":  func(w *World, _ input) { w.Outbound = true },
	"CreateNetworkAclEntry": func(w *World, in input) {
		w.Entries = append(w.Entries, network.Entry{
			Number: in.RuleNumber, Egress: in.Egress, Protocol: "6", CIDR: netip.MustParsePrefix(in.CidrBlock), FromPort: in.PortRange.From, ToPort: in.PortRange.To,
		})
	},
	"DeleteNetworkInterface": func(w *World, in input) {
		w.subnets[w.unused[in.NetworkInterfaceId]]++
		delete(w.unused, in.NetworkInterfaceId)
	},
	"CreateHsm": func(w *World, in input) {
		if w.usage().Hsms >= w.Quotas.Hsms {
			w.T.Fatal("the quota of HSMs is reached")
		}
		c := w.clusters[in.ClusterId]
		if len(c.hsms) > 0 {
			w.Now = w.Now.Add(time.Minute)
			w.backUp(in.ClusterId, 0)
			w.variables["BACKUP"] = w.backups[len(w.backups)-1].id
		}
		c.hsms = append(c.hsms, in.AvailabilityZone)
	},
	"DeleteHsm": func(w *World, in input) {
		if c := w.clusters[in.ClusterId]; len(c.degraded) > 0 {
			c.degraded = c.degraded[1:]
		} else {
			c.hsms = c.hsms[1:]
		}
	},
	"CreateCluster": func(w *World, in input) {
		at := slices.IndexFunc(w.backups, func(b backup) bool { return b.id == in.SourceBackupId })
		if w.backups[at].state != "READY" {
			w.T.Fatalf("%s is %s", in.SourceBackupId, w.backups[at].state)
		}
		w.Built++
		id := "cluster-" + strings.Repeat(string(rune('a'+w.Built)), 11)
		w.clusters[id] = &Cluster{contents: w.backups[at].contents, Locked: "false", made: w.Now, source: w.backups[at].id}
		w.variables["CLUSTER"] = id
	},
	"RestoreBackup": func(w *World, in input) {
		at := slices.IndexFunc(w.backups, func(b backup) bool { return b.id == in.BackupId })
		w.backups[at].state = "READY"
	},
	"DeleteOrphanedKeyMaterial": func(w *World, in input) {
		c, label := w.clusters[in.ClusterId], in.KeyArn
		c.material = slices.DeleteFunc(c.material, func(m string) bool { return m == label })
	},
}

var variable = regexp.MustCompile(`"\$([A-Z]+)"`)

// Do carries out a step of a repair.
func (w *World) Do(s diagnosis.Step) {
	w.T.Helper()
	if strings.Contains(s.Purpose, "type logout") {
		w.Cluster().session = false
	}
	if s.Procedure().Name == diagnosis.ProcedureResetPassword && len(s.Calls) == 0 { // replaces the locked HSMs
		w.Cluster().Locked = "false"
	}
	for _, c := range s.Calls {
		text := variable.ReplaceAllStringFunc(string(c.Input), func(v string) string { return strconv.Quote(w.variables[strings.Trim(v, `"$`)]) })
		var in input
		if err := json.Unmarshal([]byte(text), &in); err != nil {
			w.T.Fatalf("%s %s: %v", c.Operation, text, err)
		}
		in.ClusterId = cmp.Or(in.ClusterId, w.clusterID)
		effect := effects[c.Operation]
		if effect == nil {
			w.T.Fatalf("%s has no effect", c.Operation)
		}
		effect(w, in)
	}
}
