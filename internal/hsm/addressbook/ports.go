package addressbook

import (
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"

	"keyward/internal/hsm/hsmproto"
)

// sharedPorts are the ports of an HSM's network interface that other machines reach.
var sharedPorts = [...]int{hsmproto.ClientPort, hsmproto.PeerPort}

// Capacity returns how many HSMs can listen on an address at which some of their ports are busy.
func Capacity(busyPorts int) int {
	return max(LastSharedPort-FirstSharedPort+1-busyPorts, 0) / len(sharedPorts)
}

// reservation says which port of which HSM a port of this machine stands for.
type reservation struct {
	hsmID string
	port  int
}

// sharedPort returns the port of this machine on which an entry listens for one of sharedPorts.
func (b *Book) sharedPort(e Entry, port int) (number int, ok bool) {
	host, text, _ := net.SplitHostPort(e.Listens[port])
	number, err := strconv.Atoi(text)
	return number, err == nil && host == b.shared
}

// reservations returns the ports that belong to HSMs, whether or not these are running.
func (b *Book) reservations() map[int]reservation {
	b.mu.Lock()
	defer b.mu.Unlock()

	reserved := make(map[int]reservation)
	reserve := func(e Entry) {
		for _, port := range sharedPorts {
			if number, ok := b.sharedPort(e, port); ok {
				reserved[number] = reservation{e.HsmID, port}
			}
		}
	}

	for _, e := range b.others { // nodes on one computer share its address
		reserve(e)
	}
	for _, e := range b.entries {
		if b.isHere(e.HsmID) { // the file may also have HSMs that were deleted or have moved
			reserve(e)
		}
	}
	return reserved
}

// wantedByOthers returns the address for a port that other machines reach. It lists the HSM's earlier
// port, which may be empty, and then those that are not reserved.
func (b *Book) wantedByOthers(hsmID string, port int) string {
	ports := []string{""}
	b.mu.Lock()
	if earlier, ok := b.sharedPort(b.entries[hsmID], port); ok {
		ports[0] = strconv.Itoa(earlier)
	}
	b.mu.Unlock()

	reserved := b.reservations()
	for number := FirstSharedPort; number <= LastSharedPort; number++ {
		if _, taken := reserved[number]; !taken {
			ports = append(ports, strconv.Itoa(number))
		}
	}
	return net.JoinHostPort(b.shared, strings.Join(ports, ",")+",")
}

// BusyPorts counts the ports that a new HSM could not get, except those of the HSMs that the caller
// counts itself.
func (b *Book) BusyPorts(isCounted func(hsmID string) bool) (busy int) {
	reserved := b.reservations()

	for number := FirstSharedPort; number <= LastSharedPort; number++ {
		r, taken := reserved[number]
		if taken && !isCounted(r.hsmID) || !taken && isInUse(b.shared, number) {
			busy++
		}
	}
	return busy
}

// isInUse reports whether a process is known to use a TCP port. It binds the port without listening,
// so that an HSM can open the same port at the same time.
func isInUse(host string, port int) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return false
	}

	family, address := syscall.AF_INET6, syscall.Sockaddr(&syscall.SockaddrInet6{Addr: ip.As16(), Port: port})
	if ip.Is4() {
		family, address = syscall.AF_INET, &syscall.SockaddrInet4{Addr: ip.As4(), Port: port}
	}

	syscall.ForkLock.RLock() // no child process may inherit the socket
	defer syscall.ForkLock.RUnlock()

	socket, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer func() { _ = syscall.Close(socket) }() // unused

	err = syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) // like net.Listen
	return err == nil && errors.Is(syscall.Bind(socket, address), syscall.EADDRINUSE)
}
