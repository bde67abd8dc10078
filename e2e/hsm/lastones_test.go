//go:build long

package hsm

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// ceremonies has functions for approvers. cli fails unless the standard output is one JSON document of a success.
const ceremonies = `cli() { keyward cloudhsm-cli "$@" >answer.json; jq -ce 'select(.error_code == 0) | .data' answer.json; }
login() { export CLOUDHSM_ROLE=$1 CLOUDHSM_PIN=$2:password1; }
doctor() { keyward doctor >report && echo 'doctor: 0' || echo "doctor: $?"; tr -s ' \n' ' ' <report; }
register() {
  [ -f $1.key ] || { openssl genrsa -out $1.key 2048; openssl rsa -in $1.key -pubout -out $1.pub; }
  cli quorum token-sign generate --service registration --token proof
  jq --arg s "$(jq -r '.tokens[0].unsigned' proof | base64 -d | openssl pkeyutl -sign -inkey $1.key -pkeyopt digest:sha256 | base64 -w0)" '.tokens[0].signed = $s' proof >signed
  cli user change-quorum token-sign register --public-key $1.pub --signed-token signed
}
approve() {
  cli quorum token-sign generate --token token --service "${@:3}"
  for name in $1 $2; do
    jq --arg u $name --arg r $CLOUDHSM_ROLE --arg s "$(jq -r .approval_data token | base64 -d | openssl dgst -sha256 -sign $name.key | base64 -w0)" \
      '.signatures += [{username: $u, role: $r, signature: $s}]' token >signed
    mv signed token
  done
}
`

// TestLastApprovers removes and brings back the spare approvers of a key and of the admins.
func TestLastApprovers(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	l := exampletest.NewTerminal(t, keywardtest.Start(t, keywardtest.Options{}), t.TempDir())
	expect := func(script string, parts ...string) {
		t.Helper()
		l.Expect(ceremonies+script, append(parts, "status 0")...)
	}
	expect("doctor; keyward doctor --production || true", "doctor: 0", "note: admin is the only admin")
	l.Run(ceremonies + `for user in admin:ann admin:ben admin:cy crypto-user:alice crypto-user:bob crypto-user:carol; do
  admin cloudhsm-cli user create --role ${user%:*} --username ${user#*:} --password password1
done
for name in carol bob alice; do login crypto-user $name; register $name; done
cli key generate-symmetric aes --label ca --key-length-bytes 32 --share-crypto-users bob carol --manage-key-quorum-value 2 --use-key-quorum-value 2`)

	const (
		gone  = "needs 2 approvers, and has alice, bob (before this command: alice, bob, carol). There is no spare approver"
		back  = "needs 2 approvers, and has alice, bob, carol (before this command: alice, bob).\n"
		owner = "login crypto-user alice; approve alice bob key-management --filter attr.label=ca; cli key "
		carol = " --filter attr.label=ca --username carol --role crypto-user --approval token"
	)
	expect("login crypto-user carol; register new; cli quorum token-sign list-approvers; doctor",
		gone, `"owner":"alice","value":2,"approvers":["alice","bob"]`, "doctor: 3", "only alice, bob can approve", "as alice, run")
	var report struct{ Warnings []string }
	must.Do(t, operatorclient.New(l.Config()).Call(t.Context(), "DiagnoseKeyStore", &operator.DiagnoseKeyStoreInput{}, &report))
	keywardtest.WantTexts(t, strings.Join(report.Warnings, " "), "only alice, bob can approve")
	expect(owner+"share"+carol+"; doctor", back, "doctor: 0")
	expect("admin cloudhsm-cli user change-password --username carol --role crypto-user --password password1 --deregister-quorum", gone)
	expect("login crypto-user carol; register new", back)
	expect(owner+"unshare"+carol, gone)
	expect(owner+"share"+carol, back)

	expect("for name in ann ben; do login admin $name; register $name; done; cli quorum token-sign set-quorum-value --service quorum --value 2; doctor",
		"the admins' quorum needs 2 approvers, and has ann, ben. There is no spare approver", "doctor: 3", "only ann, ben can approve")
	expect("login admin cy; register cy; doctor", "has ann, ben, cy (before this command: ann, ben).", "doctor: 0")
	expect("admin cloudhsm-cli user delete --username carol --role crypto-user", gone)
	l.Clone(l.BackUp()) // it has no key store, and only one HSM
	expect("keyward doctor --json | jq -c '[.clusters[].code]' || true", `[null,null,"one-hsm"]`)
}

// TestLockedLastAdmin follows the doctor's advice.
func TestLockedLastAdmin(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	l.Run("for n in 1 2 3 4 5; do CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:notThePassword keyward cloudhsm-cli key list || true; done")
	l.Expect("keyward doctor", "Every admin of", "Replace", "status 3")
	for _, old := range exampletest.Cluster(t, i).Hsms {
		must.Get(i.CloudHSM().CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: old.ClusterId, AvailabilityZone: old.AvailabilityZone}))
		awaitActive(t, i, 3)
		must.Get(i.CloudHSM().DeleteHsm(t.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: old.ClusterId, HsmId: old.HsmId}))
		awaitActive(t, i, 2)
	}
	i.Await("a login of admin", func() bool {
		return strings.Contains(l.Expect("admin cloudhsm-cli key list && keyward doctor"), "status 0")
	})
}

// awaitActive waits until the example cluster has n HSMs, and all are active.
func awaitActive(t *testing.T, i *keywardtest.Installation, n int) {
	t.Helper()
	i.Await("active HSMs", func() bool {
		hsms := exampletest.Cluster(t, i).Hsms
		for _, h := range hsms {
			if h.State != types.HsmStateActive {
				return false
			}
		}
		return len(hsms) == n
	})
}
