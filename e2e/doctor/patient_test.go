//go:build long

// Package doctor runs `keyward doctor` on installations whose key store is healthy, broken and repaired.
package doctor

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aws/smithy-go"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/provision"
)

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// run runs keyward in the installation's environment, with further variables, and returns its standard output and exit status.
func run(t *testing.T, i *keywardtest.Installation, variables []string, args ...string) (string, int) {
	t.Helper()
	command := exec.CommandContext(t.Context(), i.Binary, args...)
	command.Env = append(i.Env(), variables...)
	var stderr strings.Builder
	command.Stderr = &stderr
	out, err := command.Output()
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Logf("keyward %v ended with status %d %s", args, ended.ExitCode(), &stderr)
		return string(out), ended.ExitCode()
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(out), 0
}

// examine returns the doctor's report on the only key store besides exampletest.OlderStore, and the exit status.
func examine(t *testing.T, i *keywardtest.Installation, variables ...string) (diagnosis.KeyStore, int) {
	t.Helper()
	out, status := run(t, i, variables, "doctor", "--json")
	var report diagnosis.Report
	err := json.Unmarshal([]byte(out), &report)
	report.KeyStores = slices.DeleteFunc(report.KeyStores, func(k diagnosis.KeyStore) bool { return k.Name == exampletest.OlderStore })
	if err != nil || len(report.KeyStores) != 1 {
		t.Fatalf("%v\n%s", err, out)
	}
	return report.KeyStores[0], status
}

func ids(k diagnosis.KeyStore) (all []string) {
	for _, f := range k.Findings {
		all = append(all, f.Id)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// state returns the state of a link.
func state(k diagnosis.KeyStore, link string) string {
	at := slices.IndexFunc(k.Links, func(l diagnosis.Link) bool { return l.Name == link })
	return k.Links[at].State
}

// administrator returns the password of the administrator of the HSMs.
func administrator(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	password, err := provision.ReadAdminPassword(i.Data)
	if err != nil {
		t.Fatal(err)
	}
	return string(password.Expose())
}

// asAPIError reports whether err is an error of the API, and stores it.
func asAPIError(err error, refused *smithy.APIError) bool { return errors.As(err, refused) }
