//go:build long

package machines

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/storage/postgrestest"
)

// TestFirewall closes the ports of one of three machines in both directions. The firewall knows the packets to the machine by its address,
// and those from it by the group of its processes.
func TestFirewall(t *testing.T) {
	t.Parallel()
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	const group, address, ports = 60013, "127.0.0.13", " tcp dport 2200-2299"
	s := &site{&sitetest.Site{T: t, Dir: t.TempDir(), Database: postgrestest.Database(t, "")}}
	first := keywardtest.Nodes(t, s.Database, 1, keywardtest.Options{Machines: s.Dir})[0]
	s.Nodes = []*node{{Installation: first}}
	s.Join(t.TempDir())
	walled := &node{Directory: t.TempDir()}
	walled.Installation = first.Join(s.Database, keywardtest.Options{Group: group, Args: []string{"--hsms", walled.Directory, "--hsm-address", address}})
	s.Nodes = append(s.Nodes, walled)
	s.Store = first.CreateKeyStore(s.Dir)
	s.Key = s.MustCreate(s.Nodes[0])
	walled.AwaitHSMs()
	id, err := os.ReadFile(filepath.Join(walled.Directory, "host"))
	s.Must(err)
	cause := fmt.Sprintf("TCP ports 2200 to 2299 of host %s/%.6s at %s", strings.TrimSpace(s.Shell("hostname")), id, address)

	open := keywardtest.Filter(t, "wall",
		fmt.Sprintf("meta skgid %d ip daddr != %s", group, address)+ports, fmt.Sprintf("meta skgid != %d ip daddr %s", group, address)+ports)
	s.Await("the StateMessage to name the cause", func() bool {
		return slices.ContainsFunc(s.Cluster().Hsms, func(h hsmtypes.Hsm) bool { return strings.Contains(aws.ToString(h.StateMessage), cause) })
	})
	s.Await("only that machine to be blamed", func() bool {
		listed := s.Shell("keyward admin hsm-hosts 2>&1")
		return strings.Count(listed, " ready ") == 2 && strings.Count(listed, " blocked ") == 1 && strings.Contains(listed, cause) &&
			regexp.MustCompile(`(?m)^\S+/`+string(id[:6])+` .* blocked `).MatchString(listed)
	})
	for _, n := range []*node{s.Nodes[0], walled} {
		s.Await("the doctor's first finding to name the cause", func() bool {
			said := n.Shell(s.Dir, "HOME=$PWD keyward doctor --json || true", "")
			var report diagnosis.Report
			return json.Unmarshal([]byte(said), &report) == nil && len(report.KeyStores) > 0 && len(report.KeyStores[0].Findings) > 0 &&
				strings.Contains(report.KeyStores[0].Findings[0].Sentence, cause) && !strings.Contains(said, "delete-hsm")
		})
	}
	s.Await("a rolling upgrade to stop at the machine, which still serves calls", func() bool {
		said, err := walled.Paste(s.Dir, "", "keyward admin ready", "fails keyward admin ready --hsms --wait 1s")
		return err == nil && strings.Contains(said, "blocked")
	})

	open()
	walled.AwaitHSMs()
	s.AwaitActive(3)
	s.AwaitMachines(3)
	s.AwaitUse("after the firewall was opened")
}
