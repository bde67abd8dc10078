//go:build long

package keystore

import (
	"bytes"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// TestNothingLeaks uses known plaintexts and passwords and searches the log and all files for them.
func TestNothingLeaks(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	client, owner, o := i.KMS(), exampletest.NewOwner(t, i), exampletest.NewOperator(t, i)
	markers := map[string]string{
		"plaintext": "marker-plaintext-7f3a", "kmsuser's password": "markerPswd5c1d", "wrong password": "markerWrong9e2b",
	}
	ordinary, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	var dataKeys [][]byte
	for _, key := range []string{aws.ToString(ordinary.KeyMetadata.KeyId), *exampletest.CreateKey(t, i)} {
		if err := apitest.RoundTrip(t.Context(), client, key, []byte(markers["plaintext"])); err != nil {
			t.Fatal(err)
		}
		made, err := client.GenerateDataKey(t.Context(), &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: types.DataKeySpecAes256})
		if err != nil {
			t.Fatal(err)
		}
		dataKeys = append(dataKeys, made.Plaintext)
	}
	// Error messages must not contain the plaintext.
	_, err = client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: ordinary.KeyMetadata.KeyId, Plaintext: []byte(strings.Repeat(markers["plaintext"], 300))})
	if err == nil || strings.Contains(err.Error(), "marker") {
		t.Errorf("an oversized plaintext: %v", err)
	}
	s := o.Open()
	owner.Disconnect()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", markers["kmsuser's password"], markers["kmsuser's password"])
	s.Want(exampletest.LoggedOut, "logout")
	s.Want(exampletest.BadLogin, "login --username kmsuser --role crypto-user", markers["wrong password"])
	s.Quit()
	owner.Update(markers["kmsuser's password"])
	owner.Connect(types.ConnectionStateTypeConnected, "")
	i.Stop()

	for n, key := range dataKeys {
		markers["data key "+string(rune('1'+n))] = string(key)
	}
	files := 0
	err = filepath.WalkDir(filepath.Dir(i.Data), func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		files++
		content, err := os.ReadFile(path)
		for what, marker := range markers {
			if bytes.Contains(content, []byte(marker)) || bytes.Contains(content, []byte(hex.EncodeToString([]byte(marker)))) {
				t.Errorf("%s contains the %s", path, what)
			}
		}
		if info, statErr := d.Info(); statErr == nil && info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v", path, info.Mode().Perm())
		}
		return err
	})
	if err != nil || files < 5 {
		t.Fatalf("searched %d files: %v", files, err)
	}
	if strings.Contains(i.Log(), "marker") {
		t.Error("the log contains a plaintext or a password")
	}
}

// TestCoreDumpsAreOff checks that no process of an installation can write a core dump, which would contain keys.
func TestCoreDumpsAreOff(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	pids := map[string]int{"up": i.PID()}
	for _, h := range i.HSMs() {
		pids[h.ID] = h.PID
	}
	if len(pids) != 3 {
		t.Fatalf("processes: %v", pids)
	}
	for name, pid := range pids {
		limits, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "limits"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(limits)) {
			if rest, ok := strings.CutPrefix(line, "Max core file size"); ok && !strings.HasPrefix(strings.TrimSpace(rest), "0 ") {
				t.Errorf("%s may dump core: %s", name, line)
			}
		}
	}
}
