package backup

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/server"
	"keyward/internal/storage/sqlite"
)

// hsmArgument makes the test binary an HSM.
const hsmArgument = "hsm"

func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != hsmArgument {
		m.Run()
		return
	}

	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := hsmnode.Main(context.Background(), os.Stdin, os.Stdout, log); err != nil {
		log.Error("the HSM has failed", "error", err)
		os.Exit(1)
	}
}

func noProgress(string, time.Duration) {}

// site is an installation in this process, with a directory for its backups.
type site struct {
	t      *testing.T
	config installation.Config
	to     string
	keep   int
	hsms   bool // the first start creates the example key store

	client aws.Config
	stop   func()
}

// newSite prepares an installation whose seal is outside the data directory.
func newSite(t *testing.T) *site {
	dir := t.TempDir()

	return &site{t: t, to: t.TempDir(), config: installation.Config{
		Data:       filepath.Join(dir, "data"),
		SealConfig: installation.SealConfig{SealKey: filepath.Join(dir, "seal.key")},
		Log:        slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
		Progress:   noProgress,
	}}
}

func startSite(t *testing.T) *site { return newSite(t).start() }

func (s *site) start() *site {
	s.t.Helper()
	config := server.Config{
		Common: server.Common{
			Listen: "127.0.0.1:0", Dev: true, SealConfig: s.config.SealConfig, Log: s.config.Log, Progress: noProgress,
		},
		Data:       s.config.Data,
		Empty:      !s.hsms,
		Executable: []string{os.Args[0], hsmArgument},
	}

	ctx, cancel := context.WithCancel(context.Background())
	ready := make(chan server.Endpoint, 1)
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx, config, func(e server.Endpoint) { ready <- e }) }()

	select {
	case <-ready:
	case err := <-ended:
		s.t.Fatalf("starting the installation: %v", err)
	}

	s.stop = sync.OnceFunc(func() {
		cancel()
		must.Do(s.t, <-ended)
	})
	s.t.Cleanup(s.stop)

	env := must.Value(installation.ReadEnvironment(s.path(installation.EnvFile)))(s.t)
	s.client = aws.Config{
		Region:       env.Region,
		BaseEndpoint: &env.Endpoint,
		Credentials:  credentials.NewStaticCredentialsProvider(env.AccessKeyID, string(env.SecretKey.Expose()), ""),
	}
	return s
}

func (s *site) path(name string) string { return installation.Dir(s.config.Data).Path(name) }

// edit runs a statement while the installation is stopped.
func (s *site) edit(statement string, args ...any) {
	s.t.Helper()
	s.stop()

	db := must.Get(sql.Open("sqlite", sqlite.URI(s.path(installation.SQLiteFile), "")))
	must.Value(db.Exec(statement, args...))(s.t)
	must.Do(s.t, db.Close())

	s.start()
}

// usedKey is a KMS key with something that it has encrypted.
type usedKey struct {
	id         string
	ciphertext []byte
}

func (s *site) createKey() usedKey { return s.createKeyWith(&kms.CreateKeyInput{}) }

func (s *site) createKeyWith(in *kms.CreateKeyInput) usedKey {
	s.t.Helper()
	client := kms.NewFromConfig(s.client)

	id := must.Value(client.CreateKey(s.t.Context(), in))(s.t).KeyMetadata.KeyId
	out := must.Value(client.Encrypt(s.t.Context(), &kms.EncryptInput{KeyId: id, Plaintext: []byte("a")}))(s.t)
	return usedKey{*id, out.CiphertextBlob}
}

func (s *site) createAlias(key usedKey) {
	s.t.Helper()
	in := &kms.CreateAliasInput{AliasName: new("alias/billing"), TargetKeyId: &key.id}
	must.Value(kms.NewFromConfig(s.client).CreateAlias(s.t.Context(), in))(s.t)
}

func (s *site) decrypt(key usedKey) error {
	_, err := kms.NewFromConfig(s.client).Decrypt(s.t.Context(), &kms.DecryptInput{CiphertextBlob: key.ciphertext})
	return err
}

// request skips the test restore, which most tests do not need.
func (s *site) request() Request {
	return Request{Config: s.config, To: s.to, Keep: s.keep, NoCheck: true, Call: operatorclient.New(s.client).Call}
}

// backUp writes a full backup, and returns its path.
func (s *site) backUp() string {
	s.t.Helper()
	return must.Value(Write(s.t.Context(), s.request()))(s.t).Path
}

// restoration opens a file with the site's seal, and restores it to a new directory.
func (s *site) restoration(file string) Restoration {
	return Restoration{
		File:       file,
		Data:       filepath.Join(s.t.TempDir(), "restored"),
		SealConfig: s.config.SealConfig,
		Progress:   noProgress,
	}
}

// startRestored starts the result of a restoration. Its backups go to the same directory.
func (s *site) startRestored(r Restoration) *site {
	s.t.Helper()
	restored := &site{t: s.t, config: s.config, to: s.to}
	restored.config.Data = r.Data
	restored.config.SealConfig = r.SealConfig
	return restored.start()
}

// testJob is a continuous job that the test drives, so that it need not wait for the schedule.
type testJob struct {
	*Job
	t       *testing.T
	written []string
}

func (s *site) newJob() *testJob {
	j := &testJob{t: s.t}
	j.Job = &Job{
		Installation: s.config,
		Destination:  func() (string, *Storage) { return s.to, nil },
		Connect:      func(context.Context) (Request, error) { return s.request(), nil },
		Wrote:        func(path string) { j.written = append(j.written, path) },
		Warn:         func(err error) { s.t.Log(err) },
		cleaner:      newCleaner(),
		warned:       make(map[string]time.Time),
	}
	return j
}

// attempt makes a backup whether or not it is due, and waits for the cleanup. That runs in 1970, so
// that the first file is the only one to be kept for undoing accidents.
func (j *testJob) attempt() error {
	j.t.Helper()
	ctx := j.t.Context()

	o := must.Value(j.observe(ctx))(j.t)
	before := len(j.written)
	err := j.backUp(ctx, o, o.version(false))
	if len(j.written) == before {
		return err
	}

	if len(j.cleaner.waiting) == 0 {
		j.t.Fatal("the job has not left the cleanup to its cleaner")
	}
	must.Do(j.t, j.cleaner.clean(ctx, <-j.cleaner.waiting, time.Unix(0, 0)))
	return err
}

// save returns the path of a new complete backup.
func (j *testJob) save() string {
	j.t.Helper()
	must.Do(j.t, j.attempt())
	return j.written[len(j.written)-1]
}

func writeFile(t *testing.T, path, content string) string {
	t.Helper()
	must.Do(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
	return path
}

func copyFile(t *testing.T, from, to string) string {
	t.Helper()
	return writeFile(t, to, string(must.Value(os.ReadFile(from))(t)))
}

// flipByte corrupts a file. A negative offset counts from its end.
func flipByte(t *testing.T, path string, offset int) string {
	t.Helper()
	content := must.Value(os.ReadFile(path))(t)
	content[(offset+len(content))%len(content)] ^= 1
	return writeFile(t, path, string(content))
}

func exists(path string) bool { return must.Get(installation.Exists(path)) }
