//go:build long

package pkcs11

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/p11test"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/storage/postgrestest"
)

// TestWebServerOnAnotherMachine follows docs/hsms/pkcs11.md on a machine that has no access key and no way to the API. The HSMs run on three other
// machines, and each is replaced while NGINX runs.
func TestWebServerOnAnotherMachine(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	s := &sitetest.Site{T: t, Dir: t.TempDir(), Database: postgrestest.Database(t, "")}
	api := keywardtest.Nodes(t, s.Database, 1, keywardtest.Options{})[0]
	s.Nodes = []*sitetest.Node{{Installation: api}}
	s.Shell("ip link add switch type bridge; ip address add 192.0.2.9/24 dev switch; ip link set switch up")
	for n := 1; n <= 3; n++ {
		program := filepath.Join(t.TempDir(), "keyward")
		s.Must(os.WriteFile(program, fmt.Appendf(nil, "#!/bin/sh\nexec %s %s \"$@\"\n", plugIn(s, n), api.Binary), 0o700))
		api.Join(s.Database, keywardtest.Options{Binary: program, Args: []string{"--hsms", t.TempDir(), "--hsm-address", fmt.Sprint("192.0.2.", n)}})
	}
	api.CreateKeyStore(s.Dir)
	cluster := s.Cluster()

	dir, enter := t.TempDir(), plugIn(s, 4)
	web := func(script string) string {
		t.Helper()
		return api.Shell(dir, enter+` env -i PATH="$PATH" CLUSTER=`+*cluster.ClusterId+` bash`, shell.Prelude+"sudo() { \"$@\"; }\n"+script)
	}
	web(`cp ` + s.Dir + `/payments/{customerCA.crt,admin-password} .
mkdir etc opt
cp -a /etc/{passwd,group,ssl,alternatives,ld.so.cache} etc
printf '%s\n' '127.0.0.1 localhost' '192.0.2.1 kms1' '192.0.2.2 kms2' '192.0.2.3 kms3' > etc/hosts
mount --bind etc /etc
mount --bind opt /opt`)

	ip := *cluster.Hsms[0].EniIp
	said := web("keyward cloudhsm-cli configure-cli -a " + ip + "\nfails keyward cloudhsm-cli user list --hsm-ca-cert customerCA.crt")
	if !strings.Contains(said, "Unable to connect to the cluster. Tried "+ip+":2223 (") || !strings.Contains(said, "--machines") {
		t.Errorf("with an address of describe-clusters: %s", said)
	}

	logs.File(t, "NGINX's start", filepath.Join(dir, "nginx.log"))
	logs.File(t, "NGINX", filepath.Join(dir, "web", "error.log"))
	t.Cleanup(func() {
		if master := masterOf(t, filepath.Join(dir, "web")); master != 0 {
			signal(t, master, syscall.SIGTERM)
		}
	})
	const manual, content = "../../docs/hsms/pkcs11.md", "The key of this page is in an HSM.\n"
	steps := slices.Concat(keywardtest.Blocks(t, manual, "other-machines", "sh"), keywardtest.Blocks(t, manual, "https-page", "sh"))
	// This machine has p11-kit's client instead of keyward's library.
	steps[0].Text = strings.Replace(steps[0].Text, "keyward pkcs11 check", keywardtest.Blocks(t, manual, "without-library", "sh")[0].Text+"\nkeyward pkcs11 check", 1)
	// NGINX would keep the shell's standard error open.
	script := strings.NewReplacer("./keyward", "keyward", "keyward-data/ExampleKeyStore/", "", " nginx -p", " 2>nginx.log nginx -p").Replace(keywardtest.Script(steps))
	if said := web(script); !strings.Contains(said, "token hsm1, 3 HSMs") || !strings.HasSuffix(said, content) {
		t.Fatal(said)
	}

	for _, old := range cluster.Hsms {
		// The new HSM starts beside the old one, so it gets other ports.
		_, err := s.Nodes[0].CloudHSM().CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: cluster.ClusterId, AvailabilityZone: old.AvailabilityZone})
		s.Must(err)
		s.AwaitActive(4)
		_, err = s.Nodes[0].CloudHSM().DeleteHsm(t.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: cluster.ClusterId, HsmId: old.HsmId})
		s.Must(err)
		s.Await("the end of "+*old.HsmId, func() bool {
			hsms := s.Cluster().Hsms
			return len(hsms) == 3 && !slices.ContainsFunc(hsms, func(h types.Hsm) bool { return *h.HsmId == *old.HsmId })
		})
		if said := web("for n in {1..8}; do curl -sS --cacert web/web.crt https://localhost:8443; done"); said != strings.Repeat(content, 8) {
			t.Errorf("without %s: %s", *old.HsmId, said)
		}
	}
	restartWorkers(t, masterOf(t, filepath.Join(dir, "web"))) // new ones know only the configuration
	if said := web("curl -sS --retry 3 --retry-all-errors --cacert web/web.crt https://localhost:8443"); said != content {
		t.Errorf("with new workers: %s", said)
	}
}

// plugIn connects a machine with the address 192.0.2.n to the switch. It returns a command that runs programs there. The machine has its own
// network and mounts.
func plugIn(s *sitetest.Site, n int) (enter string) {
	machine := exec.Command("unshare", "--net", "--mount", "sh", "-c", "echo; read end")
	power, err := machine.StdinPipe()
	s.Must(err)
	out, err := machine.StdoutPipe()
	s.Must(err)
	s.Must(machine.Start())
	s.Cleanup(func() { _, _ = power.Close(), machine.Wait() }) // read fails at the end of its input
	_, err = bufio.NewReader(out).ReadString('\n')
	s.Must(err)
	enter = fmt.Sprintf("nsenter --target %d --net --mount --wd=.", machine.Process.Pid)
	s.Shell(fmt.Sprintf(`ip link add name cable%[1]d type veth peer name eth0 netns %[2]d
ip link set cable%[1]d master switch up
%[3]s sh -ec 'ip link set lo up; ip address add 192.0.2.%[1]d/24 dev eth0; ip link set eth0 up'`, n, machine.Process.Pid, enter))
	return enter
}
