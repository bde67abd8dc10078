//go:build long

package pkcs11

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/p11test"
	"keyward/internal/keywardtest/typist"
	"keyward/internal/keywardtest/wait"
)

// TestPKCS11 follows docs/hsms/pkcs11.md to an HTTPS page whose key is in the HSMs. Then HSMs die under the web server's load, and other programs
// use the key.
func TestPKCS11(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	p11test.NeedPrograms(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: keywardtest.BinaryWithLibrary(t)})
	r := typist.NewReader(t, i)
	r.Excerpts = true
	port := freePort(t)
	web := filepath.Join(r.Dir, "web")
	logs.File(t, "NGINX", filepath.Join(web, "error.log"))
	t.Cleanup(func() {
		if master := masterOf(t, web); master != 0 {
			signal(t, master, syscall.SIGTERM)
		}
	})
	r.Follow(t, withPort(t, "../../docs/hsms/pkcs11.md", port), "https-page")

	t.Run("one HSM dies", func(t *testing.T) {
		page := newPage(t, web, port)
		page.load(func() {
			page.await(&page.succeeded, 100) // from all workers
			signal(t, i.HSMs()[0].PID, syscall.SIGKILL)
			page.await(&page.succeeded, 200)
		})
		if failed := page.failed.Load(); failed != 0 {
			t.Errorf("%d of %d handshakes failed", failed, page.failed.Load()+page.succeeded.Load())
		}
	})
	t.Run("keyward pkcs11 dies", func(t *testing.T) {
		i.Shell(r.Dir, "keyward admin ready --hsms --wait 3m", "") // a new process begins to use only keys that two HSMs have
		page := newPage(t, web, port)
		before := workersOf(t, masterOf(t, web))
		page.load(func() {
			page.await(&page.succeeded, 100)
			killed := pkcs11Processes(t, i)
			if len(killed) < workers {
				t.Errorf("%d workers have %d processes", workers, len(killed))
			}
			for _, pid := range killed {
				signal(t, pid, syscall.SIGKILL)
			}
			page.await(&page.succeeded, 200)
		})
		if failed := page.failed.Load(); failed > 2*workers { // a handshake in progress, and one while the process is ending
			t.Errorf("%d of %d handshakes failed", failed, failed+page.succeeded.Load())
		}
		t.Logf("%d handshakes failed", page.failed.Load())
		awaitAllWorkers(t, i, web, port)
		if after := workersOf(t, masterOf(t, web)); len(before) != workers || !slices.Equal(before, after) {
			t.Errorf("the workers were %v, and are %v", before, after)
		}
	})
	t.Run("no HSM for ten seconds", func(t *testing.T) {
		page := newPage(t, web, port)
		i.Await("both HSMs", func() bool { return len(i.HSMs()) == 2 })
		signal(t, i.PID(), syscall.SIGSTOP) // it would start them again
		for _, hsm := range i.HSMs() {
			signal(t, hsm.PID, syscall.SIGKILL)
		}
		restartWorkers(t, masterOf(t, web)) // the new ones cannot log in yet
		page.load(func() {
			page.await(&page.failed, 8) // handshakes wait for ten seconds
			signal(t, i.PID(), syscall.SIGCONT)
			page.await(&page.succeeded, 20)
		})
		awaitAllWorkers(t, i, web, port)
	})
	t.Run("pkcs11-tool", func(t *testing.T) {
		r.Follow(t, "../../docs/hsms/pkcs11.md", "pkcs-tool")
		printed := i.Shell(r.Dir, `pkcs11-tool --module "$KEYWARD_PKCS11_MODULE" --login --pin "$(cat web/pin)" --test 2>&1`, "")
		if !strings.Contains(printed, "\nNo errors\n") {
			t.Error(printed)
		}
	})
	t.Run("p11-kit", func(t *testing.T) {
		printed := i.Shell(r.Dir, "export KEYWARD_PKCS11_MODULE="+installation.P11KitModule()+`
keyward pkcs11 check
pkcs11-tool --module "$KEYWARD_PKCS11_MODULE" --login --pin "$(cat web/pin)" --test 2>&1`, "")
		if !strings.Contains(printed, ", p11-kit 0.") || !strings.Contains(printed, "✓ variable") || !strings.Contains(printed, "\nNo errors\n") {
			t.Error(printed)
		}
	})
	t.Run("java", func(t *testing.T) { signWithJava(t, i, r.Dir) })
	t.Run("extractable keys", func(t *testing.T) {
		const check = "export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=$(cat owner-pin)\nkeyward pkcs11 check\n"
		if printed := i.Shell(r.Dir, check, ""); !strings.Contains(printed, "no extractable private key") {
			t.Errorf("after all recipes:\n%s", printed)
		}
		const generate = `pkcs11-tool --module "$KEYWARD_PKCS11_MODULE" --login --pin "$(cat owner-pin)" --keypairgen --key-type EC:prime256v1 --label loose`
		warning := regexp.MustCompile(`(?m)^! keys +the private key "loose" \(0x[0-9a-f]{16}\) of owner is extractable\n +next: `)
		if printed := i.Shell(r.Dir, generate+"\n"+check, ""); !warning.MatchString(printed) { // Shell requires the status 0
			t.Error(printed)
		}
	})
	t.Run("forks with p11-kit", func(t *testing.T) {
		script, err := filepath.Abs("testdata/forks.py")
		if err != nil {
			t.Fatal(err)
		}
		printed := i.Shell(r.Dir, `python3 "`+script+`" `+installation.P11KitModule()+` "$(cat web/pin)" web 10`, "")
		if printed != "10 of 10 children signed\n" {
			t.Error(printed)
		}
	})
	t.Run("password change", func(t *testing.T) {
		i.Shell(r.Dir, "keyward admin ready --hsms --wait 3m", "")
		followUnderLoad := func(section string) {
			page := newPage(t, web, port)
			page.load(func() {
				r.Follow(t, "../../docs/hsms/pkcs11.md", section)
				page.await(&page.succeeded, 50)
			})
			if failed := page.failed.Load(); failed != 0 {
				t.Errorf("%s: %d handshakes failed", section, failed)
			}
		}

		followUnderLoad("second-user")
		signal(t, masterOf(t, web), syscall.SIGTERM)
		i.Await("NGINX to stop", func() bool { return masterOf(t, web) == 0 })
		i.Shell(r.Dir, `OPENSSL_CONF=$PWD/web/openssl.cnf nginx -p web -c nginx.conf -g "user $(id -un);" >> web/error.log 2>&1`, "")
		followUnderLoad("revoke-password")

		restartWorkers(t, masterOf(t, web))
		awaitAllWorkers(t, i, web, port)
	})
}

