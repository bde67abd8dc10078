//go:build long

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest/must"
)

// runNeedrestart restarts services as Ubuntu does after an upgrade. The service "keyward-other" is
// not the package's. Its restart shows that needrestart has acted.
const runNeedrestart = `
cp /usr/bin/sleep /usr/bin/other
systemd-run --unit keyward-other --service-type exec /usr/bin/other infinity
cp --remove-destination /usr/bin/sleep /usr/bin/other
other=$(property keyward-other MainPID)

DEBIAN_FRONTEND=noninteractive needrestart -r a -l
differs keyward-other MainPID $other
systemctl stop keyward-other
`

// TestNeedrestartSparesTheServices covers the first upgrade from the last release, whose package
// may lack the override.
func TestNeedrestartSparesTheServices(t *testing.T) {
	h := newHostOfLastRelease(t, newNetwork(t), resolveToSelf)
	h.installNeedrestart()
	h.sh(scriptedSetup)
	h.awaitExport()

	t.Log("a failed upgrade")
	h.upgradeShell(`property $server MainPID >pid; exporter=$(property $events MainPID)
		mv /etc/keyward/seal.key .
		fails apt install --yes ./new/*.deb` + runNeedrestart + wantUnfinishedUpgrade + `
		is $events MainPID $exporter`)

	t.Log("the package restarts the service after the repair")
	h.upgradeShell(`mv seal.key /etc/keyward/; dpkg --configure keyward
		differs $server MainPID "$(cat pid)"`)

	t.Log("a purge")
	h.sh(`dpkg --purge keyward
		test ! -e /etc/needrestart/conf.d/keyward.conf; test -e /etc/needrestart/needrestart.conf`)
}

// TestNeedrestartCoversAllUnits evaluates the override as needrestart does.
func TestNeedrestartCoversAllUnits(t *testing.T) {
	const script = `do "./needrestart.conf"; die $@ if $@;
		for my $unit (@ARGV) {
			my @matches = grep { $unit =~ /$_/ } keys %{$nrconf{override_rc}};
			print "$unit\n" if @matches != 1 || $nrconf{override_rc}{$matches[0]};
		}`

	perl := exec.Command("sh", "-c", `perl -e "$0" *.service`, script)
	perl.Dir = filepath.Join(root(t), "tools/release/files")
	if restarted := run(t, perl); restarted != "" {
		t.Errorf("needrestart would restart:\n%s", restarted)
	}
}

// installNeedrestart copies the files that .ci/install has unpacked.
func (h host) installNeedrestart() {
	h.t.Helper()
	dir := filepath.Join(root(h.t), "dist/needrestart")
	if _, err := os.Stat(dir); err != nil {
		h.t.Skip("needrestart is missing: .ci/install")
	}

	files := must.Get(exec.Command("tar", "--create", "--directory", dir, ".").Output())
	h.feed(files, "tar --extract --keep-directory-symlink --no-overwrite-dir --directory /")
}
