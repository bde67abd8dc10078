package command

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/installation"
	"keyward/internal/provision"
	"keyward/internal/storage/sqlstore"
)

// buildKeyStore writes nothing to the pod's disk. The progress is sealed in the database, so any
// pod can resume it. The admin password is printed before a cluster depends on it.
func (p *podTarget) buildKeyStore(ctx context.Context, env Env, config provision.Config) error {
	data, err := installation.Open(ctx, p.installation, installation.Options{Mode: installation.Change})
	if err != nil {
		return err
	}

	config.Settings = &sharedProgress{db: data.DB}
	config.Sealer = data.Root
	config.Again = true
	config.Configure = func(clusterconfig.Config) error { return nil }
	config.Deliver = func(password secret.Bytes) error {
		config.Progress("", 0)
		_, err := fmt.Fprintf(env.Stdout, "HSM admin password: %s\n"+
			"Save it now. Some repairs require it, and keyward does not keep a copy.\n", password.Expose())
		return err
	}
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
