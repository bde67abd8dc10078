//go:build long

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const upgradePackage = "dpkg --install new/*.deb; keyward admin ready --hsms --wait 3m\n"

// keyFunctions extends kmsFunctions to nodes, which have no env file, and to any port.
var keyFunctions = strings.Replace(kmsFunctions, "source /var/lib/keyward/env", "", 1) + asAlice +
	"export AWS_ENDPOINT_URL=https://kms.example.com:$(cat port)\n"

const resolveToSelf = "echo 4766 >port; echo 127.0.0.1 kms.example.com >>/etc/hosts\n"

const createOldKeys = "new_key old; new_hsm_key old-hsm; new_key disabled"

// changeKeys ends with a call that nothing else makes, so that its event is easy to recognize.
const changeKeys = `
new_key new; new_hsm_key new-hsm
cp old.json rotated.json; rotate rotated
kms DisableKey "$(jq '{KeyId}' disabled.json)"
kms GenerateDataKey "$(jq '{KeyId, NumberOfBytes: 32}' old.json)"
`

const checkKeys = `set -x
kms GetKeyLastUsage "$(jq '{KeyId}' old.json)" | tee usage
jq -e '.KeyLastUsage.Operation == "GenerateDataKey"' usage
arn=$(jq -r .KeyId old.json)
for name in "${arn##*/}" "$arn"; do
	aws cloudtrail lookup-events --output json \
		--lookup-attributes "AttributeKey=ResourceName,AttributeValue=$name" |
		jq -e --slurpfile usage usage 'any(.Events[]; .EventId == $usage[0].KeyLastUsage.CloudTrailEventId)'
done

for key in old old-hsm new new-hsm rotated; do decrypts $key; done
kms DescribeKey "$(jq '{KeyId}' disabled.json)" | jq -e '.KeyMetadata.KeyState == "Disabled"'
kms EnableKey "$(jq '{KeyId}' disabled.json)"; decrypts disabled
keyward admin trail deliver; keyward admin trail verify
`

func upgradeGuide(t *testing.T, name string) string {
	t.Helper()
	return commands(t, "operations/upgrading.md", name)
}

// newHostOfLastRelease is newHost with the last release. The current package is in /root/new.
func newHostOfLastRelease(t *testing.T, network machines, prepare string) host {
	t.Helper()
	dir := keywardtest.LastReleaseDir(t)
	h := newHostWith(t, network, must.Get(filepath.Glob(dir + "/*.deb"))[0], writePaper+prepare)
	deb := artefact(t, "*.deb")
	h.feed(must.Get(os.ReadFile(deb)), "mkdir new; cat >new/"+filepath.Base(deb))
	return h
}
