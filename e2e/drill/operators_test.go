//go:build long

package drill

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

// TestRepairByOperator repairs a drill with the commands of its runbook and keeps a training record.
func TestRepairByOperator(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	s, record := start(t), filepath.Join(t.TempDir(), "record.json")
	s.must("start", "invalid-credentials", "--load")
	if out := s.must("hint"); !strings.Contains(out, "ConnectionErrorCode") {
		t.Errorf("the first hint is %q", out)
	}
	s.script(`
aws kms disconnect-custom-key-store --custom-key-store-id $STORE
settled
CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$ADMIN keyward cloudhsm-cli --cluster-id $CLUSTER \
  user change-password --username kmsuser --role crypto-user --password changedByHand1
aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password changedByHand1
aws kms connect-custom-key-store --custom-key-store-id $STORE
settled`)
	out := s.must("check", "--json", record)
	for _, want := range []string{"Everything works again.", "noticed:     after ", "repaired:    after ", "hints:       1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the check does not say %q:\n%s", want, out)
		}
	}

	s.must("start", "--surprise", "--seed", "7")
	s.must("stop", "--json", record)
	s.must("start", "--surprise", "--seed", "7")
	s.must("stop", "--json", record)
	results := readRecord(t, record)
	if len(results) != 3 || results[0].RepairedAfter <= 0 || results[0].NoticedAfter > results[0].RepairedAfter || results[0].Hints != 1 {
		t.Errorf("the training record is %+v", results)
	}
	if len(results) == 3 && !slices.Equal(results[1].Situations, results[2].Situations) {
		t.Errorf("one seed caused %v and %v", results[1].Situations, results[2].Situations)
	}
}

type result struct {
	Situations    []string `json:"situations"`
	Hints         int      `json:"hints"`
	NoticedAfter  float64  `json:"noticedAfterSeconds"`
	RepairedAfter float64  `json:"repairedAfterSeconds"`
}

func readRecord(t *testing.T, file string) (all []result) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var r result
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all = append(all, r)
	}
	return all
}

// script runs commands with the variables and functions of the runbooks.
func (s site) script(commands string) {
	s.t.Helper()
	s.Shell(s.t.TempDir(), "NO_KEY=1\nsource '"+filepath.Join(keywardtest.ModuleRoot(s.t), "docs/runbooks/prelude.sh")+"'\n"+commands, "")
}

