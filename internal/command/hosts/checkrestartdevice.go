package hosts

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/selfcheck"
	"keyward/internal/pkcs11/device"
	"keyward/internal/setup"
	"keyward/internal/systemd"
)

var errPINInDoubt = errors.New("the device may reject its PIN")

// checkDeviceSeal never logs in, because unattended upgrades would repeat a wrong PIN until the
// device locks. It relies on the running server, which tests its seal regularly and tries a wrong
// PIN only once.
func checkDeviceSeal(ctx context.Context, env cli.Env, s *systemd.Service) error {
	uri, err := device.ParseURI(s.Flag("seal"))
	if err != nil {
		return cli.Hinted(err, settingsHint(s.Unit))
	}

	if sealSettingChanged(s) {
		return cli.Hinted(
			fmt.Errorf("its seal setting has changed since it started, and %w", errPINInDoubt),
			"revert the setting; or test it with keyward admin seal list, and skip the check",
		)
	}

	tested := time.Now().Add(-selfcheck.Interval - time.Minute)
	if setup.ChangedSince(uri.PINFile, s.Started) && setup.ChangedSince(uri.PINFile, tested) {
		return cli.Hinted(
			fmt.Errorf("%w: %s has just changed", errPINInDoubt, uri.PINFile),
			"wait six minutes, so that the running server tests the PIN",
		)
	}

	// A server that hangs needs its restart, so that is only a warning.
	broken, err := reportsBrokenSeal(ctx, s)
	if err != nil {
		env.ReportWarnings([]error{fmt.Errorf("the seal's PIN was not checked: %w", err)})
	}
	if broken {
		return cli.Hinted(
			fmt.Errorf("the running server reports that its seal fails, and %w", errPINInDoubt),
			"to see the cause: journalctl --unit "+s.ShortName(),
		)
	}

	err = s.Run(func() error {
		err := deviceseal.Probe(ctx, uri)
		if err != nil && unlocksWithoutDevice(ctx, s.Installation()) {
			return nil
		}
		return err
	})
	if s.Conclusive(err) {
		return cli.Hinted(err, lostSealHint)
	}
	return nil
}

func sealSettingChanged(s *systemd.Service) bool {
	if s.Settings["seal"].Source != settings.FromFile {
		return !s.StartedWith(s.Flag("seal"))
	}

	started, err := setup.AsLastStarted(s) // fails before 0.8.0
	return err == nil && started.Flag("seal") != s.Flag("seal")
}

// unlocksWithoutDevice tries the file or passphrase to which a startup would fall back.
func unlocksWithoutDevice(ctx context.Context, config installation.Config) bool {
	config.Seal = ""
	if config.SealConfig == (installation.SealConfig{}) {
		return false
	}

	_, err := installation.ReadSeals(ctx, config)
	return err == nil
}

// reportsBrokenSeal reads a metric, which needs no credentials.
func reportsBrokenSeal(ctx context.Context, s *systemd.Service) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, target.ReadyTimeout)
	defer cancel()

	endpoint, err := s.Endpoint()
	if err != nil {
		return false, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint.LocalURL+"/metrics", nil)
	if err != nil {
		return false, err
	}

	// As in RequestReady, nothing is secret, and the certificate may have expired.
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Do(request)
	if err != nil {
		return false, err
	}
	defer func() { _ = response.Body.Close() }() // only read

	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), "keyward_next_start_unlocks "); ok {
			return value == "0", nil
		}
	}
	return false, errors.New("the running server has not reported a test of its seal")
}
