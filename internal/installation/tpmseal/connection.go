package tpmseal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/google/go-tpm/tpm2/transport"
)

// timeout limits all commands of one connection together.
const timeout = 10 * time.Second

var errNoAnswer = fmt.Errorf("no response within %v", timeout)

// call connects to the TPM, and calls do. A call of a device cannot be interrupted, so after a timeout it goes on in the
// background, and cleans up if the TPM answers later.
func call[T any](ctx context.Context, path string, do func(transport.TPM) (T, error)) (none T, _ error) {
	type result struct {
		out T
		err error
	}
	done := make(chan result, 1)
	go func() {
		out, err := connected(path, do)
		done <- result{out, err}
	}()
	select {
	case r := <-done:
		if r.err != nil {
			// The cause is only text: to rootkey, a missing file is a key file that it may create.
			return none, fmt.Errorf("%w: %s: %v", ErrTPM, path, r.err)
		}
		return r.out, nil
	case <-time.After(timeout):
		return none, fmt.Errorf("%w: %s: %w", ErrTPM, path, errNoAnswer)
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func connected[T any](path string, do func(transport.TPM) (T, error)) (none T, err error) {
	conn, err := open(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return none, errors.New("there is no such device: turn on TPM 2.0 in the firmware or the virtual machine; a service also needs the drop-in tpm.conf")
	case errors.Is(err, fs.ErrPermission):
		return none, errors.New("permission denied: the user must be in the device's group, usually tss; a service also needs the drop-in tpm.conf")
	case err != nil:
		return none, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	return do(transport.FromReadWriter(conn))
}

// open opens a character device, or the socket of an emulator. It rejects other files, which a command would overwrite.
func open(path string) (io.ReadWriteCloser, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case info.Mode()&fs.ModeSocket != 0:
		return dial(path)
	case info.Mode()&fs.ModeCharDevice != 0:
		return os.OpenFile(path, os.O_RDWR, 0)
	default:
		return nil, errors.New("it is neither a character device nor a socket")
	}
}

// dial waits while the emulator's queue is full. It serves one connection at a time.
func dial(path string) (net.Conn, error) {
	for deadline := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", path)
		if !errors.Is(err, syscall.EAGAIN) {
			return conn, err
		}
		if time.Now().After(deadline) {
			return nil, errNoAnswer
		}
	}
}