// attempts are states in which operators may leave an installation, each after the start of a drill.
var attempts = []struct{ name, situation, commands string }{
	{"half a repair", "insufficient-hsms", `
aws kms disconnect-custom-key-store --custom-key-store-id $STORE
aws cloudhsmv2 create-hsm --cluster-id $CLUSTER --availability-zone us-east-1b`},
	{"a forgotten cluster with all HSMs that the quota allows", "material-deleted", `
BACKUP=$(aws cloudhsmv2 describe-backups --filters clusterIds=$CLUSTER,states=READY --query 'Backups[0].BackupId' --output text)
NEW=$(aws cloudhsmv2 create-cluster --hsm-type hsm2m.medium --mode FIPS --source-backup-id $BACKUP \
  --subnet-ids $(aws ec2 describe-subnets --filters Name=default-for-az,Values=true --query 'Subnets[].SubnetId' --output text) \
  --query Cluster.ClusterId --output text)
until aws cloudhsmv2 describe-clusters --filters clusterIds=$NEW,states=ACTIVE | grep $NEW; do sleep 0.1; done
for zone in a b a b; do aws cloudhsmv2 create-hsm --cluster-id $NEW --availability-zone us-east-1$zone; done`},
	{"the last working HSM is being deleted", "hsm-lost", `
HSM=$(aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER --query 'Clusters[0].Hsms[?State==` + "`ACTIVE`" + `].HsmId' --output text)
aws cloudhsmv2 delete-hsm --cluster-id $CLUSTER --hsm-id $HSM`},
	{"another network ACL", "acl-answers", `
VPC=$(aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER --query 'Clusters[0].VpcId' --output text)
OLD=$(aws ec2 describe-network-acls --filters Name=vpc-id,Values=$VPC --query 'NetworkAcls[0].NetworkAclId' --output text)
aws ec2 delete-network-acl-entry --network-acl-id $OLD --rule-number 100 --ingress
ACL=$(aws ec2 create-network-acl --vpc-id $VPC --query NetworkAcl.NetworkAclId --output text)
for association in $(aws ec2 describe-network-acls --query 'NetworkAcls[].Associations[].NetworkAclAssociationId' --output text); do
  aws ec2 replace-network-acl-association --association-id $association --network-acl-id $ACL
done`},
	{"the key is pending deletion", "disconnected", `
aws kms schedule-key-deletion --key-id $(aws kms describe-key --key-id alias/drill/shop --query KeyMetadata.KeyId --output text)`},
	// The shell ends with its input, after a minute.
	{"the operator is logged in as kmsuser", "disconnected", `
mkfifo keyboard
sleep 60 > keyboard 2> /dev/null &
keyward cloudhsm-cli --cluster-id $CLUSTER interactive < keyboard > answers 2> /dev/null &
printf '%s\n' 'login --username admin --role admin' "$ADMIN" \
  'user change-password --username kmsuser --role crypto-user' leftOpen1 leftOpen1 \
  'login --username kmsuser --role crypto-user' leftOpen1 > keyboard
until [ "$(grep -c '"error_code": 0' answers)" = 3 ]; do sleep 0.1; done
aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password leftOpen1`},
	{"a key in the HSMs has the label of a KMS key that never existed", "orphans", `
as() { CLOUDHSM_ROLE=$1 CLOUDHSM_PIN=$2 keyward cloudhsm-cli --cluster-id $CLUSTER "${@:3}"; }
as admin "admin:$ADMIN" user create --username auditor --role crypto-user --password auditor12
as crypto-user auditor:auditor12 key generate-symmetric aes --key-length-bytes 32 \
  --label arn:aws:kms:us-east-1:111122223333:key/0987dcba-09fe-87dc-65ba-ab0987654321`},
	{"admin has MFA", "invalid-credentials", `
openssl genrsa -out admin.key 2048
openssl rsa -in admin.key -pubout -out admin.pub
{
  until grep -qs unsigned mfa.json; do sleep 0.1; done
  keyward key-store sign mfa.json --mfa --private-key admin.key >&2
  printf '\nadmin.pub\n'
} | CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$ADMIN keyward cloudhsm-cli --cluster-id $CLUSTER \
  user change-mfa token-sign --username admin --role admin --token mfa.json --change-password "$ADMIN"`},
	{"nobody knows the password of admin", "invalid-credentials", `
CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$ADMIN keyward cloudhsm-cli --cluster-id $CLUSTER \
  user change-password --username admin --role admin --password forgotten1`},
}

// TestStopAfterAttempts ends drills that an operator has made worse.
func TestStopAfterAttempts(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	shared := start(t)
	for _, a := range attempts {
		ok := t.Run(a.name, func(t *testing.T) {
			s := shared.in(t)
			s.must("start", a.situation)
			s.script(a.commands)
			t.Log(s.must("stop"))
		})
		if !ok {
			return
		}
	}
}

// lose deletes the material of a key.
func (s site) lose(alias string) {
	s.t.Helper()
	s.script(`
as() { CLOUDHSM_ROLE=$1 CLOUDHSM_PIN=$2 keyward cloudhsm-cli --cluster-id $CLUSTER "${@:3}"; }
[ "$(connection)" = 'DISCONNECTED -' ] || aws kms disconnect-custom-key-store --custom-key-store-id $STORE
settled
as admin "admin:$ADMIN" user change-password --username kmsuser --role crypto-user --password changedByHand1
as crypto-user kmsuser:changedByHand1 key delete --filter attr.label=$(aws kms describe-key --key-id ` + alias + ` --query KeyMetadata.Arn --output text)
aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password changedByHand1
aws kms connect-custom-key-store --custom-key-store-id $STORE
settled`)
}

// TestLostKeys ends drills although a key remains without material.
func TestLostKeys(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	s := start(t)
	s.script(`
for name in early late; do
  aws kms create-alias --alias-name alias/$name \
    --target-key-id $(aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id $STORE --query KeyMetadata.KeyId --output text)
done`)
	s.lose("alias/early")
	s.must("start", "disconnected")
	const late = " --key-id $(aws kms describe-key --key-id alias/late --query KeyMetadata.KeyId --output text)"
	s.script("aws kms disable-key" + late)
	if out := s.must("stop"); strings.Contains(out, "create-cluster") {
		t.Errorf("for a key that was lost before the drill, the key store moved to a cluster from a backup:\n%s", out)
	} else if !strings.Contains(out, "The key store works again, but 1 of ") {
		t.Errorf("drill stop ignores a disabled key:\n%s", out)
	}
	s.script("aws kms enable-key" + late)
	s.must("start", "disconnected")
	s.lose("alias/late")
	s.script("aws cloudhsmv2 create-hsm --cluster-id $CLUSTER --availability-zone us-east-1a\nhsms 3 || false") // makes a backup without the key
	if out := s.must("stop"); strings.Count(out, "create-cluster") > 1 {
		t.Errorf("the key store moved more than once:\n%s", out)
	}
}