// signWithJava generates a key, gets it certified and signs a program, as docs/hsms/pkcs11.md says.
func signWithJava(t *testing.T, i *keywardtest.Installation, dir string) {
	if _, err := exec.LookPath("jarsigner"); err != nil {
		t.Skip("Java is not installed: apt-get install default-jdk-headless")
	}
	const page, imports = "../../docs/hsms/pkcs11.md", "keytool $HSMS -noprompt -importcert"
	settings := keywardtest.Blocks(t, page, "java", "")[0].Text
	settings = regexp.MustCompile(`library = .*`).ReplaceAllString(settings, "library = "+filepath.Join(filepath.Dir(i.Binary), installation.LibraryName))
	if err := os.WriteFile(filepath.Join(dir, "java.cfg"), []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	const authority = `openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -subj /CN=CA -out ca.pem
openssl x509 -req -in release.csr -CA ca.pem -CAkey ca.key -CAcreateserial -out release.crt
cat release.crt ca.pem > chain.pem
`
	script := strings.Replace(keywardtest.Script(keywardtest.Blocks(t, page, "java", "sh")), imports, authority+imports, 1)
	script = strings.ReplaceAll(script, "./keyward", "keyward")
	printed := i.Shell(dir, "export CLOUDHSM_ROLE=crypto-user\npython3 -m zipfile -c program.jar message\n"+script+"jarsigner -verify program.jar", "")
	if !strings.Contains(printed, "jar verified.") {
		t.Error(printed)
	}
}

const workers = 16

// withPort returns a copy of the page whose web server has another port, because tests run at the same time. It also has more workers, among
// which the kernel spreads the connections.
func withPort(t *testing.T, path, port string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), filepath.Base(path))
	edits := strings.NewReplacer("8443 ssl", port+" ssl reuseport", "8443", port, "worker_processes 4", fmt.Sprint("worker_processes ", workers))
	if err := os.WriteFile(copied, []byte(edits.Replace(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
	return copied
}

// freePort returns a port on which only a server that asks for it can listen: a connection keeps it from all others until the test ends.
func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() }) // nothing was sent
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func signal(t *testing.T, pid int, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		t.Error(err)
	}
}

