package setup

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"keyward/internal/systemd"
)

func (h *host) startService(ctx context.Context) (string, error) {
	if h.service.Seal() != h.seal.target || !slices.Equal(options(h.service.Unit), h.settings.options) {
		return "", &Error{
			errors.New("another environment file overrides the settings that setup has written"),
			"find it with systemctl cat " + h.service.ShortName(),
		}
	}

	var changes []string
	h.Progress("starting keyward", 0)

	// The exporter stops first, so that it also gets the new seal if setup is interrupted here.
	if h.service.Running && lastModified(h.service.Files...).After(h.service.Started) {
		if _, err := systemd.Systemctl(ctx, "stop", h.service.Events.Name); err != nil {
			return "", err
		}
		if err := control(ctx, h.service.Unit, "restart"); err != nil {
			return "", err
		}
		if err := h.reload(ctx); err != nil {
			return "", err
		}
		changes = append(changes, "restarted keyward")
	}

	units := []*systemd.Unit{h.service.Unit}
	if !h.Node || h.service.Events.Enabled { // one node exports the events of all
		units = append(units, h.service.Events)
	}
	for _, unit := range units {
		change, err := enable(ctx, unit)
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

func (h *host) startTimer(ctx context.Context) (string, error) { return enable(ctx, h.service.Timer) }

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

	log, _ := exec.CommandContext(ctx, "journalctl", "--unit", unit.Name, "--lines=10", "--output=cat").Output()
	return fmt.Errorf("%w\n%s", err, strings.TrimSpace(string(log)))
}
