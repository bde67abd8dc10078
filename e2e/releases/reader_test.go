//go:build long

package releases

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// These tests hold the cryptographic specification to the stored formats: conformance/reader
// implements the specification in Python, and must decrypt what keyward has encrypted.

func TestReaderOnReleases(t *testing.T) {
	archives := must.Value(filepath.Glob("testdata/*-backup.tar.gz"))(t)
	if len(archives) == 0 {
		t.Fatal("there are no archives with backup files")
	}

	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, archive)

			var saved results
			must.Do(t, json.Unmarshal(readFile(t, dir, "results.json"), &saved))
			checkReader(t, dir, &saved)
		})
	}
}

func TestReaderOnCurrentVersion(t *testing.T) {
	t.Parallel()
	f := filler{t: t, i: keywardtest.Start(t, keywardtest.Options{}), saved: new(results)}
	f.rotated()
	f.imported()
	f.replicas()
	f.bothFormats("formats", nil)
	f.bothFormats("formats in the key store", f.inStore())
	f.createUsed("key store", f.inStore())

	// UTF-8 and UTF-16 sort the last two names differently.
	context := members{"a": "ü=,", "Z": "1", "\uff5e": "2", "\U0001f511": "3"}
	input := members{"KeyId": "alias/app", "Plaintext": message, "EncryptionContext": context}
	input["CiphertextBlob"] = f.call("", "Encrypt", input)["CiphertextBlob"]
	f.keep("context", "", "Decrypt", input, members{"Plaintext": message})

	backup := func() string {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "passphrase"), []byte("grüne Wiese, 47 tall horses\n"))
		f.i.Shell(dir, "keyward admin backup --to backup.kwb --passphrase-file passphrase", "")
		return dir
	}
	kinds := []string{
		"app", "rotated", "imported", "second material", "multi-Region", "replica", "key store", "context",
		"formats", "formats in the key store",
	}
	checkReader(t, backup(), f.saved, kinds...)

	f.i.Shell("", "keyward admin rotate-root-key", "")
	f.createUsed("later", nil)
	f.createUsed("later in the key store", f.inStore())
	kinds = append(kinds, "later", "later in the key store")
	dir := backup()
	checkReader(t, dir, f.saved, kinds...)

	f.createUsed("continuous", f.inStore()) // only a checkpoint has its key material; the others are omitted
	f.i.Shell(dir, `coproc { exec keyward admin backup --continuous --to . --passphrase-file passphrase; }
		trap 'kill $!; wait' EXIT
		read -r -t 300 file <&"${COPROC[0]}"; cp "$file" backup.kwb`, "")
	checkReader(t, dir, f.saved, append(kinds, "continuous")...)
}

func TestReaderInputs(t *testing.T) {
	t.Parallel()
	dir := unpack(t, archive("bb227f59-backup"))

	var saved results
	must.Do(t, json.Unmarshal(readFile(t, dir, "results.json"), &saved))
	valid := samples(t, dir, &saved)[0]

	tests := map[string]struct {
		change    func(*sample)
		wantError string
	}{
		"passphrase saved on Windows": {
			change: func(s *sample) { s.passphrase = fmt.Appendf(nil, "\ufeff%s\r\n", bytes.TrimSpace(s.passphrase)) },
		},
		"ciphertext in Base64": {
			change: func(s *sample) { s.ciphertext = []byte(base64.StdEncoding.EncodeToString(s.ciphertext) + "\r\n") },
		},
		"wrong passphrase": {
			change:    func(s *sample) { s.passphrase = []byte("another passphrase") },
			wantError: "wrong passphrase",
		},
		"wrong context": {
			change:    func(s *sample) { s.context = map[string]string{"app": "other"} },
			wantError: "wrong encryption context",
		},
		"truncated header": {
			change:    func(s *sample) { s.backup = s.backup[:100] },
			wantError: "backup file is truncated",
		},
		"truncated last section": {
			change:    func(s *sample) { s.backup = s.backup[:len(s.backup)-1] },
			wantError: "backup file is truncated",
		},
		"swapped files": {
			change:    func(s *sample) { s.backup = s.ciphertext },
			wantError: "is not a keyward backup file",
		},
		"truncated ciphertext": {
			change:    func(s *sample) { s.ciphertext = s.ciphertext[:40] },
			wantError: "ciphertext is truncated",
		},
		"unknown key": {
			change:    func(s *sample) { s.ciphertext = slices.Concat([]byte{3}, make([]byte, 16), s.ciphertext[17:]) },
			wantError: "does not contain the key 00000000-",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid
			test.change(&s)
			s.check(t, test.wantError)
		})
	}
}

