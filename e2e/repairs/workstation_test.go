//go:build long

package repairs

import (
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const serverAddress = "192.0.2.1"

// workstation returns a command prefix for a network namespace that can reach only keyward's API.
func (s *site) workstation() string {
	holder := exec.CommandContext(s.t.Context(), "unshare", "--net", "sh", "-c", "echo; exec sleep infinity")
	ready := must.Value(holder.StdoutPipe())(s.t)
	must.Do(s.t, holder.Start())
	s.t.Cleanup(func() { _ = holder.Wait() }) // it was killed
	must.Value(ready.Read(make([]byte, 1)))(s.t)

	pid := strconv.Itoa(holder.Process.Pid)
	there := "nsenter --net --target " + pid
	s.sh(`ip link add here type veth peer name there netns ` + pid + `
ip address add ` + serverAddress + `/24 dev here
ip link set here up
` + there + ` sh -ec 'ip link set lo up; ip address add 192.0.2.2/24 dev there; ip link set there up'`)

	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(must.Value(url.Parse(s.Endpoint))(s.t)))
	must.Do(s.t, proxy.Listener.Close())
	proxy.Listener = must.Value(net.Listen("tcp", serverAddress+":0"))(s.t)
	proxy.Start()
	s.t.Cleanup(proxy.Close)

	return there + " env -u KEYWARD_DATA AWS_ENDPOINT_URL=" + proxy.URL + " keyward "
}

// expectReferral checks that a command fails and names a host, without creating a cluster.
func (s *site) expectReferral(command, host string) {
	s.t.Helper()

	output := s.Shell(s.dir, "export HOME=$PWD; fails "+command+" 2>&1", "")
	s.t.Log(output)
	if _, hint, _ := strings.Cut(output, "hint:"); !strings.Contains(hint, host) || len(s.clusters()) > 1 {
		s.t.Errorf("%s did not name %s before it created a cluster", command, host)
	}
}

func TestNodesFromWorkstation(t *testing.T) {
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	const hsmAddress = "198.51.100.1" // the workstation has no route to it
	must.Do(t, exec.Command("ip", "address", "add", hsmAddress+"/32", "dev", "lo").Run())
	s := newNodes(t, "--hsm-address", hsmAddress)

	backup := s.backUp()
	move := s.workstation() + "key-store move " + storeName + " --yes --backup " + backup
	s.expectReferral(move, hsmAddress)

	for _, hsm := range s.cluster().Hsms {
		s.sh("aws cloudhsmv2 delete-hsm --cluster-id $CLUSTER --hsm-id " + *hsm.HsmId + "; keyward wait hsms")
	}
	s.expectReferral(move, hsmAddress)

	s.succeed(keyStore("move", "--backup", backup))
	s.expect(connected)
}

func TestFromWorkstation(t *testing.T) {
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	s := newSmallSite(t, keywardtest.Options{})
	keyward := s.workstation()
	cluster := *s.cluster().ClusterId

	namesServer := func(command string) { s.expectReferral(command, serverAddress) }

	s.sh(keyward + "key-store connect $STORE")
	namesServer(keyward + "key-store move " + storeName + " --yes --backup " + s.backUp())
	namesServer(keyward + "key-store reset-password " + storeName + " --yes --force")
	namesServer(keyward + "key-store exec " + storeName + " --dry-run -- key list")
	s.expect(connected)

	s.sh(keyward + `cloudhsm-cli configure --cluster-id $CLUSTER --hsm-ca-cert "$KEYWARD_DATA/ExampleKeyStore/customerCA.crt"`)
	if report := s.sh(keyward + "doctor --json || true"); strings.Contains(report, "--machines") {
		t.Errorf("the doctor gives advice for multiple nodes:\n%s", report)
	}

	s.sh("keyward drill start cluster-deleted") // no HSM is left to try
	namesServer(keyward + "key-store move " + storeName + " --yes --backup $(keyward wait backup " + cluster + ")")

	// After an update, the doctor cannot assume that the backup has KMS's password.
	s.disconnect()
	s.Shell(s.dir, "aws kms update-custom-key-store --key-store-password unknown1 --custom-key-store-id "+*s.id, "")
	namesServer(keyward + "doctor --fix < <(yes)")
}
