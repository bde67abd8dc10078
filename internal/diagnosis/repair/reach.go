package repair

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"keyward/internal/hsm/addressbook"
)

const dialTimeout = 3 * time.Second

// hsmLocations is the output of GetHsmAddresses.
type hsmLocations struct {
	Hsms        []struct{ ClusterId, Address string }
	LoopbackIds []string
}

// CheckReach returns an error if this host cannot reach a key store's HSMs, or those of a new cluster.
func (r *Runner) CheckReach(ctx context.Context, name string) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}
	return r.checkReach(ctx, s)
}

func (r *Runner) checkReach(ctx context.Context, s store) error {
	// HSMs that do not respond to the server either say nothing about this host.
	running := s.Users.Known() || s.Log.Known() || s.Use.Known() && s.Use.Value == nil
	if running && !r.HSMs.Unreachable(ctx, s.clusterID(), s.anchor()) {
		return nil
	}

	var where hsmLocations
	switch err := r.call(ctx, "GetHsmAddresses", &struct{}{}, &where); {
	case errors.Is(err, errUnsupported):
		return nil
	case err != nil:
		return fmt.Errorf("locating the HSMs: %w", err)
	}

	if own := addressbook.LoopbackIDs(); len(own) > 0 && len(where.LoopbackIds) > 0 {
		if slices.ContainsFunc(own, func(id string) bool { return slices.Contains(where.LoopbackIds, id) }) {
			return nil
		}
		return r.runOnServer()
	}
	if !running {
		return r.checkHosts(ctx)
	}

	var hosts []string
	for _, hsm := range where.Hsms {
		host, _, _ := net.SplitHostPort(hsm.Address)
		if hsm.ClusterId == s.clusterID() && !net.ParseIP(host).IsLoopback() {
			hosts = append(hosts, host)
		}
	}
	switch {
	case !r.HSMs.Unreachable(ctx, s.clusterID(), s.anchor()): // the fault has passed
		return nil
	case len(hosts) == 0:
		return r.runOnServer()
	default:
		return runOnNode(hosts)
	}
}

// checkHosts tries the nodes on which new HSMs would run.
func (r *Runner) checkHosts(ctx context.Context) error {
	var out struct {
		Machines []struct{ Address, State string }
	}
	if err := r.call(ctx, "ListHsmMachines", &struct{}{}, &out); err != nil {
		r.say("Warning: cannot check whether this host can reach the HSMs: %v", err)
		return nil
	}

	var blocked []string
	for _, m := range out.Machines {
		if m.State != "ready" {
			continue
		}
		if isReachable(ctx, m.Address) {
			return nil
		}
		blocked = append(blocked, m.Address)
	}

	if len(blocked) == 0 {
		return nil
	}
	return runOnNode(blocked)
}

// isReachable reports whether a host responds on the first HSM port, even if nothing listens there.
func isReachable(ctx context.Context, host string) bool {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(addressbook.FirstSharedPort)))
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}

	_ = conn.Close() // nothing was written
	return true
}

func (r *Runner) runOnServer() error {
	hint := "run the command on the host or in the container that runs the keyward server"
	if endpoint, err := url.Parse(*r.AWS.BaseEndpoint); err == nil {
		if host := endpoint.Hostname(); host != "localhost" && !net.ParseIP(host).IsLoopback() {
			hint = "run the command on " + host + ", where the keyward server runs"
		}
	}
	return &Error{"this repair logs in to the HSMs, which accept connections only from their own host", hint}
}

func runOnNode(hosts []string) error {
	slices.Sort(hosts)
	return &Error{
		Reason: "this repair logs in to the HSMs, which cannot be reached from this host",
		Hint: fmt.Sprintf("run the command on %s, or allow connections to TCP ports %d to %d there",
			strings.Join(slices.Compact(hosts), " or "), addressbook.FirstSharedPort, addressbook.LastSharedPort),
	}
}
