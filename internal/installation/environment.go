package installation

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/base/durable"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/secret"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/shellenv"
	"keyward/internal/base/usertext"
)

// Environment is what a shell needs to call an installation with an access key. DIR/env holds the administrator's.
type Environment struct {
	Endpoint    string
	AccessKeyID string // empty in DIR/env after the administrator's key was retired
	SecretKey   secret.Bytes
	Region      string
	Data        string // the installation's directory; empty if it is on another machine
	CABundle    string // a file; empty unless the endpoint's certificate is self-signed, or by ACME from a private CA

	LocalAddress  string // where the server listens, if Endpoint contains a host name instead
	WithoutPKCS11 bool   // omits the variables for PKCS #11 applications
}

// Variables lists NAME=VALUE texts, as a process gets them.
func (e Environment) Variables() []string {
	all := []string{"AWS_REGION=" + e.Region, "AWS_DEFAULT_REGION=" + e.Region}
	if e.AccessKeyID != "" {
		all = slices.Insert(all, 0, "AWS_ACCESS_KEY_ID="+e.AccessKeyID, "AWS_SECRET_ACCESS_KEY="+string(e.SecretKey.Expose()))
	}
	if e.Endpoint != "" {
		// The AWS SDK for Go ignores AWS_ENDPOINT_URL when it assumes the role of a profile, and would call AWS.
		all = slices.Insert(all, 0, "AWS_ENDPOINT_URL="+e.Endpoint, "AWS_ENDPOINT_URL_STS="+e.Endpoint)
	}
	if e.Data != "" {
		all = append(all, "KEYWARD_DATA="+e.Data)
	}
	if e.Data != "" && !e.WithoutPKCS11 {
		all = append(all, pkcs11Variables(e.Data)...)
	}
	if e.CABundle != "" {
		all = append(all, "AWS_CA_BUNDLE="+e.CABundle)
	}
	if e.LocalAddress != "" {
		all = append(all, "KEYWARD_LOCAL_ADDRESS="+e.LocalAddress)
	}
	return all
}

// Script returns commands that set the environment variables in a shell, and remove conflicting ones.
func (e Environment) Script() string {
	var text strings.Builder
	text.WriteString(e.reset())
	for _, variable := range e.Variables() {
		name, value, _ := strings.Cut(variable, "=")
		text.WriteString(shellenv.Export(name, value))
	}
	return text.String()
}

func (e Environment) reset() string { return shellenv.Reset(e.Endpoint, e.AccessKeyID != "") }

// UpdateAccountFiles adds the commands of shellenv.Reset to each env-ACCOUNT that lacks them. Unlike
// EnvFile, these files have the only copy of their access keys, so they are never generated again.
func (d Dir) UpdateAccountFiles() error {
	names, err := fs.Glob(os.DirFS(string(d)), EnvFile+"-"+strings.Repeat("[0-9]", 12))
	for _, name := range names {
		err = errors.Join(err, addReset(d.Path(name)))
	}
	return err
}

func addReset(path string) error {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil || !bytes.HasPrefix(text, []byte("export AWS_ENDPOINT_URL=")) {
		return err
	}

	e, err := ReadEnvironment(path)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, append([]byte(e.reset()), text...))
}

// Write makes a file for shells to source, readable to its owner only.
func (e Environment) Write(path string) error {
	return servicedir.Change(path, func() error { return e.write(path) })
}

func (e Environment) write(path string) error {
	text := []byte(e.Script())
	err := durable.Update(path, text)
	old, missing := os.Lstat(path)
	if private := missing == nil && old.Mode() == 0o600; private && errors.Is(err, syscall.ENOSPC) { // its block has room for another port
		if f, missing := os.OpenFile(path, os.O_WRONLY|syscall.O_NOFOLLOW, 0); missing == nil {
			if _, err = f.Write(text); err == nil {
				err = f.Truncate(int64(len(text)))
			}
			err = errors.Join(err, f.Sync(), f.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("writing the environment: %w", err)
	}

	_ = gitignore.File(path) // the file may have the only copy of an access key, so it must count as written
	return nil
}

// ReadEnvironment reads what Write wrote.
func ReadEnvironment(path string) (Environment, error) {
	text, err := servicedir.ReadFile(path)
	if err == nil {
		text, err = usertext.Decode(text) // people copy and edit the file
	}
	if err != nil {
		return Environment{}, fmt.Errorf("reading the installation's environment: %w", err)
	}
	vars := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, ok := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		if ok {
			vars[name] = strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(value, "'"), "'"), `'\''`, "'")
		}
	}
	return Environment{
		Endpoint: vars["AWS_ENDPOINT_URL"], AccessKeyID: vars["AWS_ACCESS_KEY_ID"],
		SecretKey: secret.FromString(vars["AWS_SECRET_ACCESS_KEY"]), Region: vars["AWS_REGION"],
		Data: vars["KEYWARD_DATA"], CABundle: vars["AWS_CA_BUNDLE"], LocalAddress: vars["KEYWARD_LOCAL_ADDRESS"],
	}, nil
}
