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

func TestFromWorkstation(t *testing.T) {
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	s := newSmallSite(t, keywardtest.Options{})
	keyward := s.workstation()
	cluster := *s.cluster().ClusterId

	namesServer := func(command string) {
		t.Helper()

		output := s.Shell(s.dir, "export HOME=$PWD; "+command+" 2>&1 && echo succeeded || true", "")
		t.Log(output)
		if _, hint, _ := strings.Cut(output, "hint:"); !strings.Contains(hint, serverAddress) || len(s.clusters()) > 1 {
			t.Errorf("%s did not name the server before it created a cluster", command)
		}
	}

	s.sh(keyward + "key-store connect $STORE")
	namesServer(keyward + "key-store move " + storeName + " --yes --backup " + s.backUp())
	namesServer(keyward + "key-store reset-password " + storeName + " --yes --force")
	namesServer(keyward + "key-store exec " + storeName + " --dry-run -- key list")
	s.expect(connected)

	s.sh("keyward drill start cluster-deleted") // no HSM is left to try
	namesServer(keyward + "key-store move " + storeName + " --yes --backup $(keyward wait backup " + cluster + ")")
}
