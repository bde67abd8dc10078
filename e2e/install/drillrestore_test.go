//go:build long

package install

import (
	"slices"
	"testing"

	"keyward/internal/command/drill"
)

// kmsFunctions calls KMS with curl, which starts much faster than the AWS CLI. new_key NAME [JSON]
// creates a key, and saves a ciphertext for decrypts NAME.
const kmsFunctions = `
kms() (
	source /var/lib/keyward/env
	curl --silent --show-error --fail-with-body --cacert "$AWS_CA_BUNDLE" --aws-sigv4 "aws:amz:$AWS_REGION:kms" \
		--user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" --header "X-Amz-Target: TrentService.$1" \
		--header 'Content-Type: application/x-amz-json-1.1' --data "${2:-{\}}" "$AWS_ENDPOINT_URL/"
)
encrypt_with() { kms Encrypt "{\"KeyId\": \"$2\", \"Plaintext\": \"c2VjcmV0\"}" >"$1.json"; }
new_key() { encrypt_with "$1" "$(kms CreateKey "${2:-}" | jq -r .KeyMetadata.KeyId)"; }
new_hsm_key() {
	new_key "$1" "$(kms DescribeCustomKeyStores '{"CustomKeyStoreName": "ExampleKeyStore"}' |
		jq '.CustomKeyStores[0] | {CustomKeyStoreId, Origin: "AWS_CLOUDHSM"}')"
}
rotate() {
	local key; key=$(jq '{KeyId}' "$1.json")
	kms RotateKeyOnDemand "$key"
	until kms ListKeyRotations "$key" | jq -e '.Rotations[0]' >/dev/null; do sleep 0.1; done
	encrypt_with "$1" "$(jq -r .KeyId <<<"$key")"
}
decrypts() { kms Decrypt "@$1.json" | jq -e '.Plaintext == "c2VjcmV0" or error' >/dev/null; }
`

// unattendedSetup keeps the initial access key, which drills and kmsFunctions use.
const unattendedSetup = "keyward setup --yes --passphrase-file paper"

// onlyNightly prepares a host on which the test decides what is backed up.
const onlyNightly = "systemctl mask keyward-continuous-backup"

// startProxy serves an external key from SoftHSM2, which survives the loss of the installation.
const startProxy = `
mkdir tokens; echo directories.tokendir = /root/tokens >softhsm2.conf
export SOFTHSM2_CONF=/root/softhsm2.conf
softhsm2-util --init-token --free --label xks --so-pin 12345678 --pin right-pin
(umask 077; echo right-pin >pin)
keyward xks-proxy init --endpoint https://xks.test \
	--device 'pkcs11:token=xks;object=health?module-path=/usr/lib/softhsm/libsofthsm2.so&pin-source=/root/pin'
keyward xks-proxy create-key payroll
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=xks.test \
	-addext subjectAltName=DNS:xks.test -keyout xks.key -out /srv/xks.crt
systemd-run --same-dir --setenv=SOFTHSM2_CONF \
	keyward xks-proxy run --listen 127.0.0.1:8443 --tls-cert /srv/xks.crt --tls-key xks.key --timeout 10s
printf '%s\n' 'dev: false' 'listen: 127.0.0.1:4766' 'tls-self-signed: true' \
	'xks-route: xks.test=127.0.0.1:8443' 'xks-ca: /srv/xks.crt' 'xks-timeout: 20s' >settings.yaml
`

const createExternalKey = `
store=$(kms CreateCustomKeyStore @keyward-xks-proxy/key-store.json)
kms ConnectCustomKeyStore "$store"
(source /var/lib/keyward/env; keyward wait key-store xks.test)
new_key external "$(jq '. + {Origin: "EXTERNAL_KEY_STORE", XksKeyId: "payroll"}' <<<"$store")"
`

// loseDataDuringDrill restores into an empty data directory. The restored installation has the
// same failure, so it gets the drill's notes, with which "drill stop" repairs it.
const loseDataDuringDrill = `
drill() { (cd /; runuser -u keyward -- keyward drill "$@" --data /var/lib/keyward); }
dev() { sed -i "s/^dev: .*/dev: $1/" /etc/keyward/keyward.yaml; } # drills require it, and setup rejects it
systemctl stop keyward; keyward admin mark-as-test --data /var/lib/keyward --yes 2>mark.log
dev true; systemctl start keyward
(source /var/lib/keyward/env; keyward admin ready --hsms --wait 3m >/dev/null)
drill start "$situation" >drill.log 2>&1 || { cat drill.log; false; }
new_key standard
systemctl start keyward-backup || journalctl --unit=keyward-backup --lines=6 --output=cat

systemctl stop keyward-events keyward
pkill --uid keyward || true
mv /var/lib/keyward/drill .
rm -r /var/lib/keyward
dev false

newest=$(ls -t /var/backups/keyward/* | sed -n 1p)
keyward admin restore --check --json "$newest" --passphrase-file paper >report 2>check.log || true
` + unattendedSetup + ` --restore "$newest" >setup.log 2>&1 || true # the doctor may report the failure
systemctl is-active --quiet keyward-backup.timer || { cat setup.log; false; }
decrypts standard

mv drill /var/lib/keyward
drill stop
decrypts external
shopt -s nullglob
for key in hsm-*.json; do
	decrypts "${key%.json}" || { jq -e --argjson k "$(<"$key")" 'any(.faults[]; .key == $k.KeyId)' report; rm "$key"; }
done
`

func TestRestoreDuringEveryDrill(t *testing.T) {
	needRoot(t, "softhsm2-util", "jq")
	h := newQuickHost(t, newNetwork(t), onlyNightly)
	h.sh(writePaper + startProxy + unattendedSetup + " --config settings.yaml" + kmsFunctions + createExternalKey)

	var situations []*drill.Situation
	for _, s := range slices.Concat(drill.Situations, drill.External) {
		if s.Keyless {
			situations = slices.Insert(situations, 0, s)
		} else {
			situations = append(situations, s)
		}
	}

	for _, s := range situations {
		script := newShell + "situation=" + s.Name + kmsFunctions
		if !s.Keyless {
			script += "new_hsm_key hsm-" + s.Name
		}

		ok := t.Run(s.Name, func(t *testing.T) { t.Log(run(t, h.command(script+loseDataDuringDrill))) })
		if !ok {
			return
		}
	}
}
