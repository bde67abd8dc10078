package server

import (
	"database/sql"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlite"
)

// TestForgedTrail rewrites the trail and signs it with another key, as an attacker with write access to the data directory but
// without the seal key could.
func TestForgedTrail(t *testing.T) {
	config := testConfig(t)
	makeTrail(t, config)
	files := installation.TrailFiles{Config: installation.Config{Data: config.Data}}
	verify := func() installation.TrailReport {
		t.Helper()
		r, err := installation.VerifyTrail(t.Context(), files)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	if r := verify(); r.Digests == 0 || len(r.Findings) > 0 || r.Unproven != nil {
		t.Fatalf("before: %+v", r)
	}
	sealed := forgeTrail(t, config)
	if r := verify(); !errors.Is(r.Unproven, installation.ErrUnproven) {
		t.Errorf("signed with a foreign key: %+v", r)
	}
	if _, err := installation.TrailKeys(t.Context(), files); !errors.Is(err, installation.ErrUnproven) {
		t.Errorf("the foreign key is printed: %v", err)
	}
	changeDatabase(t, config, `UPDATE setting SET value = ? WHERE name = 'trail signing key'`, sealed)
	if r := verify(); r.Unproven != nil || len(r.Findings) == 0 || !strings.Contains(r.Findings[0].What, "unknown key") {
		t.Errorf("signed with a foreign key that the database lists: %+v", r)
	}
}

// TestTrailWithoutSeal verifies a data directory without its seal key.
func TestTrailWithoutSeal(t *testing.T) {
	config := testConfig(t)
	makeTrail(t, config)
	elsewhere := filepath.Join(t.TempDir(), "seal.key")
	if err := os.Rename(config.path("seal.key"), elsewhere); err != nil {
		t.Fatal(err)
	}
	files := installation.TrailFiles{Config: installation.Config{Data: config.Data}}
	r, err := installation.VerifyTrail(t.Context(), files)
	if err != nil || !errors.Is(r.Unproven, installation.ErrUnproven) || r.Digests == 0 || len(r.Findings) > 0 {
		t.Errorf("without the seal: %+v, %v", r, err)
	}
	files.SealKey = elsewhere
	r, err = installation.VerifyTrail(t.Context(), files)
	if err != nil || r.Unproven != nil || len(r.Findings) > 0 {
		t.Errorf("with the seal: %+v, %v", r, err)
	}
}

// makeTrail creates an installation whose trail contains one API call.
func makeTrail(t *testing.T, config Config) {
	t.Helper()
	i, err := open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	port := httptest.NewServer(i.handler)
	_, err = kms.New(kms.Options{
		Region: installation.DefaultRegion, BaseEndpoint: &port.URL,
		Credentials: aws.NewCredentialsCache(credentials.NewStaticCredentialsProvider(i.accessKeyID, string(i.secretKey.Expose()), "")),
	}).ListKeys(t.Context(), &kms.ListKeysInput{})
	port.Close()
	if err := errors.Join(err, i.close()); err != nil { // closing delivers
		t.Fatal(err)
	}
}

// forgeTrail replaces the files of the trail with new ones, signed with a key that is encrypted under another root key. It
// returns the original signing key, encrypted.
func forgeTrail(t *testing.T, config Config) (replaced []byte) {
	t.Helper()
	dir := t.TempDir()
	root, err := rootkey.Create(filepath.Join(dir, "root.key"), rootkey.KeyFile(filepath.Join(dir, "seal.key")))
	if err != nil {
		t.Fatal(err)
	}
	db, err := sqlite.Open(t.Context(), config.path("keyward.db"), sqlite.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if replaced, err = db.Setting(t.Context(), "trail signing key"); err != nil {
		t.Fatal(err)
	}
	changeDatabase(t, config, `DELETE FROM trail_file`)
	changeDatabase(t, config, `UPDATE trail_segment SET file = 0`)
	changeDatabase(t, config, `DELETE FROM setting WHERE name IN ('trail signing key', 'trail public keys')`)
	err = os.RemoveAll(config.path("trail"))
	forger := cloudtrail.New(cloudtrail.Config{Store: db.Trail(), Sealer: root, Dir: config.path("trail"), Now: time.Now, Log: config.Log})
	if err := errors.Join(err, forger.Deliver(t.Context()), db.Close()); err != nil {
		t.Fatal(err)
	}
	return replaced
}

func changeDatabase(t *testing.T, config Config, statement string, args ...any) {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+config.path("keyward.db")+"?_pragma=busy_timeout(10000)")
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.Exec(statement, args...)
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}
