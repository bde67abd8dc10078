package diagnosis_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func first[A, B any](a A, _ B) A { return a }

func ids(k diagnosis.KeyStore) []string {
	all := []string{}
	for _, f := range k.Findings {
		all = append(all, f.Id)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func diagnose(w *diagnosistest.World) diagnosis.KeyStore {
	return diagnosis.Diagnose(w.Facts()).KeyStores[0]
}

func TestHealthyStoreHasNoFindings(t *testing.T) {
	k := diagnose(diagnosistest.Healthy(t))
	if len(k.Findings) > 0 || len(k.Unknown) > 0 || len(k.Repair) > 0 {
		t.Errorf("%+v", k)
	}
	for _, l := range k.Links {
		if l.State != diagnosis.StateWell {
			t.Errorf("%+v", l)
		}
	}
}

// Each situation leads to its finding alone, and the steps of the repair to a healthy store.
func TestSituations(t *testing.T) {
	for _, s := range diagnosistest.Situations {
		t.Run(s.ID, func(t *testing.T) {
			w := diagnosistest.Healthy(t)
			w.Arise(first(s.State(s)), s)
			checkRepair(w, s.ID)
		})
	}
}

// Two situations at once lead to both findings and no other, and the merged repair leads to a healthy store.
func TestPairs(t *testing.T) {
	pairs := 0
	for _, a := range diagnosistest.Situations {
		for _, b := range diagnosistest.Situations {
			state, possible := a.State(b)
			if !possible || a.Hides(b) || b.Hides(a) || a.ID == "no-backup" { // others make a new backup
				continue
			}
			pairs++
			t.Run(a.ID+" and "+b.ID, func(t *testing.T) {
				w := diagnosistest.Healthy(t)
				w.Arise(state, a, b)
				checkRepair(w, a.ID, b.ID)
			})
		}
	}
	t.Log(pairs, "pairs")
}

// checkRepair compares the findings and carries out the repair.
func checkRepair(w *diagnosistest.World, want ...string) {
	w.T.Helper()
	slices.Sort(want)
	k := diagnose(w)
	if diff := cmp.Diff(want, ids(k)); diff != "" {
		w.T.Fatalf("(-want +got):\n%s", diff)
	}
	for _, step := range k.Repair {
		w.Do(step)
	}
	w.Now = w.Now.Add(time.Minute)
	if after := diagnose(w); len(after.Findings) > 0 {
		w.T.Errorf("after the repair: %v\n%s", ids(after), show(k.Repair))
	}
}

// isDone reports whether a store is connected and nothing is left but what can be done at any time.
func isDone(w *diagnosistest.World, k diagnosis.KeyStore) bool {
	return w.State == diagnosistest.WhileConnected && !slices.ContainsFunc(k.Repair, func(s diagnosis.Step) bool { return !s.Tidies })
}

// Nobody remembers a repair: after each step, another diagnosis says how it goes on. It builds no second cluster.
func TestStepByStep(t *testing.T) {
	for _, s := range diagnosistest.Situations {
		t.Run(s.ID, func(t *testing.T) {
			w := diagnosistest.Healthy(t)
			w.Arise(first(s.State(s)), s)
			var done []diagnosis.Step
			for k := diagnose(w); !isDone(w, k) || len(k.Findings) > 0; k = diagnose(w) {
				at := slices.IndexFunc(k.Repair, func(s diagnosis.Step) bool { return len(s.Calls) > 0 || s.Fixable })
				if at < 0 || len(done) > 10 {
					t.Fatalf("%v remains after\n%s\nThen:\n%s", ids(k), show(done), show(k.Repair))
				}
				for _, step := range k.Repair[:at+1] {
					w.Do(step)
					done = append(done, step)
				}
				w.Now = w.Now.Add(time.Minute)
			}
			if w.Built > 1 {
				t.Errorf("%d clusters:\n%s", w.Built, show(done))
			}
		})
	}
}

func show(steps []diagnosis.Step) string {
	var text strings.Builder
	for _, s := range steps {
		text.WriteString(s.Purpose + "\n" + s.Command + "\n")
	}
	return text.String()
}

// finding returns the only finding with the ID.
func finding(t *testing.T, k diagnosis.KeyStore, id string) diagnosis.Finding {
	t.Helper()
	at := slices.IndexFunc(k.Findings, func(f diagnosis.Finding) bool { return f.Id == id })
	if at < 0 {
		t.Fatalf("no finding %s, but %v", id, ids(k))
	}
	return k.Findings[at]
}

// A store remains FAILED after its cause is gone. It must be disconnected first.
func TestOnlyReconnectionMissing(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Disconnect()
	w.Entries = append(w.Entries, diagnosistest.Deny(20, true, 1024, 65535))
	w.Connect()
	w.Entries = w.Entries[:len(w.Entries)-1]
	f := finding(t, diagnose(w), "reconnect")
	if f.Repair[0].Calls[0].Operation != "DisconnectCustomKeyStore" || !strings.Contains(f.Sentence, "still needs to be reconnected") {
		t.Errorf("%+v", f)
	}
	checkRepair(w, "reconnect")
}

// KMS forgets the error code when the store is disconnected.
func TestWrongPasswordOfADisconnectedStore(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Disconnect()
	w.Cluster().Password = "by hand"
	w.Connect()
	w.Disconnect()
	checkRepair(w, "disconnected", "invalid-credentials")
}

// Two backups are newer than a lost key, but the key was created in the old cluster after the new one's source.
func TestBackupOfTheClusterThatHadTheKey(t *testing.T) {
	w := diagnosistest.Healthy(t)
	for _, c := range [][2]string{
		{"CreateHsm", `{"ClusterId": "cluster-aaaaaaaaaaa", "AvailabilityZone": "us-east-1c"}`}, // makes the second backup
		{"DisconnectCustomKeyStore", `{}`},
		{"CreateCluster", `{"SourceBackupId": "backup-0"}`},
		{"CreateHsm", `{"ClusterId": "cluster-bbbbbbbbbbb", "AvailabilityZone": "us-east-1a"}`},
		{"CreateHsm", `{"ClusterId": "cluster-bbbbbbbbbbb", "AvailabilityZone": "us-east-1b"}`}, // makes the third backup
		{"UpdateCustomKeyStore", `{"CloudHsmClusterId": "cluster-bbbbbbbbbbb"}`},
		{"ConnectCustomKeyStore", `{}`},
	} {
		w.Do(diagnosis.Step{Calls: []diagnosis.Call{{Operation: c[0], Input: json.RawMessage(c[1])}}})
	}
	if all := show(diagnose(w).Repair); !strings.Contains(all, "--source-backup-id backup-1 ") {
		t.Error(all)
	}
	checkRepair(w, "material-deleted")
}

func situation(id string) diagnosistest.Situation {
	return diagnosistest.Situations[slices.IndexFunc(diagnosistest.Situations, func(s diagnosistest.Situation) bool { return s.ID == id })]
}

// A step that disconnects the store says so, unless its keys fail already.
func TestInterruptions(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Arise(diagnosistest.WhileConnected, situation("material-deleted"))
	f := w.Facts()
	for _, failure := range []*diagnosis.Failure{nil, {Message: "KMS cannot communicate with your CloudHSM cluster."}} {
		f.Stores[0].Use.Value = failure
		repair := diagnosis.Diagnose(f).KeyStores[0].Repair
		if slices.ContainsFunc(repair, func(s diagnosis.Step) bool { return s.Interrupts }) != (failure == nil) {
			t.Errorf("%v: %+v", failure, repair)
		}
	}
}

// An HSM takes minutes. A store that works is not disconnected meanwhile, and does not wait for less urgent repairs.
func TestSecondHsmFirst(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Arise(diagnosistest.WhileConnected, situation("one-hsm"), situation("orphans"))
	if first := diagnose(w).Repair[0].Command; !strings.HasPrefix(first, "aws cloudhsmv2 create-hsm") {
		t.Error(first)
	}
}

// After the connection failed, an administrator creates or unlocks kmsuser. KMS still needs the new password.
func TestUserRepairedByHalf(t *testing.T) {
	for id, cause := range map[string]func(*diagnosistest.World, bool){
		"user-not-found": func(w *diagnosistest.World, broken bool) { w.Cluster().User = !broken },
		"user-locked-out": func(w *diagnosistest.World, broken bool) {
			w.Cluster().Locked = map[bool]string{true: "true", false: "false"}[broken]
		},
	} {
		w := diagnosistest.Healthy(t)
		w.Disconnect()
		cause(w, true)
		w.Connect()
		cause(w, false)
		w.Cluster().Password = "set by hand"
		checkRepair(w, id)
	}
}

// The finding of a missing rule names the group, the port and the direction.
func TestMissingRuleIsNamed(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Outbound = false
	f := finding(t, diagnose(w), "network-cut")
	if want := "The security group " + diagnosistest.Group + " has no outbound rule that allows TCP 2223-2225 to itself."; f.Sentence != want {
		t.Errorf("%s", f.Sentence)
	}
	if !strings.HasPrefix(f.Repair[0].Command, "aws ec2 authorize-security-group-egress --group-id "+diagnosistest.Group) {
		t.Errorf("%s", f.Repair[0].Command)
	}
}

// A network ACL can let connections pass and deny only their answers.
func TestDeniedAnswersAreNamed(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Entries = append(w.Entries, diagnosistest.Deny(20, true, 32768, 65535))
	k := diagnose(w)
	if len(k.Findings) != 1 || !strings.Contains(k.Findings[0].Sentence, "denies return traffic from the HSMs to KMS (outbound, TCP 1024-65535)") {
		t.Errorf("%+v", k.Findings)
	}
	checkRepair(w, "network-acl")
}

// What cannot be seen is never well.
func TestUnknownIsNotWell(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	missing := &diagnosis.Missing{Why: "not authorized to perform: cloudhsm:DescribeClusters"}
	s := &f.Stores[0]
	s.Cluster, s.Network, s.Users, s.Material, s.Log = diagnosis.Fact[*hsmtypes.Cluster]{Missing: missing}, diagnosis.Fact[diagnosis.Network]{}, diagnosis.Fact[[]diagnosis.User]{}, diagnosis.Fact[[]string]{}, diagnosis.Fact[[]diagnosis.LogEntry]{}
	k := diagnosis.Diagnose(f).KeyStores[0]
	for _, l := range k.Links {
		if slices.Contains([]string{diagnosis.LinkCluster, diagnosis.LinkNetwork, diagnosis.LinkHsms, diagnosis.LinkUser}, l.Name) != (l.State == diagnosis.StateUnknown) {
			t.Errorf("%+v", l)
		}
	}
	if len(k.Findings) > 0 || len(k.Unknown) != 1 || k.Unknown[0].Why != missing.Why {
		t.Errorf("%+v %+v", k.Findings, k.Unknown)
	}
}

// Without other facts, the error code of a failed connection is enough for a finding with a repair.
func TestErrorCodesAlone(t *testing.T) {
	for code, id := range map[kmstypes.ConnectionErrorCodeType]string{
		kmstypes.ConnectionErrorCodeTypeClusterNotFound:                   "cluster-deleted",
		kmstypes.ConnectionErrorCodeTypeInsufficientCloudhsmHsms:          "insufficient-hsms",
		kmstypes.ConnectionErrorCodeTypeSubnetNotFound:                    "subnet-not-found",
		kmstypes.ConnectionErrorCodeTypeInsufficientFreeAddressesInSubnet: "insufficient-addresses",
		kmstypes.ConnectionErrorCodeTypeNetworkErrors:                     "network-errors",
		kmstypes.ConnectionErrorCodeTypeUserNotFound:                      "user-not-found",
		kmstypes.ConnectionErrorCodeTypeUserLockedOut:                     "user-locked-out",
		kmstypes.ConnectionErrorCodeTypeUserLoggedIn:                      "user-logged-in",
		kmstypes.ConnectionErrorCodeTypeInvalidCredentials:                "invalid-credentials",
		kmstypes.ConnectionErrorCodeTypeInternalError:                     "internal-error",
	} {
		w := diagnosistest.Healthy(t)
		w.State, w.Code = diagnosistest.WhenFailed, code
		f := w.Facts()
		f.Stores[0] = diagnosis.Store{Entry: f.Stores[0].Entry, Read: f.Stores[0].Read}
		k := diagnosis.Diagnose(f).KeyStores[0]
		if diff := cmp.Diff([]string{id}, ids(k)); diff != "" || len(k.Repair) == 0 {
			t.Errorf("%s: (-want +got):\n%s", code, diff)
		}
	}
}

// CloudHSM CLI may lack the cluster's CA certificate. KMS has it.
func TestUnconfiguredShell(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.State, w.Code = diagnosistest.WhenFailed, kmstypes.ConnectionErrorCodeTypeInvalidCredentials
	f := w.Facts()
	f.Stores[0].Users = diagnosis.Fact[[]diagnosis.User]{Missing: &diagnosis.Missing{Why: "No CA certificate is configured", Untrusted: true}}
	k := diagnosis.Diagnose(f).KeyStores[0]
	const configure = "keyward cloudhsm-cli configure --cluster-id "
	if len(k.Unknown) != 1 || !strings.Contains(k.Unknown[0].Remedy, configure) {
		t.Errorf("%+v", k.Unknown)
	}
	f.OnAWS = true // keyward key-store configures the client itself
	if all := show(diagnosis.Diagnose(f).KeyStores[0].Repair); !strings.Contains(all, configure) || strings.Index(all, configure) > strings.Index(all, "change-password") {
		t.Error(all)
	}
}

// quotedWords matches what a shell takes as it is.
var quotedWords = regexp.MustCompile(`\$'(\\.|[^'\\])*'|'[^']*'|\\'`)

// Commands quote everything that others may have chosen.
func TestCommandsQuoteNames(t *testing.T) {
	for _, w := range diagnosistest.All(t) {
		f := w.Facts()
		f.Stores[0].Users.Missing = &diagnosis.Missing{Why: "No CA certificate is configured", Untrusted: true} // which leads to further commands
		plain := diagnosis.Diagnose(f).KeyStores[0]
		odd := diagnosis.Diagnose(diagnosistest.WithOddNames(f)).KeyStores[0]
		if len(odd.Repair) != len(plain.Repair) {
			t.Errorf("%v: %d steps, with odd names %d", ids(plain), len(plain.Repair), len(odd.Repair))
		}
		commands := []string{odd.Unknown[0].Remedy}
		for _, s := range append(odd.Repair, diagnosis.Diagnose(onAWS(diagnosistest.WithOddNames(f))).KeyStores[0].Repair...) {
			commands = append(commands, s.Command)
		}
		for _, command := range commands {
			if left := quotedWords.ReplaceAllString(command, ""); strings.Contains(left, "RUN") || strings.ContainsAny(command, "\x1b\u202e") {
				t.Errorf("%q", command)
			}
		}
	}
}

// If the HSMs refuse a new password of kmsuser, KMS keeps the one that it has.
func TestRefusedPassword(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Disconnect()
	w.Cluster().Locked = "true"
	w.Connect()
	script := `aws() { printf '<%s>' "$@" >&2; case $2 in connect*) state=CONNECTED;; disconnect*) state=DISCONNECTED;; esac; echo $state; }
openssl() { echo random; }; keyward() { :; }; cloudhsm-cli() { test "$2" != change-password || return ` + "$REFUSED; }\n"
	for _, s := range diagnosis.Diagnose(onAWS(w.Facts())).KeyStores[0].Repair {
		script += s.Command + "\n"
	}
	for refused, want := range map[string]bool{"0": true, "1": false} {
		bash := exec.Command("bash", "-c", script)
		bash.Env, bash.Stdin = append(os.Environ(), "REFUSED="+refused), strings.NewReader("password\n")
		out, err := bash.CombinedOutput()
		if (err == nil) != want || strings.Contains(string(out), "<--key-store-password>") != want {
			t.Errorf("refused: %s, %v\n%s", refused, err, out)
		}
	}
}

// After a restore of only the database or only the HSMs, the store is CONNECTED with a password that kmsuser does not have.
func TestWrongPasswordOfAConnectedStore(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Cluster().Password = "of another day"
	if first := diagnose(w).Repair[0].Command; !strings.Contains(first, "reset-password") {
		t.Error(first)
	}
	checkRepair(w, "invalid-credentials")
}

// An HSM that does not answer may return. One without storage cannot.
func TestNoWaitForLostStorage(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Arise(diagnosistest.WhileConnected, situation("hsm-degraded"))
	for message, want := range map[string]string{
		"The HSM does not answer.":                                 "Wait a few minutes: hsm-1 ",
		"The HSM's storage is gone: delete it and create another.": "Delete hsm-1,",
	} {
		f := w.Facts()
		f.Stores[0].Cluster.Value.Hsms[1].StateMessage = &message
		if all := show(diagnosis.Diagnose(f).KeyStores[0].Repair); !strings.HasPrefix(all, want) {
			t.Errorf("%s\n%s", message, all)
		}
	}
}
