//go:build long

package install

import "testing"

const (
	setUpNode = "keyward setup --node --yes --config nodes.yaml"

	writeNodeConfig = `printf '%s\n' 'database: postgres://postgres@127.0.0.1/keyward' \
		'hsm-address: ` + serverAddress + `' >nodes.yaml
		`

	// rejectSecondCopy lets the rehearsal pass and the move fail. Sequences ignore rollbacks.
	rejectSecondCopy = asPostgres + `psql --host=/tmp --set=ON_ERROR_STOP=1 keyward <<'END'
		CREATE ROLE guest LOGIN;
		CREATE SEQUENCE copies;
		CREATE FUNCTION reject() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
			IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE object_identity = 'public.setting') THEN
				IF nextval('copies') = 2 THEN RAISE 'rejected by the DBA'; END IF;
			END IF;
		END $$;
		CREATE EVENT TRIGGER reject ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION reject();
END
`
)

// TestScaleOutFailures moves a host with a wildcard certificate, none of whose names resolves to it.
func TestScaleOutFailures(t *testing.T) {
	needRoot(t, "curl", "/usr/lib/postgresql/15/bin/postgres")
	network := newNetwork(t)
	h := newQuickHost(t, network, "hostname kms1; cp /etc/hosts hosts; echo 127.0.0.1 kms1.example.com >>/etc/hosts")
	h.fails(1, "keyward setup --node --yes", "neither an installation")

	h.sh(createDatabase + rejectSecondCopy + writeNodeConfig + wildcardCertificate + writePaper + `
		printf '%s\n' 'tls-cert: /etc/keyward/tls.crt' 'tls-key: /etc/keyward/tls.key' 'quota: {keys: 77}' >own.yaml`)
	h.sh("keyward setup --yes --admin alice --config own.yaml --passphrase-file paper")
	app := newApplication(h, network, "/etc/keyward/tls.crt")
	h.sh("cp hosts /etc/hosts")

	h.unchanged(func() {
		for edit, problem := range map[string]string{
			"1d":                         "require a PostgreSQL database",
			"2d":                         "hsm-address",
			"s,/keyward,/missing,":       "does not exist",
			"s/postgres@/guest@/":        "permission denied",
			"$a tls-key: /root/tls.key":  "settings are invalid",
			"$a listen: 127.0.0.1:5432":  "address already in use",
			"$a outage-dir: /srv/outage": "can only write below",
		} {
			h.fails(1, "keyward setup --node --yes --config <(sed '"+edit+"' nodes.yaml)", problem, "not changed")
		}

		h.fails(1, "systemctl set-property keyward TasksMax=999; "+setUpNode, "drop-in")
		h.sh("systemctl set-property keyward-node TasksMax=999; keyward admin ready")
	})

	h.fails(1, setUpNode, "rejected by the DBA", "open again")
	app.decryptsAfter("a failed move")

	// This is the state after a power failure during the copy.
	h.sh("KEYWARD_SERVICE=keyward keyward admin backup --close; systemctl stop keyward")
	const reopen = "keyward admin reopen && systemctl start keyward"
	h.fails(1, setUpNode, reopen)
	h.sh(reopen)

	// A copy is outdated once the single host has served requests again.
	h.killAfter("move")
	h.sh("export KEYWARD_SERVICE=keyward; " + reopen)
	h.fails(1, setUpNode, "may lack this host's newest keys")

	// With an empty data directory, the host looks like a second one that has copied /etc/keyward.
	h.fails(1, "unshare --mount sh -c 'mount -t tmpfs tmpfs /var/lib/keyward; "+setUpNode+" --check'",
		"closed")
	h.sh(asPostgres + "createdb --host=/tmp second; sed -i s,/keyward,/second, nodes.yaml")

	h.killAfter("move")

	// A mount point cannot be renamed, which interrupts setup while it sets the files aside.
	for _, file := range []string{"/var/lib/keyward/keyward.db", "/var/lib/keyward/root.key"} {
		h.fails(1, "mount --bind "+file+" "+file+"; "+setUpNode, "busy")
		h.sh("umount " + file)
	}

	h.killAfter("single host")
	h.sh(setUpNode, "verified it with the recovery passphrase")
	app.decryptsAfter("an interrupted move")
	h.unchanged(func() { h.sh("keyward setup --node --yes") })

	h.sh("cat /etc/keyward/node.yaml", "keys: 77")
	h.sh("keyward admin hsm-hosts; keyward admin backup", "kms1")
	h.awaitExport()
	h.fails(1, "keyward up --data /var/lib/keyward", "has moved to PostgreSQL")
}

// killAfter kills setup at its first change to a unit after a step.
func (h host) killAfter(step string) {
	h.t.Helper()
	h.fails(137, `install -D /dev/stdin bin/systemctl <<'END'
#!/bin/sh
if [ $1 != show ] && grep --quiet '^✓ `+step+`' /root/setup.log; then kill -KILL $PPID; exit; fi
exec /usr/bin/systemctl "$@"
END
		PATH=/root/bin:$PATH `+setUpNode+` >setup.log || exit`)
}
