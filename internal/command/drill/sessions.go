package drill

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/aws/smithy-go"
)

// crowd is the number of clients that exhausts the 1,024 sessions of a key store.
const crowd = 1500

// exhaustSessions starts more clients than a key store has sessions, and pauses the HSMs until a call finds none free.
func exhaustSessions(ctx context.Context, s *Site) error {
	if err := s.endBackground(load); err != nil { // a smaller one
		return err
	}
	if err := s.StartLoad(ctx, crowd); err != nil {
		return err
	}
	for {
		err := await(ctx, "the key to work under load", stateTimeout, func() (bool, error) { return s.decrypt(ctx) == nil, nil })
		if err != nil {
			return err
		}
		if refused, err := s.pauseHSMs(ctx); refused || err != nil {
			return err
		}
	}
}

// maxHSMPause limits how long pauseHSMs stops the HSMs. After three seconds without an answer, an HSM is removed from its cluster.
const maxHSMPause = 1500 * time.Millisecond

// pauseHSMs stops the HSMs' processes for a moment. It reports whether a call found no free session meanwhile.
func (s *Site) pauseHSMs(ctx context.Context) (refused bool, err error) {
	pids, err := s.hsmProcesses(ctx)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, signal(pids, syscall.SIGCONT)) }()
	if err := signal(pids, syscall.SIGSTOP); err != nil {
		return false, err
	}
	for began := time.Now(); time.Since(began) < maxHSMPause && !refused; {
		refused = s.findsNoSession(ctx)
	}
	return refused, ctx.Err()
}

// findsNoSession reports whether a call is refused for lack of a session. Calls that get one wait for the HSMs.
func (s *Site) findsNoSession(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, maxHSMPause/10)
	defer cancel()
	refusal, ok := errors.AsType[smithy.APIError](s.decrypt(ctx))
	return ok && refusal.ErrorCode() == "KMSInternalException"
}

func signal(pids []int, which syscall.Signal) (err error) {
	for _, pid := range pids {
		err = errors.Join(err, syscall.Kill(pid, which))
	}
	return err
}

// hsmProcesses returns the process IDs of the cluster's HSMs.
func (s *Site) hsmProcesses(ctx context.Context) (pids []int, err error) {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range activeHSMs(c) {
		out, err := exec.CommandContext(ctx, "pgrep", "-f", "hsm "+*h.HsmId).Output()
		if err != nil {
			return nil, fmt.Errorf("looking for the process of HSM %s with pgrep: %w", *h.HsmId, err)
		}
		for _, word := range strings.Fields(string(out)) {
			pid, err := strconv.Atoi(word)
			if err != nil {
				return nil, fmt.Errorf("reading the output of pgrep: %w", err)
			}
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// crowdRemains reports whether the clients are still there.
func crowdRemains(_ context.Context, s *Site) (string, error) {
	_, running, err := s.inBackground(load)
	if err != nil || !running {
		return "", err
	}
	return "The number of clients exceeds the key store's session limit", nil
}