// masterOf returns the process of the web server that starts the workers, or 0 if the web server was not started.
func masterOf(t *testing.T, web string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(web, "nginx.pid"))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// awaitAllWorkers returns when so many handshakes in a row have succeeded that each worker has had some.
func awaitAllWorkers(t *testing.T, i *keywardtest.Installation, web, port string) {
	i.Await("all workers", func() bool {
		page := newPage(t, web, port)
		page.load(func() { page.await(&page.succeeded, 15*workers) })
		return page.failed.Load() == 0
	})
}

// pkcs11Processes returns the processes that libraries have started for an installation with a binary of its own.
func pkcs11Processes(t *testing.T, i *keywardtest.Installation) (pids []int) {
	t.Helper()
	all, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range all {
		command, _ := os.ReadFile("/proc/" + entry.Name() + "/cmdline") // the process may have ended
		if pid, err := strconv.Atoi(entry.Name()); err == nil && string(command) == i.Binary+"\x00pkcs11\x00" {
			pids = append(pids, pid)
		}
	}
	return pids
}

// restartWorkers kills the workers, which the web server then replaces.
func restartWorkers(t *testing.T, master int) {
	t.Helper()
	for _, pid := range workersOf(t, master) {
		signal(t, pid, syscall.SIGKILL)
	}
}

func workersOf(t *testing.T, master int) (pids []int) {
	t.Helper()
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", master))
	if err != nil {
		t.Fatal(err)
	}
	for _, child := range strings.Fields(string(children)) {
		name, err := os.ReadFile("/proc/" + child + "/comm")
		if err != nil {
			t.Fatal(err)
		}
		pid, err := strconv.Atoi(child)
		switch {
		case err != nil:
			t.Fatal(err)
		case string(name) == "nginx\n":
			pids = append(pids, pid)
		case string(name) != "keyward-pkcs11\n":
			t.Errorf("the web server started %q, which `killall keyward` may end", name)
		}
	}
	return pids
}

// page is the HTTPS page of docs/hsms/pkcs11.md under load.
type page struct {
	t                 *testing.T
	address           string
	client            tls.Config
	succeeded, failed atomic.Int64
}

func newPage(t *testing.T, web, port string) *page {
	certificate, err := os.ReadFile(filepath.Join(web, "web.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	return &page{t: t, address: net.JoinHostPort("127.0.0.1", port), client: tls.Config{RootCAs: roots, ServerName: "localhost"}}
}

// load lets clients connect until f returns. Each handshake needs a signature.
func (p *page) load(f func()) {
	var clients sync.WaitGroup
	done := make(chan struct{})
	for range 8 {
		clients.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := p.handshake(); err != nil {
					p.failed.Add(1)
				} else {
					p.succeeded.Add(1)
				}
			}
		})
	}
	f()
	close(done)
	clients.Wait()
}

func (p *page) handshake() error {
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", p.address, &p.client)
	if err != nil {
		return err
	}
	return c.Close()
}

// await returns when a counter has grown by n.
func (p *page) await(counter *atomic.Int64, n int64) {
	target := counter.Load() + n
	if !wait.Poll(3*time.Minute, func() bool { return counter.Load() >= target }) { // far more than on a busy machine
		wait.Late(p.t, "only %d handshakes succeeded, %d failed", p.succeeded.Load(), p.failed.Load())
	}
}
