//go:build long

package rotation

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/provision"
	"keyward/internal/storage/sqlite"
)

// theft is an installation of `keyward up`, and a copy of its data directory.
type theft struct {
	*testing.T
	dir      string
	owner    *keywardtest.Installation
	seal     string       // the owner's
	password secret.Bytes // the present one of the HSMs' admin
	store    types.CustomKeyStoresListEntry
	keys     []*string // in the default store and in the key store, from before the theft
	imported *string   // a key that waits for its material

	thief   *keywardtest.Installation  // runs on the copy
	stolen  *installation.Installation // a second copy, opened
	user    aws.Credentials
	session aws.Credentials
	token   *kms.GetParametersForImportOutput
}

// TestStolenDirectory types all steps of key-compromise.md; see theft_test.go.
func TestStolenDirectory(t *testing.T) {
	t.Parallel()
	s := &theft{T: t, dir: t.TempDir()}
	s.steal()
	tryAll(t, s, directoryTries, false)

	s.owner.Shell(s.dir, step(t, "new-seal"), "")
	s.owner.Stop()
	s.seal = s.path("new.key")
	s.owner = s.start("keyward-data", "--seal-key", s.seal)
	s.owner.Shell(s.dir, step(t, "stolen-seal")+step(t, "rotate"), "")
	// If the first command fails, the loop must not run: the shell may have the credentials of another account, even of AWS.
	s.owner.Shell(s.dir, "set +e\n"+strings.Replace(step(t, "access-keys"), "new.key", "missing.key", 1)+"true", "")
	must.Do(s, whoAmI(t, s.as(s.user)))
	s.owner.Shell(s.dir, step(t, "access-keys"), "")
	fill := strings.NewReplacer("STORE-ID", *s.store.CustomKeyStoreId, "CLUSTER-ID", *s.store.CloudHsmClusterId, "OLD-PASSWORD", string(s.password.Expose()),
		"ADMIN-PASSWORD", "newForAdmin1")
	disconnect := func() {
		s.awaitStore(s.owner, types.ConnectionStateTypeConnected)
		s.owner.Shell(s.dir, ". keyward-data/env\n"+fill.Replace(step(t, "disconnect")), "")
		s.awaitStore(s.owner, types.ConnectionStateTypeDisconnected)
	}
	disconnect()
	tryAll(t, s, disconnectedTries, false)
	s.owner.Shell(s.dir, ". keyward-data/env\n"+fill.Replace(step(t, "passwords")), "")
	s.password = secret.New([]byte("newForAdmin1"))
	s.awaitStore(s.owner, types.ConnectionStateTypeConnected)
	s.owner.Stop()
	s.owner.Up()
	s.owner.AwaitHSMs()
	s.session = openSession(t, s.config(s.owner)) // of a principal that still has an access key; the process has it in its cache
	must.Do(s, whoAmI(t, s.as(s.session)))
	late := s.createUser() // as a thief's session can, after the access keys were deleted
	out := s.owner.Shell(s.dir, "{\n"+step(t, "replace")+"} 2>&1", "")
	if !strings.Contains(out, late.AccessKeyID) {
		t.Error("the command does not name an access key from after the rotation")
	}
	hash := s.owner.Shell(s.dir, "openssl x509 -in keyward-data/endpoint.crt -noout -fingerprint -sha256 | cut -d= -f2", "")
	if !strings.Contains(out, "CA: SHA-256 "+hash) || !strings.Contains(out, "endpoint.crt to every client") || strings.Contains(out, "still work") {
		t.Errorf("%s", out)
	}
	t.Log(out)
	s.awaitStore(s.owner, types.ConnectionStateTypeConnected)
	s.rotateKeys()
	tryAll(t, s, directoryTries, true)
	disconnect()
	tryAll(t, s, disconnectedTries, true)
	s.restore()
}

// rotateKeys types the step that rotates the KMS keys. It must list those that need other steps.
func (s *theft) rotateKeys() {
	out := s.owner.Shell(s.dir, ". keyward-data/env\n"+step(s.T, "kms-keys"), "")
	for _, key := range []*string{s.keys[1], s.imported} {
		keywardtest.WantTexts(s.T, out, "NOT ROTATED: "+filepath.Base(*key))
	}

	s.owner.Await("the key's rotation", func() bool {
		in := &kms.ListKeyRotationsInput{KeyId: s.keys[0]}
		return len(must.Get(s.kms(s.owner).ListKeyRotations(s.Context(), in)).Rotations) > 0
	})
}

// restore checks that the new secrets survive a backup and a restore, and so do the digests of both keys.
func (s *theft) restore() {
	s.owner.Shell(s.dir, `keyward admin trail deliver; keyward admin trail verify --seal-key new.key
keyward admin backup --to last.kwb --passphrase-file paper --seal-key new.key
keyward admin restore last.kwb --data restored --seal-key new.key
keyward admin trail verify --data restored --seal-key new.key`, "")
	s.owner.Stop()
	s.owner = s.start("restored", "--seal-key", s.seal)
	s.owner.Shell(s.dir, "cmp keyward-data/endpoint.crt restored/endpoint.crt", "")
	if s.importWith(s.token) == nil {
		s.Error("the old import token works after a restore")
	}
	must.Do(s, s.importWith(s.importToken(s.owner)))
}

