package diagnosis_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
	"keyward/internal/services/network"
)

// signs change the facts about a healthy store, for findings that no Situation leads to.
var signs = map[string]func(*testing.T, *diagnosis.Facts){
	"key-denied":           aboutKey(diagnosis.Key{Denied: "not authorized to perform: kms:Encrypt"}),
	"key-disabled":         aboutKey(diagnosis.Key{Metadata: kmstypes.KeyMetadata{KeyState: kmstypes.KeyStateDisabled}}),
	"key-pending-deletion": aboutKey(diagnosis.Key{Metadata: kmstypes.KeyMetadata{KeyState: kmstypes.KeyStatePendingDeletion}}),
	"key-pending-import":   aboutKey(diagnosis.Key{Metadata: kmstypes.KeyMetadata{KeyState: kmstypes.KeyStatePendingImport}}),
	"calls-refused":        failedCall(kmstypes.KeyStateDisabled, "DisabledException", "… is disabled."),
	"calls-denied":         lostPermission,
	"calls-guardrail":      deniedByGuardrail,
	"calls-inactive-key":   cutoff(diagnosis.Cutoff{AccessKey: "AKIA1"}, diagnosis.Event{Request: `{"status":"Inactive"}`}),
	"calls-alias":          cutoff(diagnosis.Cutoff{Alias: "alias/a"}, diagnosis.Event{Name: "DeleteAlias", FormerKey: "1"}),
	"calls-role":           cutoff(diagnosis.Cutoff{Role: "role/a"}, diagnosis.Event{Name: "DeleteRole"}),
	"calls-locked-key":     callToLockedKey("recreated", "AccessDenied"),
	"calls-fail":           failedCall(kmstypes.KeyStateEnabled, "KMSInvalidStateException", "KMS cannot find the key material for …"),
	"key-fails":            aboutKey(diagnosis.Key{Use: diagnosis.Fact[*diagnosis.Failure]{Source: "kms:Decrypt", Value: &diagnosis.Failure{Message: "…"}}}),
	"sessions-exhausted":   failedUse("KMSInternalException", "… PKCS #11 …"),
	"keys-fail":            failedUse("KMSInvalidStateException", "…"),

	"calls-access-not-restored":    deniedReturnedKey,
	"calls-deleted-key":            callToDeletedKey("app"),
	"calls-deleted-key-unverified": callToDeletedKey("another app"),
	"calls-missing-key": func(t *testing.T, f *diagnosis.Facts) {
		callToDeletedKey("app")(t, f)
		f.DeletedKeys[0].Deleted = time.Time{}
	},
	"calls-missing-material": func(t *testing.T, f *diagnosis.Facts) {
		failedCall(kmstypes.KeyStateEnabled, "InvalidCiphertextException", "")(t, f)
		f.Failing[0].Uses[0].LacksMaterial = true
	},
	"hsm-unresponsive": func(_ *testing.T, f *diagnosis.Facts) {
		f.Stores[0].FullLog.Missing = &diagnosis.Missing{Code: "HsmUnavailableException", Why: "…"}
	},
	"network-errors": func(_ *testing.T, f *diagnosis.Facts) {
		failedConnection(kmstypes.ConnectionErrorCodeTypeNetworkErrors)(nil, f)
		f.Stores[0].Users = diagnosis.Fact[[]diagnosis.User]{Missing: &diagnosis.Missing{Why: "no HSM answers"}}
	},
	"internal-error": failedConnection(kmstypes.ConnectionErrorCodeTypeInternalError),
	"reconnect":      failedConnection(kmstypes.ConnectionErrorCodeTypeClusterNotFound),
	"missing-rule": func(_ *testing.T, f *diagnosis.Facts) { // the addresses are allowed, but not the group itself
		for n := range f.Stores[0].Network.Value.Groups[0].Rules {
			r := &f.Stores[0].Network.Value.Groups[0].Rules[n]
			r.Group, r.CIDR = "", netip.MustParsePrefix("10.0.0.0/16")
		}
	},
	"unreachable-hsm": func(_ *testing.T, f *diagnosis.Facts) {
		n := &f.Stores[0].Network.Value
		n.ACLs = append(n.ACLs, &network.ACL{ID: "acl-2"}) // an ACL without entries denies everything
		n.Subnets[0].ACL = "acl-2"
	},
	"expiring-certificate": func(t *testing.T, f *diagnosis.Facts) {
		f.Quotas = diagnosis.Fact[diagnosis.Quotas]{} // as on AWS
		f.Stores[0].Entry.TrustAnchorCertificate = aws.String(certificate(t, f.Now.AddDate(0, 1, 0)))
	},
	"expiring-anchor": func(t *testing.T, f *diagnosis.Facts) {
		f.Stores[0].Rules.Value.Anchors = []diagnosis.Anchor{{Reference: "0x01", Certificate: certificate(t, f.Now.AddDate(0, 1, 0))}}
	},
	"fork": func(_ *testing.T, f *diagnosis.Facts) {
		f.Stores[0].Lost.Value.Forks = []diagnosis.Fork{{BackupId: "backup-1", Labels: []string{"web"}}}
	},
	"machine-away":  machinesAway(1),
	"no-machine":    machinesAway(2),
	"machine-fault": machinesBlocked(1),
	"machines-fail": func(t *testing.T, f *diagnosis.Facts) { // the node that is asked is the blocked one
		machinesBlocked(1)(t, f)
		failedUse("KMSInvalidStateException", "…")(t, f)
	},
	"hsm-stalled": stallHsm,
	"hsm-blocks-login": func(t *testing.T, f *diagnosis.Facts) {
		stallHsm(t, f)
		failedUse("KMSInvalidStateException", "…")(t, f)
	},
	"shared-machine": onMachines(oneAddress),
	"wrong-zone":     onMachines(otherZone),
	"old-backup": func(_ *testing.T, f *diagnosis.Facts) {
		f.Stores[0].Backups.Value[0].CreateTimestamp = aws.Time(f.Now.AddDate(0, 0, -2))
	},
}

