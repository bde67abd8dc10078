//go:build long

package bench

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/go-json-experiment/json/jsontext"

	"keyward/e2e/bench/bare"
	"keyward/internal/api/audit"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/events"
	"keyward/internal/storage/journal"
)

// bareVariable, if set, makes the test binary run the bare server. Like keyward, it needs a process of its own.
const bareVariable = "KEYWARD_BENCH_BARE"

// serveBare serves on the inherited listener until it is killed. It records each call in dir, unless recordSize is 0.
func serveBare(accessKeyID, secretKey, dir, recordSize, server string) {
	var handler http.Handler = must.Get(bare.New(accessKeyID, secret.FromString(secretKey), time.Now))
	if size := must.Get(strconv.Atoi(recordSize)); size > 0 {
		handler = durably(handler, filepath.Join(dir, "events"), size)
	}
	listener := must.Get(net.FileListener(os.NewFile(3, "listener")))
	if server == netHTTPS {
		panic(http.ServeTLS(listener, handler, filepath.Join(dir, pairFile), filepath.Join(dir, pairFile)))
	}
	panic(http.Serve(listener, handler))
}

// The HTTP servers that the bare server can use.
const (
	netHTTP  = "net/http"
	netHTTPS = "net/http with TLS"
)

// durably makes a constant record of size bytes durable for each call, with keyward's own batching and journal. It never reads the records,
// and reuses the journal's files at once, which is the cheapest case.
func durably(next http.Handler, dir string, size int) http.Handler {
	log := must.Get(journal.Open(dir, 0))
	recorder := events.NewRecorder(func(b events.Batch) error { return errors.Join(log.Append(b.Events), log.Drop(log.End())) }, events.RecorderOptions{})
	record := audit.Event{Time: time.Now()}
	padding := bytes.Repeat([]byte{'1'}, size-len(must.Get(record.AppendLines(nil)))+len("null"))
	record.Request = audit.Members{{Value: jsontext.Value(padding)}}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r) // net/http sends a short answer only when the handler returns
		event := record
		if err := recorder.Record(r.Context(), &event); err != nil {
			panic(err)
		}
	})
}

// bareSide starts a bare server that accepts the target's requests. Its records have recordSize bytes; with 0, it writes none.
func bareSide(b *testing.B, name, httpServer string, like *target, recordSize int) *side {
	b.Helper()
	caller := like.callers[0]
	address, pids := startBare(b, httpServer, b.TempDir(), caller, recordSize)
	return &side{name: name, pids: pids, load: func() Result { return measure(b, address, signed(b, address, like.key, caller), *connections) }}
}

func startBare(b *testing.B, httpServer, dir string, caller aws.Credentials, recordSize int) (address string, pids []int) {
	b.Helper()
	listener := must.Get(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	file := must.Get(listener.File())
	server := exec.Command(os.Args[0], caller.AccessKeyID, caller.SecretAccessKey, dir, strconv.Itoa(recordSize), httpServer)
	server.Env, server.Stderr, server.ExtraFiles = append(os.Environ(), bareVariable+"=1"), os.Stderr, []*os.File{file}
	pids = start(b, server)
	if err := errors.Join(file.Close(), listener.Close()); err != nil {
		b.Fatal(err)
	}
	return listener.Addr().String(), pids
}

// start runs a server until the benchmark ends.
func start(b *testing.B, server *exec.Cmd) (pids []int) {
	b.Helper()
	if err := server.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = server.Process.Kill() // its data is temporary
		_ = server.Wait()
	})
	return []int{server.Process.Pid}
}

// signingLoop signs digests with RSA-2048 on all CPUs, without a server or a client.
func signingLoop() *side {
	key := must.Get(rsa.GenerateKey(rand.Reader, 2048))
	return &side{name: "Go's loop", pids: []int{os.Getpid()}, load: func() Result {
		var calls atomic.Int64
		var all sync.WaitGroup
		began := time.Now()
		for range runtime.GOMAXPROCS(0) {
			all.Go(func() {
				for ; time.Since(began) < turn; calls.Add(1) {
					must.Get(rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest))
				}
			})
		}
		all.Wait()
		return Result{Calls: int(calls.Load()), Elapsed: time.Since(began)}
	}}
}

// vault is a server with the transit engine and a file audit device. It keeps its keys in memory.
type vault struct {
	name, address, token string
	pids                 []int
}

// startVault starts Vault with further arguments. It returns nil if Vault is not installed.
func startVault(b *testing.B, args ...string) *vault {
	b.Helper()
	if _, err := exec.LookPath("vault"); err != nil {
		b.Log("no row for Vault, which is not installed; .ci/install installs it")
		return nil
	}
	name := string(regexp.MustCompile(`Vault v[0-9.]+`).Find(must.Get(exec.Command("vault", "version").Output())))
	v, dir := &vault{name: name, address: acmetest.FreeAddress(b), token: rand.Text()}, b.TempDir()
	server := exec.Command("vault", append([]string{"server", "-dev", "-dev-no-store-token", "-dev-listen-address", v.address, "-dev-root-token-id", v.token}, args...)...)
	server.Env, server.Stderr = []string{"HOME=" + dir}, logs.Capture(b, name)
	v.pids = start(b, server)
	(&keywardtest.Installation{T: b}).Await("Vault to start", func() bool {
		_, err := send(http.DefaultClient, v.request("sys/mounts/transit", map[string]any{"type": "transit"}))
		return err == nil
	})
	v.call("sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": filepath.Join(dir, "audit.log")}})
	return v
}

func (v *vault) request(path string, input map[string]any) *http.Request {
	r, _ := post(v.address, "/v1/"+path, input)
	r.Header.Set("X-Vault-Token", v.token)
	return r
}

func (v *vault) call(path string, input map[string]any) map[string]any {
	data, _ := must.Get(send(http.DefaultClient, v.request(path, input)))["data"].(map[string]any)
	return data
}

// vaultSides returns a side that repeats one operation with a transit key, or none if Vault is not installed.
func vaultSides(b *testing.B, keyType, operation string, input map[string]any) []*side {
	b.Helper()
	v := startVault(b)
	if v == nil {
		return nil
	}
	v.call("transit/keys/bench", map[string]any{"type": keyType})
	requests := [][]byte{onWire(v.request("transit/"+operation+"/bench", input))}
	return []*side{{name: v.name, pids: v.pids, load: func() Result { return measure(b, v.address, requests, *connections) }}}
}