// steal fills an installation, and copies it.
func (s *theft) steal() {
	s.owner, s.seal = s.start("keyward-data"), s.path("keyward-data/seal.key")
	ctx, config := s.Context(), s.config(s.owner)
	s.password = must.Get(provision.ReadAdminPassword(s.owner.Data))
	s.awaitStore(s.owner, types.ConnectionStateTypeConnected)
	s.keys = []*string{s.createKey(&kms.CreateKeyInput{}), s.createHSMKey()}
	s.imported = s.createKey(&kms.CreateKeyInput{Origin: types.OriginTypeExternal})
	s.token = s.importToken(s.owner)
	s.user, s.session = s.createUser(), openSession(s.T, config)
	must.Do(s, os.WriteFile(s.path("paper"), []byte("correct horse battery staple"), 0o600))
	s.backUp()
	s.owner.Stop()
	s.owner.Shell(s.dir, "cp -a keyward-data stolen; cp -a keyward-data thief", "")
	s.owner.Up()
	s.owner.AwaitHSMs() // before the thief's HSMs, which would take their addresses
	s.thief = s.start("thief")
	s.thief.AwaitHSMs()
	s.stolen = must.Get(installation.Open(ctx, quiet(installation.Config{Data: s.path("stolen")}), installation.Options{Mode: installation.Change}))
	s.Cleanup(func() { must.Do(s, s.stolen.Close()) })
	s.awaitStore(s.owner, types.ConnectionStateTypeConnected)
	s.awaitStore(s.thief, types.ConnectionStateTypeConnected)
}

func quiet(c installation.Config) installation.Config {
	c.Log, c.Progress = slog.New(slog.DiscardHandler), func(string, time.Duration) {}
	return c
}

func (s *theft) path(name string) string { return filepath.Join(s.dir, name) }

func (s *theft) start(data string, flags ...string) *keywardtest.Installation {
	return keywardtest.Start(s.T, keywardtest.Options{Data: s.path(data), Args: append(flags, "--tls-self-signed")})
}

// config returns the configuration of a client that has just read the files env and endpoint.crt.
func (s *theft) config(i *keywardtest.Installation) aws.Config {
	config := signedBy(i.Config(), keyIn(i.Data))
	config.HTTPClient = trusting(filepath.Join(i.Data, "endpoint.crt"))
	return config
}

// as returns the configuration of a caller of the owner's installation.
func (s *theft) as(c aws.Credentials) aws.Config { return signedBy(s.config(s.owner), c) }

func keyIn(data string) aws.Credentials {
	env := must.Get(installation.ReadEnvironment(filepath.Join(data, "env")))
	return aws.Credentials{AccessKeyID: env.AccessKeyID, SecretAccessKey: string(env.SecretKey.Expose())}
}

func (s *theft) kms(i *keywardtest.Installation) *kms.Client { return kms.NewFromConfig(s.config(i)) }

func (s *theft) awaitStore(i *keywardtest.Installation, state types.ConnectionStateType) {
	s.Helper()
	i.Await("the key store to be "+string(state), func() bool {
		s.store = must.Get(s.kms(i).DescribeCustomKeyStores(s.Context(), &kms.DescribeCustomKeyStoresInput{})).CustomKeyStores[0]
		return s.store.ConnectionState == state
	})
}

func (s *theft) createKey(in *kms.CreateKeyInput) *string {
	return must.Get(s.kms(s.owner).CreateKey(s.Context(), in)).KeyMetadata.Arn
}

// createHSMKey waits for the two HSMs that it needs.
func (s *theft) createHSMKey() *string {
	var out *kms.CreateKeyOutput
	s.owner.Await("a key in the key store", func() bool {
		var err error
		out, err = s.kms(s.owner).CreateKey(s.Context(), &kms.CreateKeyInput{CustomKeyStoreId: s.store.CustomKeyStoreId, Origin: types.OriginTypeAwsCloudhsm})
		return err == nil
	})
	return out.KeyMetadata.Arn
}

// createUser returns the access key of a new user without permissions.
func (s *theft) createUser() aws.Credentials {
	users, name := iam.NewFromConfig(s.config(s.owner)), new("user-"+rand.Text())
	must.Get(users.CreateUser(s.Context(), &iam.CreateUserInput{UserName: name}))
	key := must.Get(users.CreateAccessKey(s.Context(), &iam.CreateAccessKeyInput{UserName: name})).AccessKey
	return aws.Credentials{AccessKeyID: *key.AccessKeyId, SecretAccessKey: *key.SecretAccessKey}
}

// database opens the owner's.
func (s *theft) database() *sql.DB {
	db := must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(s.owner.Data, "keyward.db"), "_pragma=busy_timeout(10000)")))
	s.Cleanup(func() { must.Do(s, db.Close()) })
	return db
}

func openSession(t *testing.T, config aws.Config) aws.Credentials {
	c := must.Get(sts.NewFromConfig(config).GetSessionToken(t.Context(), &sts.GetSessionTokenInput{})).Credentials
	return aws.Credentials{AccessKeyID: *c.AccessKeyId, SecretAccessKey: *c.SecretAccessKey, SessionToken: *c.SessionToken}
}

func whoAmI(t *testing.T, config aws.Config) error {
	_, err := sts.NewFromConfig(config).GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{})
	return err
}

func signedBy(config aws.Config, c aws.Credentials) aws.Config {
	config.Credentials = credentials.StaticCredentialsProvider{Value: c}
	return config
}

// trusting returns a client that trusts the CAs in a file.
func trusting(path string) *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots(path)}, DisableKeepAlives: true}}
}

func roots(path string) *x509.CertPool { return must.Get(usertext.Roots(must.Get(os.ReadFile(path)))) }