// sample holds the reader's inputs and the expected plaintext.
type sample struct {
	name       string
	backup     []byte
	passphrase []byte
	ciphertext []byte
	context    map[string]string
	plaintext  []byte
}

// samples pairs the backup file in dir with each saved, successful symmetric Decrypt call.
func samples(t *testing.T, dir string, saved *results) []sample {
	t.Helper()
	backup := readFile(t, dir, "backup.kwb")
	passphrase := readFile(t, dir, "passphrase")

	var all []sample
	for _, c := range saved.Calls {
		if c.Operation != "Decrypt" || c.Error != "" {
			continue
		}

		var input struct {
			CiphertextBlob      []byte
			EncryptionAlgorithm string
			EncryptionContext   map[string]string
		}
		var want struct{ Plaintext []byte }
		must.Do(t, convert(c.Input, &input), convert(c.Want, &want))
		if strings.HasPrefix(input.EncryptionAlgorithm, "RSA") {
			continue
		}

		all = append(all, sample{
			name:       c.Name,
			backup:     backup,
			passphrase: passphrase,
			ciphertext: input.CiphertextBlob,
			context:    input.EncryptionContext,
			plaintext:  want.Plaintext,
		})
	}
	return all
}

// checkReader decrypts all saved ciphertexts, which must include the required names.
func checkReader(t *testing.T, dir string, saved *results, required ...string) {
	t.Helper()
	var names []string
	for _, s := range samples(t, dir, saved) {
		names = append(names, s.name)
		if strings.Contains(s.name, "external") {
			s.check(t, "is in an external key store")
		} else {
			s.check(t, "")
		}
	}

	if len(names) == 0 {
		t.Error("there are no ciphertexts")
	}
	for _, name := range required {
		if !slices.Contains(names, name) {
			t.Errorf("no ciphertext is named %q; the names are %q", name, names)
		}
	}
}

// check runs the reader. It must print only the plaintext, or only one line with wantError.
func (s sample) check(t *testing.T, wantError string) {
	t.Helper()
	root := must.Value(filepath.Abs("../.."))(t)
	python := filepath.Join(root, "dist/python/bin/python3")
	if !exists(python) {
		t.Skip("needs the Python environment that .ci/install creates")
	}

	dir := t.TempDir()
	write(t, filepath.Join(dir, "backup.kwb"), s.backup)
	write(t, filepath.Join(dir, "passphrase"), s.passphrase)
	write(t, filepath.Join(dir, "cipher.bin"), s.ciphertext)

	script := filepath.Join(root, "conformance/reader/decrypt.py")
	reader := exec.CommandContext(t.Context(), python, script, "backup.kwb", "cipher.bin", "--passphrase-file=passphrase")
	if len(s.context) > 0 {
		reader.Args = append(reader.Args, "--context", string(must.Value(json.Marshal(s.context))(t)))
	}

	var stderr strings.Builder
	reader.Dir = dir
	reader.Stderr = &stderr
	stdout, err := reader.Output()

	if wantError == "" {
		if err != nil || stderr.Len() > 0 || !bytes.Equal(stdout, s.plaintext) {
			t.Errorf("%s: got %q, %v; want %q\n%s", s.name, stdout, err, s.plaintext, &stderr)
		}
		return
	}

	line, rest, _ := strings.Cut(stderr.String(), "\n")
	if err == nil || len(stdout) > 0 || rest != "" || !strings.Contains(line, wantError) {
		t.Errorf("%s: got %q, %v; want the error %q\n%s", s.name, stdout, err, wantError, &stderr)
	}
}

func readFile(t *testing.T, dir, name string) []byte {
	t.Helper()
	return must.Value(os.ReadFile(filepath.Join(dir, name)))(t)
}