// machinesAway gives each HSM a machine. The first n are away.
func machinesAway(n int) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		s := &f.Stores[0]
		s.Machines.Source = "keyward:ListMachines"
		for i := range s.Cluster.Value.Hsms {
			h := &s.Cluster.Value.Hsms[i]
			if i < n {
				h.State = hsmtypes.HsmStateDegraded
			}
			s.Machines.Value = append(s.Machines.Value, diagnosis.Machine{Name: fmt.Sprint("kms", i), Ready: i >= n, HsmIds: []string{*h.HsmId}})
		}
	}
}

// machinesBlocked gives each HSM a machine. The first n are behind a firewall.
func machinesBlocked(n int) func(*testing.T, *diagnosis.Facts) {
	return func(t *testing.T, f *diagnosis.Facts) {
		machinesAway(n)(t, f)
		for i := range n {
			m := &f.Stores[0].Machines.Value[i]
			m.Ready, m.Fault = true, &diagnosis.MachineFault{Code: "blocked", Message: "It is not reached.", Remedy: "Open the ports."}
		}
	}
}

// TestBlockedLeader has a firewall that lets the leader's packets out, so that all HSMs stay active.
func TestBlockedLeader(t *testing.T) {
	for _, c := range []struct {
		blocked      int
		state        hsmtypes.HsmState
		warns, stops bool
	}{{1, hsmtypes.HsmStateActive, true, true}, {2, hsmtypes.HsmStateActive, true, false}, {1, hsmtypes.HsmStateDegraded, false, false}} {
		f := diagnosistest.Healthy(t).Facts()
		machinesBlocked(c.blocked)(t, &f)
		for i := range c.blocked {
			f.Stores[0].Cluster.Value.Hsms[i].State = c.state
		}
		found := diagnosis.Diagnose(f).KeyStores[0].Findings[0]
		if strings.Contains(found.Sentence, "CreateKey") != c.warns || strings.Contains(found.Repair[0].Purpose, "stop the node") != c.stops {
			t.Errorf("%+v: %+v", c, found)
		}
	}
}

