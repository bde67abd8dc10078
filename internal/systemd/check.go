package systemd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/runas"
	"keyward/internal/base/settings"
)

// CheckSettings returns why the service would not start with its settings and any further flags.
// It does not disturb a running service, and contacts no database or device.
func (s *Service) CheckSettings(ctx context.Context, flags ...string) error {
	for _, file := range s.Settings.With(settings.FilePath) {
		mayBeUnused := file.Is(settings.Seal) && s.hasSeveralSeals()
		if option := s.hiddenBy(ctx, file.Values[0]); option != "" && !mayBeUnused {
			return fmt.Errorf("%s: %s cannot read %s because of %s; move the file to /etc/keyward",
				file.Name, s.Name, file.Values[0], option)
		}
	}

	if err := s.runCheck(ctx, flags); err != nil {
		return err
	}

	for _, address := range s.Settings.With(settings.Address) {
		if err := checkLocal(ctx, address.Values[0]); err != nil {
			return fmt.Errorf("%s: this host cannot listen on %s: %w", address.Name, address.Values[0], err)
		}
	}
	return nil
}

func (u *Unit) hasSeveralSeals() bool {
	return len(u.Settings.With(settings.Seal)) > 1 || u.Environment[rootkey.PassphraseVariable] != ""
}

// runCheck runs the server's own --check with the service's user, environment and command line.
func (s *Service) runCheck(ctx context.Context, flags []string) error {
	var stdout, stderr strings.Builder
	check := exec.CommandContext(ctx, s.Args[0], slices.Concat(s.Args[1:], flags, []string{"--check", "--json"})...)
	check.Dir = "/"
	check.Stdout = &stdout
	check.Stderr = &stderr

	err := s.Run(check.Run)
	if err == nil {
		return nil
	}

	var result struct{ Error string }
	if json.Unmarshal([]byte(stdout.String()), &result) != nil { // usage errors print no JSON
		result.Error, _, _ = strings.Cut(strings.TrimPrefix(stderr.String(), "keyward: "), "\n")
	}
	if s.mentionsPrivatePath(result.Error) {
		return nil
	}
	return errors.New(cmp.Or(result.Error, err.Error()))
}

// Conclusive reports whether the failure of a check outside the unit would also occur inside it.
func (u *Unit) Conclusive(err error) bool { return err != nil && !u.mentionsPrivatePath(err.Error()) }

// mentionsPrivatePath reports whether a text contains a path that systemd mounts only for the unit.
// Such files cannot be checked from outside.
func (u *Unit) mentionsPrivatePath(text string) bool {
	for mount := range strings.FieldsSeq(u.properties["BindPaths"] + " " + u.properties["BindReadOnlyPaths"]) {
		if parts := strings.Split(mount, ":"); len(parts) > 1 && strings.Contains(text, parts[1]) {
			return true
		}
	}
	return strings.Contains(text, "/run/credentials/"+u.Name)
}

// hiddenDirectories are listed in systemd.exec(5).
var hiddenDirectories = map[string][]string{
	"ProtectHome": {"/home/", "/root/", "/run/user/"},
	"PrivateTmp":  {"/tmp/", "/var/tmp/"},
}

// hiddenBy returns the sandbox option that hides an existing file from the unit, or "".
func (u *Unit) hiddenBy(ctx context.Context, path string) string {
	path, err := filepath.EvalSymlinks(path)
	if err != nil || u.mentionsPrivatePath(path) {
		return ""
	}
	contains := func(dir string) bool { return strings.HasPrefix(path, dir) }

	for name, dirs := range hiddenDirectories {
		if !slices.ContainsFunc(dirs, contains) {
			continue
		}

		// In some containers, systemd silently ignores the option.
		option := name + "=" + u.properties[name]
		probe := exec.CommandContext(ctx, "/usr/bin/systemd-run", "--quiet", "--collect",
			"--service-type=oneshot", "--property="+option, "/usr/bin/test", "!", "-e", path)
		probe.Env = []string{} // the caller may have the service's environment
		if runas.Root.Run(probe.Run) == nil {
			return option
		}
	}
	return ""
}

// checkLocal ignores the address's port, which the running service may occupy.
func checkLocal(ctx context.Context, address string) error {
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(address, "0"))
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	return listener.Close()
}

// LacksPortCapability reports whether the service's port is privileged, and the unit may not bind it.
func (s *Service) LacksPortCapability() bool {
	unprivileged := 1024
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start"); err == nil {
		unprivileged, _ = strconv.Atoi(strings.TrimSpace(string(text)))
	}

	capabilities := s.properties["AmbientCapabilities"]
	if s.Account.UID == 0 {
		capabilities = s.properties["CapabilityBoundingSet"]
	}

	_, name := s.listener()
	port, _ := net.LookupPort("tcp", name) // the server reports an invalid port
	return port > 0 && port < unprivileged && !strings.Contains(capabilities, "cap_net_bind_service")
}
