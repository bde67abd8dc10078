//go:build long

package install

import "testing"

// TestUpgradeVerifiesTheDatabase upgrades a node whose URL has no sslmode. The database has a private CA.
func TestUpgradeVerifiesTheDatabase(t *testing.T) {
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	network := newSwitchedNetwork(t)
	database := startPostgres(t, network.attach(t, "services", servicesAddress))
	node := newHostOfLastRelease(t, network, resolveToSelf+"hostname kms1"+resolveDatabase)

	const prelude = "server=keyward-node" + jobFunctions + `
		url=postgres://keyward:PASSWORD@db.example.com/keyward ca=sslrootcert=/etc/keyward/db-ca.crt
		use() { echo "KEYWARD_DATABASE='$1'" >/etc/keyward/node; }
		serves() { curl --fail --silent --cacert tls.crt https://kms.example.com:4766/readyz; }
	`
	const install = "dpkg --install new/*.deb"

	node.sh(prelude + wildcardCertificate + `
		head -c 32 /dev/urandom | install -m 0640 -g keyward /dev/stdin /etc/keyward/seal.key
		use $url; systemctl enable --now $server; property $server MainPID >pid`)
	node.feed(database.output("cat db-ca.crt"), "install -m 0644 /dev/stdin /etc/keyward/db-ca.crt")

	t.Log("a running node")
	t.Log(node.fails(1, install, "sslrootcert", "/etc/keyward/node"))
	node.sh(prelude + `is $server MainPID "$(cat pid)"; serves
		use "$url?$ca"; dpkg --configure keyward
		differs $server MainPID "$(cat pid)"; serves`)

	t.Log("a stopped node")
	node.sh(prelude + "systemctl disable --now $server; use $url")
	t.Log(node.fails(1, install, "sslrootcert", "/etc/keyward/node"))
	node.sh(prelude + `use "$url?$ca"; dpkg --configure keyward; is $server ActiveState inactive`)

	t.Log("a stopped node whose database is unreachable")
	node.sh(prelude + "use ${url/.com/.com:5433}; " + install)

	t.Log("a single host that has saved the URL")
	node.sh(prelude + "echo $url | install -o keyward -m 0600 /dev/stdin /var/lib/keyward/database")
	node.fails(1, install, "sslrootcert", "/var/lib/keyward/database")
	node.sh("rm /var/lib/keyward/database; dpkg --configure keyward")

	t.Log("a node that has lost its database and its data disk")
	database.sh(asPostgres + "createdb --host=/tmp --owner keyward empty")
	node.fails(1, prelude+`echo /var/lib/keyward >/etc/keyward/initialized; rm -r /var/lib/keyward/*
		timeout 60 keyward serve --database "${url%/*}/empty?$ca" --seal-key /etc/keyward/seal.key \
			--endpoint-dir /var/lib/keyward`, "/etc/keyward/initialized")
}
