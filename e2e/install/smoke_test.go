//go:build long

package install

import (
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// occupyPort causes a failure that only a real startup finds.
const occupyPort = "systemd-run --socket-property=ListenStream=0.0.0.0:4767 true\n"

// TestSetupAndRestore is the core's test of the code that runs as root. It asserts no durations.
func TestSetupAndRestore(t *testing.T) {
	h := newUnpackagedHost(t, newNetwork(t))
	client := strings.Replace(kmsFunctions, "/var/lib/keyward/env", "/root/alice.env", 1)

	h.sh(writePaper + emptySetup)
	h.sh(client + "new_key first")

	h.sh(occupyPort + "cp /etc/keyward/keyward.yaml good; sed -i s/:4766/:4767/ /etc/keyward/keyward.yaml")
	h.fails(1, scriptedSetup)
	h.sh(client + "decrypts first; cmp good /etc/keyward/keyward.yaml")
	h.sh("grep :4767 /etc/keyward/keyward.yaml.rejected")

	h.sh(`systemctl disable --now keyward-backup.timer keyward-continuous-backup
		systemctl start keyward-backup
		systemctl disable --now keyward-events keyward
		rm -r /etc/keyward /var/lib/keyward*; cp files/default /etc/default/keyward`)
	h.sh(unattendedSetup + " --restore /var/backups/keyward")
	h.sh(client + `decrypts first
		for unit in keyward{,-events,-backup.timer,-continuous-backup}; do systemctl is-enabled $unit; done`)
}

// newUnpackagedHost installs the package's files directly, because building a release takes minutes.
func newUnpackagedHost(t *testing.T, network machines) host {
	t.Helper()
	binary := keywardtest.BinaryForContainer(t)
	dir := t.TempDir()
	h := host{bootMachine(t, network, dir, binary, "the machine is running"), dir + "/changes"}

	run(t, exec.Command("cp", "--recursive", "../../tools/release/files", "/proc/"+h.leader+"/root/root/"))
	h.sh(`install keyward /usr/bin; cd files
		install -m 0644 *.service *.timer /usr/lib/systemd/system
		cp default /etc/default/keyward; cp default-backup /etc/default/keyward-backup
		sh postinst configure
		mount -t tmpfs -o uid=$(id -u keyward),mode=0700 tmpfs /var/backups/keyward`)
	return h
}
