package hsms

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/command/target"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/installation"
	"keyward/internal/provision"
	"keyward/internal/storage/sqlstore"
)

// buildKeyStore leaves no secret in the pod. It prints the admin password before a cluster depends
// on it. With the seal, the progress is encrypted in the database, so any pod can resume it.
func buildKeyStore(ctx context.Context, env target.Env, config provision.Config) error {
	config.Again = true
	config.Configure = func(clusterconfig.Config) error { return nil }
	config.Deliver = func(password secret.Bytes) error {
		config.Progress("", 0)
		_, err := fmt.Fprintf(env.Stdout, "HSM admin password: %s\n"+
			"Save it now. Some repairs require it, and keyward does not keep a copy.\n", password.Expose())
		return err
	}

	if !env.Target.SignsAsOwner() { // the last step removes the passwords from this file
		name := fmt.Sprintf("key-store-%x.json", sha256.Sum256([]byte(config.Name)))
		state := progressFile(filepath.Join(os.TempDir(), name))
		config.Settings = state
		config.Sealer = state
		return provision.Build(ctx, config)
	}

	data, err := installation.Open(ctx, env.Target.Config(), installation.Options{Mode: installation.Change})
	if err != nil {
		return err
	}
	config.Settings = &sharedProgress{db: data.DB}
	config.Sealer = data.Root
	return errors.Join(provision.Build(ctx, config), data.Close())
}

// sharedProgress implements provision.Settings for one key store. Of two concurrent commands, one
// fails before it can replace the other's passwords.
type sharedProgress struct {
	db   *sqlstore.DB
	last []byte // read or written
}

// Setting implements provision.Settings.
func (s *sharedProgress) Setting(ctx context.Context, name string) (_ []byte, err error) {
	s.last, err = s.db.Setting(ctx, name)
	return s.last, err
}

// PutSetting implements provision.Settings.
func (s *sharedProgress) PutSetting(ctx context.Context, name string, value []byte) error {
	err := s.db.CompareAndPutSetting(ctx, name, s.last, value)
	if errors.Is(err, fault.ErrConflict) {
		return errors.New("another command is creating this key store")
	}

	s.last = value
	return err
}
