//go:build long

package rotation

import (
	"crypto/tls"
	"database/sql"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

// TestOldCopyAndHSMs uses a copy of the data directory from before a rotation on the running HSMs, on their next backup and on the socket.
// Package hsmnode tests the peer port.
func TestOldCopyAndHSMs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data, copied := filepath.Join(dir, "data"), filepath.Join(dir, "old")
	i := keywardtest.Start(t, keywardtest.Options{Data: data})
	i.Shell(dir, `umask 077; echo correct horse battery staple >paper
keyward admin seal add --new-seal-passphrase-file paper; keyward admin backup --to before.kwb`, "")
	i.Stop()
	i.Shell(dir, "cp -a data old", "")
	i.Up()
	i.AwaitHSMs()
	i.Shell(dir, "keyward admin rotate-root-key; keyward admin backup --to after.kwb", "")
	config := installation.Config{Data: copied, Log: slog.New(slog.DiscardHandler), Progress: func(string, time.Duration) {}}
	old := must.Get(installation.Open(t.Context(), config, installation.Options{Mode: installation.Change}))
	defer func() { must.Do(t, old.Close()) }()

	controlPlane := must.Get(must.Get(cloudhsm.OpenAuthority(t.Context(), old.DB, old.Root, time.Now)).ControlPlane())
	hsms := must.Get(addressbook.Read(addressbook.PathIn(data)))
	for _, hsm := range hsms {
		raw := must.Get(hsm.Dial(t.Context(), hsmproto.ManagementPort, ""))
		conn := hsmproto.NewConn(tls.Client(raw, &tls.Config{Certificates: []tls.Certificate{controlPlane}, InsecureSkipVerify: true}))
		if conn.Call(t.Context(), hsmproto.OpStatus, hsmproto.Empty{}, new(hsmproto.StatusReply)) == nil || hsm.PeerKey == "" {
			t.Errorf("%s accepts the old copy, or has no peer key: %q", hsm.HsmID, hsm.PeerKey)
		}
		conn.Close()
	}

	// The cluster has not changed, but its backup from before has the old key.
	now := must.Get(installation.Open(t.Context(), installation.Config{Data: data, Log: config.Log, Progress: config.Progress}, installation.Options{Mode: installation.Read}))
	defer func() { must.Do(t, now.Close()) }()
	var opens []bool
	for _, b := range must.Get(now.DB.CloudHSM().AllBackups(t.Context())) {
		file := must.Get(os.Create(filepath.Join(dir, b.ID)))
		if err := errors.Join(cloudhsm.ReadContents(t.Context(), now.DB.CloudHSM(), b, file), file.Close()); err == nil {
			_, err = fleet.OpenBackup(t.Context(), fleet.Config{Settings: old.DB, PlatformSecret: old.PlatformSecret}, b.Mode, file.Name())
			opens = append(opens, err == nil)
		}
	}
	if len(hsms) == 0 || !slices.Contains(opens, true) || !slices.Contains(opens, false) {
		t.Errorf("%d HSMs; the old copy opens their backups: %v, want an older one and not the newest", len(hsms), opens)
	}

	i.Shell(dir, `cp data/root.key new-root.key; cp old/root.key data
fails keyward admin recover --data data
cp new-root.key data/root.key`, "")
	if strings.Contains(i.Log(), "access was recovered") {
		t.Error("the socket has executed a request under the old secret")
	}

	i.Shell(dir, "for file in before.kwb after.kwb; do keyward admin restore --check $file --passphrase-file paper; done", "")
}

// TestOlderRows puts rows from before a rotation back into the database, as a thief of the old root key could write them.
func TestOlderRows(t *testing.T) {
	t.Run("up", func(t *testing.T) {
		t.Parallel()
		i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
		testOlderRows(t, i, must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(i.Data, "keyward.db"), "_pragma=busy_timeout(10000)"))))
	})
	t.Run("serve", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Database(t, "")
		testOlderRows(t, keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0], must.Get(sql.Open("pgx", url)))
	})
}

func testOlderRows(t *testing.T, i *keywardtest.Installation, db *sql.DB) {
	defer func() { must.Do(t, db.Close()) }()
	ctx, users := t.Context(), iam.NewFromConfig(i.Config())
	must.Get(users.CreateUser(ctx, &iam.CreateUserInput{UserName: new("thief")}))
	access := must.Get(users.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: new("thief")})).AccessKey
	session := must.Get(sts.NewFromConfig(i.Config()).GetSessionToken(ctx, &sts.GetSessionTokenInput{})).Credentials
	key := createKey(t, i)
	box := encrypt(t, i, key)
	signs := func(id, secret, token string) error {
		config := i.Config()
		config.Credentials = credentials.NewStaticCredentialsProvider(id, secret, token)
		_, err := sts.NewFromConfig(config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
		return err
	}
	rows := []struct {
		table, column, id, refusal string
		use                        func() error
		old                        []byte
	}{
		{"access_key", "sealed_secret", *access.AccessKeyId, "InternalFailure", func() error { return signs(*access.AccessKeyId, *access.SecretAccessKey, "") }, nil},
		{"session", "sealed_secret", *session.AccessKeyId, "InternalFailure", func() error {
			return signs(*session.AccessKeyId, *session.SecretAccessKey, *session.SessionToken)
		}, nil},
		{"kms_key", "wrapped", *key, "KMSInternalException", func() error {
			_, err := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.RetryMaxAttempts = 1 }).Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: box})
			return err
		}, nil},
	}
	for n, r := range rows {
		must.Do(t, db.QueryRowContext(ctx, "SELECT "+r.column+" FROM "+r.table+" WHERE id = $1", r.id).Scan(&rows[n].old))
	}
	i.Shell(t.TempDir(), "keyward admin rotate-root-key", "")
	i.Stop()
	for _, r := range rows {
		must.Get(db.ExecContext(ctx, "UPDATE "+r.table+" SET "+r.column+" = $1 WHERE id = $2", r.old, r.id))
	}
	keywardtest.EditsRecords(t)
	i.Up()
	// Neither a change of the row nor another rotation makes it valid.
	if _, err := i.KMS().UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: key, Description: new("changed")}); err == nil {
		t.Error("a refused key was changed")
	}
	i.Shell(t.TempDir(), "keyward admin rotate-root-key", "")
	for _, r := range rows {
		if err := r.use(); err == nil || !strings.Contains(err.Error(), r.refusal) {
			t.Errorf("%s under the old secret: %v, want %s", r.table, err, r.refusal)
		}
	}
	if want := "failed its integrity check"; !strings.Contains(i.Log(), want) {
		t.Errorf("the log lacks %q", want)
	}

	i.AcceptRecords()
	for _, r := range rows {
		i.Await(r.table+" to work again", func() bool { return r.use() == nil })
	}
}
