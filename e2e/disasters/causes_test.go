//go:build long

package disasters

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
)

// On the days of this file, no command helps. The owner of a machine removes the cause, but only after the doctor has named both.

// firewall drops the packets to the HSMs of a machine.
func (r *run) firewall() {
	n, address, _ := r.withOwnAddress(r.pick())
	open := keywardtest.Filter(r, "firewall"+strings.ReplaceAll(address, ".", "_"), "ip daddr "+address+" tcp dport 2200-2299")
	r.awaitCause(n, "Open TCP ports 2200 to 2299", "TCP ports 2200 to 2299", address)
	open()
}

// newAddress takes the address from a machine that runs, as the end of a DHCP lease does.
func (r *run) newAddress() {
	n, address, remove := r.withOwnAddress(r.pick())
	remove()
	r.awaitCause(n, "Restart the node", "does not have the address "+address)
	r.withOwnAddress(n)
}

// cannotStart lets another program take the ports of a machine while its HSM is down.
func (r *run) cannotStart() {
	n, address, _ := r.withOwnAddress(r.pick())
	resume := n.Pause()
	for _, h := range n.HSMs() {
		r.Must(syscall.Kill(h.PID, syscall.SIGKILL))
	}
	var taken []net.Listener
	for port := 2200; port <= 2299; port++ {
		r.until("the HSM's ports to be free", func() error {
			l, err := net.Listen("tcp", fmt.Sprint(address, ":", port))
			if err == nil {
				taken = append(taken, l)
			}
			return err
		})
	}
	resume()
	const cause = "address already in use"
	r.awaitCause(n, "Fix this problem", "cannot start", cause)
	r.Await("a StateMessage with the cause", func() bool {
		return slices.ContainsFunc(r.Cluster().Hsms, func(h hsmtypes.Hsm) bool { return strings.Contains(aws.ToString(h.StateMessage), cause) })
	})
	for _, l := range taken {
		r.Must(l.Close())
	}
}

// withOwnAddress restarts the node of a machine with an address that no other machine has, until remove is called.
func (r *run) withOwnAddress(old *sitetest.Node) (n *sitetest.Node, address string, remove func()) {
	address, remove = keywardtest.NewAddress(r)
	old.Stop()
	r.Nodes = r.Others(old)
	n = r.Join(old.Directory, "--hsm-address", address)
	r.zones[n] = r.zones[old]
	r.until("the HSM at its new address", func() error {
		_, err := n.Paste(r.Dir, "", "keyward admin ready --hsms")
		return err
	})
	return n, address, remove
}

// awaitCause waits until the doctor's first finding names a machine and a cause, and the first step the machine and a remedy. All machines
// have the same name here, so the beginning of the ID must follow.
func (r *run) awaitCause(n *sitetest.Node, remedy string, cause ...string) {
	machine := fmt.Sprintf("/%.6s", r.machineID(n))
	lacks := func(text string, parts ...string) bool {
		return slices.ContainsFunc(append(parts, machine), func(part string) bool { return !strings.Contains(text, part) })
	}
	r.until("the doctor to name the cause", func() error {
		k, err := r.examine()
		switch {
		case err != nil:
			return err
		case len(k.Findings) == 0 || lacks(k.Findings[0].Sentence, cause...) || lacks(k.Repair[0].Purpose, remedy):
			return errors.New("it is not the first finding with the first step")
		case slices.ContainsFunc(k.Repair, func(s diagnosis.Step) bool { return strings.Contains(s.Command, "delete-hsm") }):
			return errors.New("the advice is to delete an HSM")
		}
		r.Log(k.Findings[0].Sentence, k.Repair[0].Purpose)
		return nil
	})
}
