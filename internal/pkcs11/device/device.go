// Package device uses keys in a hardware device, such as an HSM or a smart card. The vendor's PKCS #11 library runs in a process of
// keyward-device, because keyward is static, and because libraries hang and crash. Package driver is the other side.
package device

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"keyward/internal/base/hardening"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// ProgramName is the name of the program that loads libraries.
const ProgramName = "keyward-device"

// Time limits.
const (
	callTimeout = 10 * time.Second // a smart card needs seconds for RSA
	// ExitTimeout is the time that the process has to log out and finalize the library.
	ExitTimeout = 2 * time.Second
)

// Device is a process of keyward-device with a loaded library. Its methods may be called concurrently. After the process has crashed, or
// has been killed because a call hung, all calls fail: start another one.
type Device struct {
	// Library is the library's description of itself.
	Library string
	// PINExamined is set by Login, unless the user was logged in already.
	PINExamined bool

	uri     URI
	token   Token // as FindToken has found it
	conn    *hsmproto.Conn
	process *exec.Cmd
	exited  chan struct{}
	ended   atomic.Bool // by Close or kill, even if the process survives that
}

// Program returns the path of keyward-device, which is beside the running program.
func Program() string {
	self, _ := os.Executable() // without it, Start reports a missing /keyward-device
	return filepath.Join("/", filepath.Dir(self), ProgramName)
}

// Start runs program and lets it load the URI's library. Call FindToken and Login next, and Close at the end.
func Start(ctx context.Context, program string, uri URI) (*Device, error) {
	conn, theirs, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", program, err)
	}
	d := &Device{uri: uri, conn: hsmproto.NewConn(conn), process: exec.Command(program), exited: make(chan struct{})}
	d.process.Env = hardening.Environment() // libraries read variables such as SOFTHSM2_CONF
	d.process.Stdout, d.process.Stderr, d.process.ExtraFiles = os.Stderr, os.Stderr, []*os.File{theirs}
	err = d.process.Start()
	_ = theirs.Close() // nothing was written
	if err != nil {
		d.conn.Close()
		return nil, notStarted(program, err)
	}
	go func() {
		_ = d.process.Wait() // calls notice the closed socket
		close(d.exited)
	}()
	if err := d.call(ctx, "loading "+uri.Module, OpLoad, uri.Module, &d.Library); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func socketPair() (ours net.Conn, theirs *os.File, err error) {
	syscall.ForkLock.RLock() // macOS has no SOCK_CLOEXEC
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	file, theirs := os.NewFile(uintptr(pair[0]), "socket"), os.NewFile(uintptr(pair[1]), "socket")
	defer func() { _ = file.Close() }() // FileConn makes a copy
	if ours, err = net.FileConn(file); err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

func notStarted(program string, cause error) error {
	_, err := os.Stat(program)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return &Error{NoProgram, program + " is missing; it is required to load the device's library"}
	case errors.Is(cause, os.ErrNotExist): // the kernel did not find the dynamic linker
		return &Error{NoProgram, program + " needs glibc, which this system lacks"}
	}
	return &Error{NoProgram, cause.Error()}
}

// FindToken selects the URI's token.
func (d *Device) FindToken(ctx context.Context) (Token, error) {
	err := d.call(ctx, "finding the token", OpFindToken, TokenRequest{d.uri.Token, d.uri.Serial}, &d.token)
	return d.token, err
}

// Login tries the PIN once. If a wrong PIN would lock the token, it does so only with useLastTry.
func (d *Device) Login(ctx context.Context, pin secret.Bytes, useLastTry bool) error {
	return d.call(ctx, fmt.Sprintf("logging in to token %q", d.uri.Token), OpLogin, LoginRequest{pin.Expose(), useLastTry}, &d.PINExamined)
}

// FindKey describes the key with this label, and finds the scheme that works with it.
func (d *Device) FindKey(ctx context.Context, label string) (k Key, err error) {
	err = d.call(ctx, fmt.Sprintf("examining key %q", label), OpFindKey, label, &k)
	return k, err
}

// GenerateKey creates an AES-256 key that cannot be extracted. It fails if a key has the label.
func (d *Device) GenerateKey(ctx context.Context, label string) error {
	return d.call(ctx, fmt.Sprintf("creating key %q", label), OpGenerateKey, label, nil)
}

// Encrypt encrypts plaintext, and authenticates it together with aad. With an RSA key, plaintext may have up to 128 bytes, and anybody
// with the public key can make a ciphertext.
func (d *Device) Encrypt(ctx context.Context, label string, plaintext secret.Bytes, aad []byte) (ciphertext []byte, err error) {
	err = d.call(ctx, fmt.Sprintf("encrypting with key %q", label), OpEncrypt, CryptRequest{label, plaintext.Expose(), aad}, &ciphertext)
	return ciphertext, err
}

// Decrypt decrypts the result of Encrypt.
func (d *Device) Decrypt(ctx context.Context, label string, ciphertext, aad []byte) (secret.Bytes, error) {
	var plaintext []byte
	err := d.call(ctx, fmt.Sprintf("decrypting with key %q", label), OpDecrypt, CryptRequest{label, ciphertext, aad}, &plaintext)
	return secret.New(plaintext), err
}

// call makes one call. Its errors begin with the action.
func (d *Device) call(ctx context.Context, action string, op hsmproto.Op, in, out any) error {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := d.conn.Call(limited, op, in, out)
	refusal, refused := errors.AsType[*hsmproto.Error](err)
	_, lost := errors.AsType[*hsmproto.LostError](err)
	switch {
	case err == nil:
		return nil
	case refused:
		return &Error{Cause(refusal.Code), action + ": " + refusal.Detail}
	case ctx.Err() != nil:
		return ctx.Err()
	case lost:
		d.Close()
		return &Error{Failed, fmt.Sprintf("%s: %s ended unexpectedly", action, ProgramName)}
	case limited.Err() != nil:
		d.kill()
		return &Error{Failed, fmt.Sprintf("%s: the device did not respond within %v", action, callTimeout)}
	}
	return &Error{Failed, action + ": " + err.Error()}
}

// Close ends the process, and with it the login.
func (d *Device) Close() {
	d.ended.Store(true)
	d.conn.Close()
	if !d.awaitExit() {
		d.kill()
	}
}

func (d *Device) kill() {
	d.ended.Store(true)
	_ = d.process.Process.Kill() // fails only if the process has ended
	d.awaitExit()                // a process that waits in a kernel driver may survive SIGKILL
}

func (d *Device) awaitExit() bool {
	select {
	case <-d.exited:
		return true
	case <-time.After(ExitTimeout):
		return false
	}
}
