//go:build long

package install

import (
	"fmt"
	"testing"
	"time"
)

// maxOutage is how long a rejected setting may interrupt clients.
const maxOutage = 30 * time.Second

// editor changes the settings of a single host or of a node.
type editor struct {
	host
	app application
	// shell defines $unit, $config, $options and $setup.
	shell string
}

type mistake struct {
	edit     string // for sed
	cause    string
	doctor   bool // the doctor finds it on both kinds of host
	restarts bool // only a real startup finds it
}

// TestChangeSettings makes the same mistakes on a single host, and after its move to PostgreSQL.
func TestChangeSettings(t *testing.T) {
	needRoot(t, "curl", "jq", "/usr/lib/postgresql/15/bin/postgres")
	network := newNetwork(t)
	h := newUnpackagedHost(t, network)
	h.sh(createDatabase + writeNodeConfig + writePaper + "install -m 0644 tls.crt tls.key /home")
	h.sh(occupyPort + scriptedSetup)
	app := newApplication(h, network, "/var/lib/keyward/endpoint.crt")

	single := editor{h, app, `unit=keyward config=/etc/keyward/keyward.yaml options=/etc/default/keyward
		setup='keyward setup --yes'; `}
	single.changeSettings(mistake{edit: "s/:4766/:4767/", cause: "address already in use", restarts: true})

	h.sh(setUpNode)
	node := editor{h, app, `unit=keyward-node config=/etc/keyward/node.yaml options=/etc/keyward/node
		setup='keyward setup --yes --node'; `}
	node.changeSettings(mistake{
		edit:     `$a outage-grace: 1m\noutage-dir: /var/lib/keyward/endpoint.crt/outage`,
		cause:    "not a directory",
		restarts: true,
	})
}

func (e editor) changeSettings(atStartup mistake) {
	e.rejectMistakes(atStartup)
	e.recoverFromRestartLoop()
	e.restartOnlyForChanges()
	e.usePort443()
}

func (e editor) process() string {
	return e.sh(e.shell + "systemctl show --property=InvocationID $unit")
}

func (e editor) rejectMistakes(atStartup mistake) {
	const certificate = `/^tls-/d; 1i tls-cert: /home/tls.crt\ntls-key: /home/tls.key`

	for _, mistake := range []mistake{
		{edit: certificate, cause: "ProtectHome"},
		{edit: "s/0.0.0.0/192.0.2.99/", cause: "cannot assign requested address"},
		{edit: "$a log-levle: debug", cause: `"log-level"`, doctor: true},
		{edit: "$a quota: {", cause: "invalid YAML", doctor: true},
		atStartup,
	} {
		before := e.process()
		outage := e.app.watch("standard.bin")
		e.sh(e.shell + fmt.Sprintf("cp $config good; sed -i '%s' $config; cp $config edited", mistake.edit))
		if mistake.doctor {
			e.sh(startupFinding, mistake.cause)
		}

		e.fails(1, e.shell+"$setup", mistake.cause, "0.0.0.0:4766")
		e.sh(e.shell + `cmp good $config; cmp edited $config.rejected
			systemctl is-active $unit-events; systemctl is-active $unit-continuous-backup`)

		took := outage()
		e.t.Logf("%s: requests failed for %v", mistake.edit, took)
		if restarted := e.process() != before; took > maxOutage || restarted != mistake.restarts {
			e.t.Errorf("%s: outage of %v, restarted: %t", mistake.edit, took, restarted)
		}
	}
}

// startupFinding prints the doctor's startup check, which must be at risk.
const startupFinding = `
	(keyward doctor --json || true) |
		jq -er '.installation[] | select(.name == "start" and .repair) | .[] | strings'`

// recoverFromRestartLoop also shows that setup remembers settings that it has not applied itself.
func (e editor) recoverFromRestartLoop() {
	e.sh(e.shell + `echo KEYWARD_TRAIL_DAYS=30 >>$options; systemctl restart $unit
		sed -i s/DAYS=30/DAYS=never/ $options; echo KEYWARD_MAX_CONNECTIONS=many >>$options`)
	e.fails(1, e.shell+"systemctl restart $unit")

	e.fails(1, e.shell+"$setup")
	e.sh(e.shell + "systemctl is-active $unit; grep 'DAYS=.*30' $options; grep many $options.rejected")
	e.fails(1, e.shell+"$setup --config <(echo trail-days: 400)", "KEYWARD_TRAIL_DAYS")
}

func (e editor) restartOnlyForChanges() {
	before := e.process()
	e.sh(e.shell + `sed -i '/TRAIL_DAYS/d; /^trail-days/d' $options $config
		echo trail-days: 30d >>$config; $setup`)
	if e.process() != before {
		e.t.Error("setup restarted the service, although the effective settings are the same")
	}

	e.sh(e.shell + "sed -i s/30d/400/ $config; touch --date=2001-01-01 $config; $setup")
	if e.process() == before {
		e.t.Error("setup did not apply a change in a file with an old date")
	}
}

func (e editor) usePort443() {
	e.sh(e.shell + "sed -i s/:4766/:443/ $config; $setup")
	run(e.t, e.app.command("AWS_ENDPOINT_URL=https://kms.example.com"+decryptBoth))
	e.sh(e.shell + "sed -i s/:443/:4766/ $config; $setup")
}

// TestLimitsOfRevert covers what setup must leave alone.
func TestLimitsOfRevert(t *testing.T) {
	h := newUnpackagedHost(t, newNetwork(t))
	const config = " /etc/keyward/keyward.yaml"
	h.sh(writePaper + emptySetup + "; cp" + config + " good")

	h.sh("sed -i s/:4766/:443/"+config+startupFinding, "CAP_NET_BIND_SERVICE")
	h.unchanged(func() { h.fails(1, scriptedSetup+" --config <(echo lissen: x)") })

	for _, edit := range []string{
		`seal-passphrase-file: /etc/keyward/backup-passphrase\nlissen: x`,
		`seal-passphrase-file: /etc/keyward/backup-passphrase\nlissen: [`,
		`database: postgres://127.0.0.1/keyward`,
	} {
		h.sh("sed '$a " + edit + "' good >" + config)
		h.unchanged(func() { h.fails(1, scriptedSetup) })
	}

	// The drop-in prolongs the startup, as a migration would, until setup waits for it.
	h.sh("cp good" + config + `
		install -D -m 0644 /dev/stdin /etc/systemd/system/keyward.service.d/slow.conf <<'END'
[Service]
ExecStartPost=+sh -c 'touch /root/begun; until test -e /root/proceed; do sleep 0.1; done; echo >>/root/finished'
END
		systemctl daemon-reload; systemctl restart --no-block keyward
		timeout 120 sh -c 'until test -e begun; do sleep 0.1; done'
		` + scriptedSetup + ` --config <(echo log-level: warn) &
		timeout 120 sh -c "until pgrep --parent $! --full 'start keyward.service'; do sleep 0.1; done"
		touch proceed; wait $!
		test "$(wc --lines <finished)" = 2`)
}
