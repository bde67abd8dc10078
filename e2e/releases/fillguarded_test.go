//go:build long

package releases

import (
	"os"
	"path/filepath"
	"strings"
)

// guardedStore is a key store whose cluster requires client certificates, and has quorums, a user with MFA and ML-DSA keys.
const guardedStore = "Guarded"

// shell runs a script among the saved files, and saves the files that it leaves.
func (f *filler) shell(script string) (out string) {
	f.t.Helper()
	dir := f.saved.writeFiles(f.t)
	out = f.i.Shell(dir, script, "")
	files, err := os.ReadDir(dir)
	if err != nil {
		f.t.Fatal(err)
	}
	f.saved.Files = map[string]string{}
	for _, file := range files {
		f.saved.Files[file.Name()] = string(read(f.t, filepath.Join(dir, file.Name())))
	}
	return out
}

// script runs a script, and saves it with a part of its output. It must be possible to repeat the script.
func (f *filler) script(text, want string) {
	f.t.Helper()
	s := script{text, want}
	s.check(f.t, f.i, f.saved)
	f.saved.Scripts = append(f.saved.Scripts, s)
}

// guarded begins the scripts that use the functions of testdata/guarded.sh.
const guarded = ". ./guarded.sh\n"

func (f *filler) guardedCluster() {
	f.t.Helper()
	folder := filepath.Join(f.i.Data, "key-stores", guardedStore)
	cluster, admin := f.cluster(folder)
	f.shell("cat >guarded.sh <<'END'\n" + string(read(f.t, "testdata/guarded.sh")) + "END\necho " + cluster + " >cluster; cp " + folder + "/customerCA.crt .")
	f.shell(guarded + "export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=" + admin + `
for name in first second; do stranger user create --role admin --username $name --password password1; done
for name in owner guest careful quantum; do stranger user create --role crypto-user --username $name --password password1; done
for name in first second owner guest careful; do openssl genrsa -out $name.key 2048; openssl rsa -in $name.key -pubout -out $name.pub; done`)
	f.clientCertificates(admin)
	f.mldsa()
	f.mfa()
	f.quorums()
	store := f.store(members{"CustomKeyStoreName": guardedStore})
	f.createUsed("guarded key store", members{"Origin": "AWS_CLOUDHSM", "CustomKeyStoreId": store["CustomKeyStoreId"]})
}

// newCertificate is followed by further flags of openssl. The certificate outlasts the archive.
const newCertificate = "openssl req -x509 -nodes -days 36500 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -sha384 "

func (f *filler) clientCertificates(admin string) {
	f.shell(guarded + "export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=" + admin + `
for name in spare clients; do
	` + newCertificate + `-subj /CN=$name -keyout $name.key -out $name.crt
	stranger cluster mtls register-trust-anchor --path $name.crt
done
` + newCertificate + `-subj /CN=client -keyout client.key -out client.crt -CA clients.crt -CAkey clients.key -addext basicConstraints=CA:FALSE
cat clients.crt >>client.crt
cli cluster mtls set-enforcement --level cluster`)
	f.script(guarded+"login crypto-user quantum; fails stranger key list 2>&1", "certificate")
	spare := strings.Split(f.saved.Files["spare.crt"], "\n")[1]
	f.script(guarded+"login admin first; cli cluster mtls list-trust-anchors", spare)
}

// mldsa creates a key pair of each size. The public key must accept a saved signature and a new one.
func (f *filler) mldsa() {
	for _, size := range []string{"ML-DSA-44", "ML-DSA-65", "ML-DSA-87"} {
		begin := guarded + "login crypto-user quantum; size=" + size + `
how="ml-dsa --hash-function shake256 --data-type raw --data YXR0YWNr --key-filter attr.label=$size"
sign() { cli crypto sign $how attr.class=private-key | jq -r .data.signature; }
`
		f.shell(begin + `cli key generate-asymmetric-pair ml-dsa --mldsa-algorithm $size --public-label $size --private-label $size \
	--public-attributes verify=true --private-attributes sign=true
sign >$size.signature`)
		f.script(begin+`for s in $(cat $size.signature) "$(sign)"; do cli crypto verify $how attr.class=public-key --signature "$s"; done`, done)
	}
}

func (f *filler) mfa() {
	const login = "login --username careful --role crypto-user --password "
	f.shell(guarded + "with_mfa careful '" + login + `password1
user change-mfa token-sign --username careful --role crypto-user --change-password password1 --token tokens' careful.pub`)
	f.script(guarded+"login crypto-user careful; fails cli key list 2>&1", "MFA")
	f.script(guarded+"with_mfa careful '"+login+"password1 mfa-token-sign --token tokens' 'key list'", "matched_keys")
}

// quorums lets a key and the management of users need two approvals each.
func (f *filler) quorums() {
	f.shell(guarded + `for user in "admin first" "admin second" "crypto-user guest" "crypto-user owner"; do
	login $user
	cli quorum token-sign generate --service registration --token tokens
	prove ${user#* } tokens
	cli user change-quorum token-sign register --public-key ${user#* }.pub --signed-token tokens
	rm tokens
done
cli key generate-asymmetric-pair rsa --modulus-size-bits 2048 --public-exponent 65537 --public-label ca.pub --private-label ca \
	--private-attributes sign=true --share-crypto-users guest --manage-private-key-quorum-value 2 --use-private-key-quorum-value 2
login admin first
cli quorum token-sign set-timeout --generated 1234
for service in user cluster quorum; do cli quorum token-sign set-quorum-value --service $service --value 2; done`)

	const (
		keyToken  = guarded + "login crypto-user owner; cli quorum token-sign generate --service key-usage --filter attr.label=ca --token token >&2\n"
		sign      = "cli crypto sign rsa-pkcs --hash-function sha256 --data YXR0YWNr --key-filter attr.label=ca --approval token"
		signs     = keyToken + "approve owner; approve guest; " + sign + " | jq -r .data.signature; rm token"
		userToken = guarded + "login admin first; cli quorum token-sign generate --service user --token token >&2\n"
		change    = "cli user change-password --role crypto-user --username quantum --password password1 --approval token"
	)
	f.script(keyToken+"approve owner; fails "+sign, "Too few quorum approvals")
	f.script(signs, f.shell(signs))
	f.script(userToken+"approve first; fails "+change, "Too few quorum approvals")
	f.script(userToken+"approve first; approve second; "+change, done)
	f.script(guarded+"login admin first; cli quorum token-sign list-timeouts", "1234")
	f.script(guarded+"login admin first; cli quorum token-sign list-quorum-values | jq -c '.data | [.user, .cluster, .quorum]'", "[2,2,2]")
}
