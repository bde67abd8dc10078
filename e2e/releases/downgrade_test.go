//go:build long

package releases

import (
	"path/filepath"
	"strconv"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/sqlite"
)

// The numbers of the last migrations for SQLite that released versions have. They refuse a directory whose oldest schema is higher.
const schema03, schema04 = 32, 35

// TestEarlierReleasesAreKeptOut makes one change that a release cannot read, and checks that this release, and no later one, would refuse the
// directory.
func TestEarlierReleasesAreKeptOut(t *testing.T) {
	const pair = `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$DATA/ExampleKeyStore/admin-password")
keyward cloudhsm-cli user create --username alice --role crypto-user --password password1
export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=alice:password1
keyward cloudhsm-cli key generate-asymmetric-pair `
	const labels = " --public-label public --private-label private"
	const template = `
keyward cloudhsm-cli key generate-symmetric aes --label kek --key-length-bytes 32
keyward cloudhsm-cli key set-attribute --filter attr.label=kek --name unwrap-template --value key-type=aes`
	for name, c := range map[string]struct {
		script           string
		opens03, opens04 bool
	}{
		"P-256":    {pair + "ec --curve prime256v1" + labels, true, true},
		"template": {pair + "ec --curve prime256v1" + labels + template, false, true},
		"ML-DSA":   {pair + "ml-dsa --mldsa-algorithm ML-DSA-44" + labels, false, false},
		"rotation": {"keyward admin rotate-root-key", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := keywardtest.Start(t, keywardtest.Options{})
			i.Shell(t.TempDir(), "DATA="+i.Data+"\n"+c.script, "")
			i.Stop()
			text, err := sqlite.ReadSetting(t.Context(), filepath.Join(i.Data, "keyward.db"), "oldest schema")
			if oldest, _ := strconv.Atoi(string(text)); err != nil || oldest <= schema03 != c.opens03 || oldest <= schema04 != c.opens04 {
				t.Errorf("the oldest schema is %s, %v", text, err)
			}
		})
	}
}
