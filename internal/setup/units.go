package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/systemd"
)

func (h *host) startService(ctx context.Context) (string, error) {
	if h.service.Seal() != h.seal.target || !slices.Equal(options(h.service.Unit), h.settings.options) {
		return "", &Error{
			errors.New("another environment file overrides the settings that setup has written"),
			"find it with systemctl cat " + h.service.ShortName(),
		}
	}

	ctx = uninterruptible(ctx)
	changes, err := h.applySettings(ctx)
	if err != nil {
		if h.reload(ctx) != nil || h.service.Active || h.service.RestartPrevented {
			return "", err // the settings are not the cause
		}
		return "", cmp.Or(h.revert(ctx, err), err)
	}

	if !h.Node || h.service.Events.Enabled { // one node exports the events of all
		change, err := enable(ctx, h.service.Events)
		if err != nil {
			return "", err
		}
		if change != "" {
			changes = append(changes, change)
		}
	}

	if !isMarked(string(h.data)) {
		changes = append(changes, "wrote "+markerFile)
	}
	return strings.Join(changes, ", "), h.mark()
}

// applySettings leaves the service enabled, and running with its configured settings.
func (h *host) applySettings(ctx context.Context) (changes []string, err error) {
	if err := h.awaitStartup(ctx); err != nil {
		return nil, err
	}
	s := h.service

	if !s.Enabled {
		if _, err := systemd.Systemctl(ctx, "enable", s.Name); err != nil {
			return nil, err
		}
		changes = append(changes, "enabled "+s.ShortName())
	}
	if isInForce(s) {
		return changes, saveSnapshot(s) // comments may have changed
	}

	h.Progress("starting keyward", 0)
	if err := restart(ctx, s); err != nil {
		return nil, err
	}

	verb := "started "
	if s.Active {
		verb = "restarted "
	}
	return append(changes, verb+s.ShortName()), h.reload(ctx)
}

// awaitStartup lets a startup in progress finish, because it may be migrating the database.
func (h *host) awaitStartup(ctx context.Context) error {
	if !h.service.Running || h.service.Active {
		return nil
	}
	h.printf("note: waiting for the startup in progress; if its log shows that it is stuck: systemctl stop %s\n",
		h.service.ShortName())

	_, failed := systemd.Systemctl(ctx, "start", h.service.Name)
	if err := h.reload(ctx); err != nil {
		return err
	}
	if h.service.RestartPrevented {
		return failed
	}
	return nil // the startup may have failed with earlier settings
}

// restart returns when the service is ready or has failed. It has no time limit besides the unit's.
func restart(ctx context.Context, s *systemd.Service) error {
	// The exporter stops first, so that it also gets the new seal if setup is interrupted here.
	if _, err := systemd.Systemctl(ctx, "stop", s.Events.Name); err != nil {
		return err
	}
	return control(ctx, s.Unit, "restart")
}

// uninterruptible lets a restart finish or be reverted after Ctrl-C. A second signal kills setup.
func uninterruptible(ctx context.Context) context.Context {
	ignoreHangup()
	return context.WithoutCancel(ctx)
}

// ignoreHangup keeps a lost SSH session from prolonging an outage.
func ignoreHangup() { signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) }

func (h *host) startTimer(ctx context.Context) (string, error) {
	if h.service.Timer.Masked {
		return "", skipped(h.service.Timer.Name + " is masked")
	}
	return enable(ctx, h.service.Timer)
}

// enable starts a unit now and at every boot, unless the operator has masked it.
func enable(ctx context.Context, unit *systemd.Unit) (string, error) {
	if unit.Enabled && unit.Active || unit.Masked {
		return "", nil
	}

	// "enable --now" succeeds even if the unit fails to start.
	if _, err := systemd.Systemctl(ctx, "enable", unit.Name); err != nil {
		return "", err
	}
	return "started " + unit.ShortName(), control(ctx, unit, "start")
}

// control starts or restarts a unit. An error includes the end of the unit's log.
func control(ctx context.Context, unit *systemd.Unit, verb string) error {
	_, _ = systemd.Systemctl(ctx, "reset-failed", unit.Name) // lifts the rate limit; fails for an unused unit

	_, err := systemd.Systemctl(ctx, verb, unit.Name)
	if err == nil {
		return nil
	}

	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // at worst, the last lines are missing
	log, _ := exec.CommandContext(ctx, "journalctl", "--unit", unit.Name, "--lines=10", "--output=cat").Output()
	return fmt.Errorf("%w\n%s", err, strings.TrimSpace(string(log)))
}