// TestCannotStart has only the StateMessage, as with keyward up or without the permission to list machines.
func TestCannotStart(t *testing.T) {
	for failing, id := range map[int]string{1: "machine-fault", 2: "machines-fail"} {
		f := diagnosistest.Healthy(t).Facts()
		for i := range failing {
			h := &f.Stores[0].Cluster.Value.Hsms[i]
			h.State, h.StateMessage = hsmtypes.HsmStateDegraded, aws.String("The HSM cannot start: no space left on device.")
		}
		k := diagnosis.Diagnose(f).KeyStores[0]
		if !slices.Equal(ids(k), []string{id}) || len(k.Findings) != failing || !strings.HasSuffix(k.Findings[0].Sentence, "cannot start: no space left on device.") {
			t.Errorf("%d HSMs: %+v", failing, k.Findings)
		}
		if slices.ContainsFunc(k.Repair, func(s diagnosis.Step) bool { return s.Command != "" }) {
			t.Errorf("%d HSMs: no command removes the cause, but the steps are %+v", failing, k.Repair)
		}
	}
}

func aboutKey(k diagnosis.Key) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) { f.Stores[0].Key = &k }
}

func failedCall(state kmstypes.KeyState, code, message string) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		f.Failing = []diagnosis.FailingKey{{
			Key: diagnosis.Key{Metadata: kmstypes.KeyMetadata{KeyState: state, CustomKeyStoreId: f.Stores[0].Entry.CustomKeyStoreId}},
			ARN: f.Scope.Key("1"), Uses: []diagnosis.Event{{Name: "Decrypt", Time: f.Now, ErrorCode: code, ErrorMessage: message}},
		}}
	}
}

func cutoff(o diagnosis.Cutoff, change diagnosis.Event) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		o.Calls, o.Changes.Value = []diagnosis.Event{{Name: "Decrypt", Time: f.Now, ErrorCode: "…"}}, []diagnosis.Event{change}
		f.Cutoffs = []diagnosis.Cutoff{o}
	}
}

func failedUse(code, message string) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		f.Stores[0].Use = diagnosis.Fact[*diagnosis.Failure]{Source: "kms:GenerateRandom", Value: &diagnosis.Failure{Code: code, Message: message}}
	}
}

func failedConnection(code kmstypes.ConnectionErrorCodeType) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		f.Stores[0].Entry.ConnectionState, f.Stores[0].Entry.ConnectionErrorCode = kmstypes.ConnectionStateTypeFailed, code
	}
}

func certificate(t *testing.T, until time.Time) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: until}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Everything in the catalogue can be caused, by a Situation or by signs.
func TestCatalogue(t *testing.T) {
	for _, kind := range diagnosis.Catalogue {
		sign, alone := signs[kind.ID]
		caused := slices.ContainsFunc(diagnosistest.Situations, func(s diagnosistest.Situation) bool { return s.ID == kind.ID })
		if alone == caused {
			t.Errorf("%s: a situation %v, signs %v", kind.ID, caused, alone)
		}
		if !alone {
			continue
		}
		f := diagnosistest.Healthy(t).Facts()
		sign(t, &f)
		k := diagnosis.Diagnose(f).KeyStores[0]
		if kind.Link == diagnosis.LinkCalls { // it concerns no key store
			k = diagnosis.Diagnose(f).Parts()[0]
		}
		if diff := cmp.Diff([]string{kind.ID}, ids(k)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", kind.ID, diff)
		} else if len(k.Repair) == 0 || k.Findings[0].Severity != kind.Severity {
			t.Errorf("%+v", k)
		}
	}
}

// TestRefusedOperations examines a key store some time after KMS rejected the use of a key because all sessions were busy.
func TestRefusedOperations(t *testing.T) {
	for ago, want := range map[time.Duration][]string{time.Minute: {"sessions-exhausted"}, time.Hour: nil} {
		f := diagnosistest.Healthy(t).Facts()
		f.Stores[0].Refused = diagnosis.Fact[time.Time]{Source: "keyward:GetKeyStoreSessions", Value: f.Now.Add(-ago)}
		if got := ids(diagnosis.Diagnose(f).KeyStores[0]); !slices.Equal(got, want) {
			t.Errorf("%v ago: %v, want %v", ago, got, want)
		}
	}
}

func callToDeletedKey(formerUser string) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		call := diagnosis.Event{Name: "Encrypt", Principal: "app", Time: f.Now, ErrorCode: "NotFoundException"}
		f.DeletedKeys = []diagnosis.DeletedKey{{
			ARN: f.Scope.Key("3"), Deleted: f.Now, Calls: []diagnosis.Event{call}, Users: []string{formerUser},
		}}
	}
}