// TestOrphansSpareOtherKeys starts the drill that moves the clock only if that deletes no other key and no imported material.
func TestOrphansSpareOtherKeys(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.Shell(t.TempDir(), "keyward clock advance 25d", "") // so that the test's clock would give another answer
	made, err := s.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	key := made.KeyMetadata.KeyId
	if _, err := s.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: key, PendingWindowInDays: aws.Int32(15)}); err != nil {
		t.Fatal(err)
	}
	s.must("start", "orphans")
	s.must("stop")
	if _, stderr, status := s.drill("start", "orphans"); status != 1 || !strings.Contains(stderr, "cancel-key-deletion --key-id "+*key) {
		t.Errorf("seven days before the deletion of a key, the start ends with status %d and says %q", status, stderr)
	}
	s.Shell(t.TempDir(), "aws kms cancel-key-deletion --key-id "+*key, "")
	imported := strings.TrimSpace(s.Shell(t.TempDir(), `KEY=$(aws kms create-key --origin EXTERNAL --query KeyMetadata.KeyId --output text)
aws kms get-parameters-for-import --key-id $KEY --wrapping-algorithm RSAES_OAEP_SHA_1 --wrapping-key-spec RSA_2048 \
  --query '[PublicKey, ImportToken]' --output text > parameters
cut -f1 parameters | base64 -d > public; cut -f2 parameters | base64 -d > token
openssl rand 32 | openssl pkeyutl -encrypt -pubin -keyform DER -inkey public -pkeyopt rsa_padding_mode:oaep -out wrapped
aws kms import-key-material --key-id $KEY --import-token fileb://token --encrypted-key-material fileb://wrapped \
  --valid-to $(($(date +%s) + (25 + 8 + 7) * 86400)) > /dev/null
echo $KEY`, ""))
	if _, stderr, status := s.drill("start", "orphans"); status != 1 || !strings.Contains(stderr, "material for key "+imported+" would expire") {
		t.Errorf("seven days before imported material expires, the start ends with status %d and says %q", status, stderr)
	}
}

// TestInterruptedStart ends a drill whose start was killed at different times, and starts one after the key store was renamed.
func TestInterruptedStart(t *testing.T) {
	t.Parallel()
	s := start(t)
	for _, moment := range []string{"0.3", "0.7", "1.5"} {
		s.Shell(t.TempDir(), "timeout -s KILL "+moment+" keyward drill start user-logged-in || true", "")
		if _, stderr, status := s.drill("stop"); status != 0 && !strings.Contains(stderr, "no drill is in progress") {
			t.Fatalf("killed after %s s, the drill cannot be stopped: %s", moment, stderr)
		}
	}
	s.script("aws kms update-custom-key-store --custom-key-store-id $STORE --new-custom-key-store-name Renamed")
	s.must("start", "disconnected") // requires a key store that works
	s.must("stop")
}

// TestRefusals checks what commands say that cannot be executed.
func TestRefusals(t *testing.T) {
	t.Parallel()
	s := site{t, keywardtest.Start(t, keywardtest.Options{})}
	for _, c := range []struct{ args, message, hint string }{
		{"start disconnected", "--dev", "start a separate test installation: keyward up --dev --data rehearsal "},
		{"start", "specify a scenario", "keyward drill list"},
		{"start nonsense", `unknown scenario "nonsense"`, "keyward drill list"},
		{"check", "no drill is in progress", "keyward drill start --surprise"},
	} {
		if _, stderr, status := s.drill(strings.Fields(c.args)...); status != 1 || !strings.Contains(stderr, c.message) || !strings.Contains(stderr, "hint: "+c.hint) {
			t.Errorf("keyward drill %s ends with status %d and says %q", c.args, status, stderr)
		}
	}
}

// TestPage types the commands of docs/testing/drills.md into a terminal.
func TestPage(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	typist.NewReader(t, start(t).Installation).Follow(t, "../../docs/testing/drills.md", "drill")
}
