//go:build long

package hsm

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// TestMFAGuide types the steps of the CloudHSM User Guide for MFA. Then it follows users with MFA into a key store, a backup and a clone.
func TestMFAGuide(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	keyboard, err := os.ReadFile("testdata/mfa-keyboard.sh")
	if err != nil {
		t.Fatal(err)
	}
	typed := func(script string, answers ...string) {
		t.Helper()
		said := l.Run(string(keyboard) + script + "\nleave")
		if diff := cmp.Diff(strings.Join(answers, "\n")+"\n", answeredData(t, said)); diff != "" {
			t.Fatalf("%s\n(-want +got):\n%s", script, diff)
		}
	}
	const (
		officer = `{"username":"officer","role":"admin"}`
		login   = "enter 'login --username officer --role admin mfa-token-sign --token unsigned-tokens.json --cluster-id '"
		change  = "enter 'user change-mfa token-sign --token unsigned-tokens.json --change-quorum --username "
	)
	l.Run(`admin cloudhsm-cli user create --username officer --role admin --password password0
for name in officer1 officer2 kmsuser; do openssl genrsa -out $name.key 2048; openssl rsa -in $name.key -outform PEM -pubout -out $name.pub; done`)
	typed(`enter 'login --username officer --role admin' password0
`+change+`officer --role admin' password1 password1; sign officer1; enter '' officer1.pub
`+login+`$CLUSTER password1; sign officer1; enter ''
`+change+`officer --role admin' password2 password2; sign officer2; enter '' officer2.pub`, officer, officer, officer, officer)

	store := l.Describe(exampletest.CreateKey(t, i)).CustomKeyStoreId
	_, err = l.KMS().DisconnectCustomKeyStore(t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store})
	l.AwaitConnection(types.ConnectionStateTypeDisconnected, err)
	typed(login+"$CLUSTER password2; sign officer2; enter ''\n"+change+"kmsuser --role crypto-user' password1 password1; sign kmsuser; enter '' kmsuser.pub",
		officer, `{"username":"kmsuser","role":"crypto-user"}`)
	if _, err = l.KMS().UpdateCustomKeyStore(t.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: store, KeyStorePassword: aws.String("password1")}); err == nil {
		_, err = l.KMS().ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store})
	}
	if code := l.AwaitConnection(types.ConnectionStateTypeFailed, err); code != types.ConnectionErrorCodeTypeInvalidCredentials {
		t.Errorf("the store of a kmsuser with MFA fails with %s", code)
	}
	const sealed = " b.kwb --passphrase-file passphrase"
	l.Run("umask 077; echo a passphrase for the backup >passphrase")
	l.Expect("keyward admin backup --to"+sealed+" && keyward admin restore --check"+sealed, "will not connect, because kmsuser has MFA", "status 0")
	l.Run("admin cloudhsm-cli user change-mfa token-sign --username kmsuser --role crypto-user --deregister --change-quorum --change-password password1")
	l.AsKmsuser(store, "true")

	clone := l.Clone(l.BackUp())
	l.Expect("CLOUDHSM_ROLE=admin CLOUDHSM_PIN=officer:password2 keyward cloudhsm-cli key list --cluster-id "+clone, "The user has MFA", "status 1")
	l.Run("admin cloudhsm-cli user delete --username officer --role admin --cluster-id " + clone)
	replicate := `DESTINATION_CLOUDHSM_ROLE=admin DESTINATION_CLOUDHSM_PIN="admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")" ` +
		"admin cloudhsm-cli user replicate --username officer --role admin --source-cluster-id $CLUSTER --destination-cluster-id " + clone
	const enabled = `[{"strategy":"token-sign","status":"enabled"}]`
	for range 2 {
		want := `{"user":{"username":"officer","role":"admin","locked":"false","mfa":` + enabled + `,"quorum":` + enabled +
			`,"cluster-coverage":"full"},"message":"Successfully replicated user"}` + "\n"
		if got := answeredData(t, l.Run(replicate)); got != want {
			t.Errorf("user replicate answers %s", got)
		}
	}
	typed(login+clone+` password2; sign officer2; enter ''
enter 'user change-mfa token-sign --username officer --role admin --deregister --change-quorum --cluster-id `+clone+`' password3 password3
enter 'login --username officer --role admin --cluster-id `+clone+`' password3`, officer, officer, officer)
	l.Expect(replicate, "User replicate failed", "status 1")
}

// answeredData returns the data of each answer of cloudhsm-cli in one line.
func answeredData(t *testing.T, answers string) (lines string) {
	t.Helper()
	for decoder := json.NewDecoder(strings.NewReader(answers)); decoder.More(); {
		var answer struct{ Data json.RawMessage }
		if err := decoder.Decode(&answer); err != nil {
			t.Fatalf("%v in:\n%s", err, answers)
		}
		line, _ := json.Marshal(answer.Data) // it is valid
		lines += string(line) + "\n"
	}
	return lines
}
