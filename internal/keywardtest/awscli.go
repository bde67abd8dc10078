package keywardtest

import (
	"bufio"
	_ "embed"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"keyward/internal/keywardtest/must"
)

//go:embed awsserver.py
var awsServer string

// awsCLI has a folder with a fast `aws`.
var awsCLI struct {
	sync.Once
	folder string
	alive  *os.File // the server ends when this pipe is closed
}

// useFastAWS makes `aws` start several times as fast in the commands of this test process: awsserver.py runs the installed AWS CLI. It
// changes nothing if the CLI is not installed, or is not a Python program.
func useFastAWS(t testing.TB) {
	t.Helper()
	awsCLI.Do(func() {
		must.Do(t, skipShims())
		folder, err := serveAWS(ModuleRoot(t))
		if awsCLI.folder = folder; folder != "" && err == nil {
			err = os.Setenv("PATH", folder+":"+os.Getenv("PATH"))
		}
		must.Do(t, err)
	})
}

// skipShims puts the Python programs that pyenv has chosen before its shims, which need half as long as the programs themselves.
func skipShims() error {
	python, err := exec.Command("pyenv", "which", "python3").Output()
	if err != nil { // without pyenv there are no shims
		return nil
	}
	return os.Setenv("PATH", filepath.Dir(string(python))+":"+os.Getenv("PATH"))
}

func serveAWS(root string) (folder string, err error) {
	installed, err := exec.LookPath("aws")
	if err != nil {
		return "", nil
	}
	python, err := interpreter(installed)
	if python == "" || err != nil {
		return "", err
	}
	if folder, err = os.MkdirTemp("", "keyward-aws-"); err != nil {
		return "", err
	}
	if err := compileOnce(root, "./internal/keywardtest/awsclient", filepath.Join(folder, "aws")); err != nil {
		return folder, err
	}
	if err := os.Symlink(installed, filepath.Join(folder, "installed")); err != nil {
		return folder, err
	}
	clients, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(folder, "socket"), Net: "unix"})
	if err != nil {
		return folder, err
	}
	go startWithFirst(clients, python, installed)
	return folder, nil
}

// interpreter returns the Python that runs a program, or "" if it is not a Python program.
func interpreter(program string) (string, error) {
	file, err := os.Open(program)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	line, _ := bufio.NewReaderSize(file, 256).ReadSlice('\n')
	python, ok := strings.CutPrefix(strings.TrimSpace(string(line)), "#!")
	if !ok || !strings.HasPrefix(filepath.Base(python), "python") {
		return "", nil
	}
	return python, nil
}

// startWithFirst starts the server when the first client connects. Without one, clients run the installed program.
func startWithFirst(clients *net.UnixListener, python, installed string) {
	defer func() { _ = clients.Close() }()
	clients.SetUnlinkOnClose(false)
	socket, err := clients.File()
	if err != nil {
		return
	}
	defer func() { _ = socket.Close() }()
	connected := []unix.PollFd{{Fd: int32(socket.Fd()), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(connected, -1); !errors.Is(err, unix.EINTR) {
			break
		}
	}
	alive, held, err := os.Pipe()
	if err != nil {
		return
	}
	defer func() { _ = alive.Close() }()
	awsCLI.alive = held
	server := exec.Command(python, "-c", awsServer, installed)
	server.Stdin, server.Stderr, server.ExtraFiles = socket, os.Stderr, []*os.File{alive}
	if err := server.Start(); err == nil {
		go func() { _ = server.Wait() }()
	}
}
