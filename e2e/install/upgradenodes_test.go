//go:build long

package install

import "testing"

// TestUpgradeOfNodes also changes the port after the upgrade.
func TestUpgradeOfNodes(t *testing.T) {
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	network := newSwitchedNetwork(t)
	database := startPostgres(t, network.attach(t, "services", servicesAddress))
	first := newHostOfLastRelease(t, network, resolveToSelf+"hostname kms1"+resolveDatabase)
	second := newHostOfLastRelease(t, network.attach(t, "second", secondAddress), "hostname kms2"+resolveDatabase)
	nodes := []host{first, second}

	first.feed(database.output("cat db-ca.crt"), "cat >db-ca.crt")
	first.sh(scriptedSetup + "\n" + scaleOut(t, "settings") + setUpNode)
	second.feed(first.output("tar -C /etc -c keyward default/keyward-backup"), "tar -C /etc -x")
	second.sh("keyward setup --node --yes")
	first.sh("keyward admin ready --hsms --wait 3m" + keyFunctions + createOldKeys)

	for _, node := range nodes {
		node.sh(upgradePackage)
	}
	first.sh("echo 443 >port")
	for _, node := range nodes {
		node.sh(`echo 'listen: 0.0.0.0:443' >port.yaml; keyward setup --node --yes --config port.yaml
			systemctl is-active keyward-node-continuous-backup; keyward admin ready --hsms --wait 3m`)
	}
	first.sh(keyFunctions + changeKeys)

	first.sh(keyFunctions + checkKeys)
	for _, node := range nodes {
		node.wantVerifiedBackup("keyward-node-backup", "/var/backups/keyward")
	}
	first.awaitExport()
	first.sh("keyward setup --node --yes")
}

// wantVerifiedBackup requires a new full backup in which the recovery passphrase opens all five keys.
func (h host) wantVerifiedBackup(unit, destination string) {
	h.t.Helper()
	h.sh("date +%s >before; systemctl is-active " + unit + ".timer")
	h.sh("systemctl start " + unit)

	h.sh("destination=" + destination + `
		set -- keyward admin restore --check --json --passphrase-file paper
		if [ -e s3.env ]; then set -- "$@" --s3-config s3.env; fi

		file=$("$@" "$destination" | jq -r '.history.file // .file')
		"$@" "$file" | tee report
		test "$(date +%s --date "$(jq -r .made report)")" -ge "$(cat before)"
		jq -e '.open == 5' report`)
}
