package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/pkcs11/devicetest"
)

// TestTrialsSpareThePIN checks that a wrong PIN costs one try, however often the doctor asks, and that the right one is tried again.
func TestTrialsSpareThePIN(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	uri, library, pinFile := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty", "--seal", uri}})
	must.Do(t, os.WriteFile(pinFile, []byte("another PIN"), 0o600))
	for range devicetest.Tries {
		out := strings.Join(strings.Fields(i.Shell(t.TempDir(), "keyward doctor || echo status $?", "")), " ")
		if !strings.Contains(out, "Do not stop keyward") || !strings.Contains(out, "this PIN will not be retried") || !strings.HasSuffix(out, "status 3") {
			t.Errorf("with a wrong PIN: %s", out)
		}
	}
	if fake, err := devicetest.Read(library); err != nil || fake.Wrong != 1 {
		t.Errorf("the token is %+v, %v; want one wrong PIN", fake, err)
	}
	must.Do(t, os.WriteFile(pinFile, []byte(devicetest.PIN), 0o600))
	i.Shell(t.TempDir(), "keyward doctor", "")
}
