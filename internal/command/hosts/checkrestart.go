package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/systemd"
)

const (
	restartCheckTimeout = time.Minute

	lostSealHint = "put the seal back, or replace it while keyward is still running: " +
		"docs/operations/seals.md#recover-from-a-lost-seal"
)

// CheckRestart is `keyward check-restart`.
type CheckRestart struct {
	target.NoDiscovery
	Unit string `arg:"" help:"The name of a systemd unit."`
}

// Run fails if the unit would not start again. The exit status is StatusLoginRefused if the backup
// job must not try the seal's PIN either.
func (c *CheckRestart) Run(ctx context.Context, env cli.Env) error {
	if err := resetEnvironment(); err != nil { // apt's proxy is not the service's
		return err
	}

	unit, err := systemd.LoadUnit(ctx, env.Schema, c.Unit)
	if err != nil || unit.Masked {
		return err
	}
	if !unit.Active {
		return c.checkStopped(ctx, env)
	}
	if errors.Is(unit.Err, systemd.ErrCustomCommand) {
		env.ReportWarnings([]error{fmt.Errorf("the next startup was not checked: %w", unit.Err)})
		return nil
	}

	// Marked first, because a check that hangs never returns to root.
	if err := unit.SetUpgradePending(true); err != nil {
		return err
	}

	err = withinLimit(ctx, restartCheckTimeout, func(ctx context.Context) error {
		service, err := systemd.Find(ctx, env.Schema, c.Unit)
		if err != nil {
			return cli.Hinted(err, settingsHint(unit))
		}
		return checkNextStartup(ctx, env, service)
	})
	if err == nil {
		return unit.SetUpgradePending(false)
	}

	status := env.Report(fmt.Errorf("not restarting %s: %w", c.Unit, err))
	if errors.Is(err, errPINInDoubt) {
		status = cli.StatusLoginRefused
	}
	return cli.ExitStatus(status)
}

// withinLimit returns in time even if check is stuck in a system call.
func withinLimit(ctx context.Context, limit time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	done := make(chan error, 1)
	go func() { done <- check(ctx) }()

	select {
	case err := <-done:
		return err
	case <-time.After(limit + time.Second): // lets ctx kill the check's processes
		return cli.Hinted(
			fmt.Errorf("the check did not finish within %v", limit),
			"check that the seal, the database and the service's file systems respond",
		)
	}
}

func checkNextStartup(ctx context.Context, env cli.Env, s *systemd.Service) (err error) {
	if s.Environment, err = s.FullEnvironment(ctx); err != nil {
		return err
	}

	// The device comes first, because its result decides whether backups can continue.
	usesDevice := strings.HasPrefix(s.Flag("seal"), deviceseal.Prefix)
	if usesDevice {
		if err := checkDeviceSeal(ctx, env, s); err != nil {
			return err
		}
	}

	if err := checkDatabase(ctx, s, logIn); err != nil {
		return err
	}

	if _, hasSeal := s.Settings["seal"]; hasSeal && !usesDevice {
		err := s.Run(func() error { return installation.TrySeal(ctx, s.Installation()) })
		if isRootKeyError(err) {
			return cli.Hinted(err, "keyward admin restore-root-key")
		}
		if s.Conclusive(err) {
			return cli.Hinted(err, lostSealHint)
		}
	}

	if err := target.CheckNextSettings(ctx, s); err != nil {
		return cli.Hinted(err, settingsHint(s.Unit))
	}
	return nil
}

// isRootKeyError reports whether the stored root key is at fault, rather than its seal.
func isRootKeyError(err error) bool {
	return errors.Is(err, rootkey.ErrMissing) || errors.Is(err, rootkey.ErrDamaged) ||
		errors.Is(err, rootkey.ErrLacksSecret) || errors.Is(err, installation.ErrForeignRootKey)
}

func settingsHint(unit *systemd.Unit) string {
	return "correct the setting in: " + strings.Join(unit.Files, ", ")
}

// resetEnvironment leaves only a safe PATH.
func resetEnvironment() error {
	os.Clearenv()
	return os.Setenv("PATH", "/usr/bin:/bin")
}
