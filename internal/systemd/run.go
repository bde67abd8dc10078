package systemd

import (
	"errors"
	"os"
	"slices"
	"strings"
)

// Run calls f with the service's user, groups and environment, so that its seal and database behave
// as they do at startup. This affects the whole process until f returns. Calls can be nested.
func (s *Service) Run(f func() error) error {
	shell := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "AWS_") || strings.HasPrefix(variable, "KEYWARD_")
	})
	return s.run(append(shell, s.variables()...), f)
}

// RunWithShellSeal is Run for a seal that the operator chose. The shell's variables take precedence
// and the service's passphrase is withheld, so that success proves that the chosen seal works.
func (s *Service) RunWithShellSeal(f func() error) error {
	service := slices.DeleteFunc(s.variables(), func(variable string) bool {
		return strings.HasPrefix(variable, "KEYWARD_SEAL_PASSPHRASE=")
	})
	return s.run(append(service, os.Environ()...), f)
}

func (s *Service) variables() (all []string) {
	for name, value := range s.Environment {
		all = append(all, name+"="+value)
	}
	return all
}

func (s *Service) run(environment []string, f func() error) (err error) {
	environment = append(environment, "HOME="+s.Account.Home)
	if !s.Account.CanWrite(os.TempDir()) {
		environment = append(environment, "TMPDIR=")
	}

	previous := os.Environ()
	defer func() {
		if failed := setEnvironment(previous); failed != nil {
			err = errors.Join(err, failed)
		}
	}()

	if err := setEnvironment(environment); err != nil {
		return err
	}
	return s.Account.Run(f)
}

// setEnvironment replaces the process's environment. Later entries override earlier ones.
func setEnvironment(variables []string) (err error) {
	os.Clearenv()
	for _, variable := range variables {
		if name, value, _ := strings.Cut(variable, "="); name != "" {
			err = errors.Join(err, os.Setenv(name, value))
		}
	}
	return err
}
