//go:build long

package backup

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// TestRestoredKeyKeepsQuorum deletes a key with a quorum, and replaces an approver's public key before the key returns.
func TestRestoredKeyKeepsQuorum(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	const (
		register = `register() {
  [ -f $2.key ] || openssl genrsa -out $2.key 2048
  openssl rsa -in $2.key -pubout -out key.pub
  as $1 quorum token-sign generate --service registration --token token.json
  signature=$(grep '"unsigned"' token.json | cut -d'"' -f4 | base64 -d | openssl pkeyutl -sign -inkey $2.key -pkeyopt digest:sha256 | base64 -w0)
  sed -i "s|\"signed\": \"\"|\"signed\": \"$signature\"|" token.json
  as $1 user change-quorum token-sign register --public-key key.pub --signed-token token.json
}
`
		restore = "admin admin restore-keys --cluster $CLUSTER --label ca"
	)
	l.Run(register + `for user in alice bob; do
  admin cloudhsm-cli user create --username $user --role crypto-user --password password1
  register $user $user
done
as alice key generate-asymmetric-pair ec --curve prime256v1 --public-label ca --private-label ca --private-attributes sign=true \
  --share-crypto-users bob --manage-private-key-quorum-value 2 --use-private-key-quorum-value 2`)
	l.BackUp()
	l.Run(register + "as alice key delete --filter attr.label=ca attr.class=private-key\nregister bob other")
	l.Expect(restore, "must first register the same public keys", "status 1")
	l.Run(register + "register bob bob")
	l.Expect(restore, `restored private-key "ca" of alice`, "status 0")
	l.Expect("as alice crypto sign ecdsa --key-filter attr.label=ca attr.class=private-key --hash-function sha256 --data YQ==", "Quorum Failed", "status 1")
}
