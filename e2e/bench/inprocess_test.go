//go:build long

package bench

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/e2e/bench/bare"
	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/api/wire"
	"keyward/internal/api/wire/httpserver"
	"keyward/internal/base/arn"
	"keyward/internal/base/rootkey"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/events"
	"keyward/internal/storage/sqlite"
)

const account = "111122223333"

// stack runs the default key store with wire, identity, kms and storage in this process, so that -cpuprofile and -memprofile
// cover them.
type stack struct {
	handler     *wire.Handler
	credentials aws.Credentials
	bare        *bare.Handler
	key         string // ID of a KMS key

	// The parts behind handler, for benchmarks without HTTP.
	store     keys.Store
	users     identity.Store
	material  *material.DefaultStore
	rows      map[string]operation.Row
	principal *policy.Principal
}

func newStack(b *testing.B, relaxed bool) *stack {
	b.Helper()
	dir := b.TempDir()
	db, err := sqlite.Open(b.Context(), filepath.Join(dir, "keyward.db"), sqlite.Options{Create: true, Events: events.RecorderOptions{Relaxed: relaxed}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := db.Close(); err != nil {
			b.Error(err)
		}
	})
	root, err := rootkey.Create(filepath.Join(dir, "root.json"), rootkey.KeyFile(filepath.Join(dir, "seal.key")))
	if err != nil {
		b.Fatal(err)
	}
	users := identity.New(identity.Config{Store: db.Identity(), Sealer: root, Now: time.Now})
	admin, secretKey, err := users.CreateAdministrator(b.Context(), account)
	if err != nil {
		b.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	s := &stack{
		credentials: aws.Credentials{AccessKeyID: admin.AccessKeyID, SecretAccessKey: string(secretKey.Expose())},
		store:       db.KMS(), users: db.Identity(), material: material.NewDefaultStore(root), rows: map[string]operation.Row{},
	}
	keys := kms.New(kms.Config{Store: s.store, Root: root, Default: s.material, Now: time.Now, Log: log})
	for _, row := range slices.Concat(keys.API().Rows, iam.API(users).Rows) {
		s.rows[row.Name] = row
	}
	if s.bare, err = bare.New(admin.AccessKeyID, secretKey, time.Now); err != nil {
		b.Fatal(err)
	}
	s.handler, err = wire.New(wire.Config{
		Services: []operation.Service{keys.API()}, Authenticator: users, Recorder: db, Now: time.Now, Log: log,
	})
	if err != nil {
		b.Fatal(err)
	}
	if s.principal, err = users.Principal(b.Context(), admin.AccessKeyID); err != nil {
		b.Fatal(err)
	}
	s.key = *invoke[awskms.CreateKeyOutput](b, s, "CreateKey", &awskms.CreateKeyInput{}).KeyMetadata.KeyId
	return s
}

// home is the account and Region of the benchmarks' keys.
var home = arn.Scope{Account: account, Region: "us-east-1"}

// invoke calls an operation without HTTP, authentication or recording.
func invoke[Out any](b *testing.B, s *stack, name string, in any) *Out {
	b.Helper()
	return call(b, s, name, in).(*Out)
}

// call is invoke for operations without output.
func call(b *testing.B, s *stack, name string, in any) any {
	b.Helper()
	call := &operation.Call{
		Scope: home, Caller: s.principal.Caller, Principal: s.principal, Time: time.Now(), Event: &audit.Event{Time: time.Now()},
	}
	out, err := s.rows[name].Invoke(b.Context(), call, in)
	if err != nil {
		b.Fatalf("%s: %v", name, err)
	}
	return out
}

// endpoint serves a handler with the HTTP server of keyward.
func endpoint(b *testing.B, h http.Handler) (address string) {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	server, ended := httpserver.New(&http.Server{Handler: h, ReadHeaderTimeout: time.Minute, WriteTimeout: time.Minute}), make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	b.Cleanup(func() {
		if err := server.Shutdown(context.Background()); err != nil {
			b.Error(err)
		}
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			b.Error(err)
		}
	})
	return l.Addr().String()
}

// ownCPUTime returns the CPU time that this process has used.
func ownCPUTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkInProcess is BenchmarkEncrypt in one process, for profiling. The process includes the load generator, and packs no events.
func BenchmarkInProcess(b *testing.B) {
	for _, c := range []struct {
		name    string
		relaxed bool
	}{{"audit=durable", false}, {"audit=relaxed", true}} {
		b.Run(c.name, func(b *testing.B) {
			s := newStack(b, c.relaxed)
			yardstick := httptest.NewServer(s.bare)
			defer yardstick.Close()
			ours := endpoint(b, s.handler)
			newSide := func(name, address string, against ...*side) *side {
				return &side{name: name, pids: []int{os.Getpid()}, against: against, load: func() Result {
					return measure(b, address, signed(b, address, s.key, s.credentials), *connections)
				}}
			}
			reference := newSide("bare", yardstick.Listener.Addr().String())
			compare(b, reference, newSide("keyward", ours, reference))
		})
	}
}
