package xks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/base/hardening"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/clusters"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/device"
	"keyward/internal/xksproxy"
	"keyward/internal/xksproxy/xkskeys"
)

// openKeys logs in to the device or the cluster behind a proxy.
func (f proxyFolder) openKeys(ctx context.Context, s *xksproxy.Settings, log *slog.Logger) (xks.Keys, error) {
	if err := hardening.Process(); err != nil {
		return nil, err
	}
	if s.Cluster != nil {
		return f.openCluster(ctx, s.Cluster, log)
	}
	uri, err := device.ParseURI(s.Device)
	if err != nil {
		return nil, err
	}
	return xkskeys.OpenDevice(ctx, xkskeys.DeviceConfig{URI: uri, Derive: s.DeriveKeys, Counts: f.Data.Path(xksproxy.CountsFile), Log: log})
}

func configuredCluster(c *xksproxy.Cluster) (*clusters.Target, error) {
	configured, err := clusters.Configured(c.Configurations)
	n := slices.IndexFunc(configured, func(t *clusters.Target) bool { return t.ClusterID == c.ID })
	if n < 0 {
		err = errors.Join(fmt.Errorf("%s is not configured in %s", terminal.Visible(c.ID), strings.Join(c.Configurations, " or ")), err)
		return nil, cli.Hinted(err, clusters.LoadEnvHint+", or: "+
			terminal.Commandf("keyward cloudhsm-cli configure-cli --cluster-id %s", c.ID))
	}
	return configured[n], nil
}

func (f proxyFolder) openCluster(ctx context.Context, c *xksproxy.Cluster, log *slog.Logger) (xks.Keys, error) {
	target, err := configuredCluster(c)
	if err != nil {
		return nil, err
	}
	var client *hsmclient.Cluster
	err = clusters.AwaitStart(ctx, time.Now().Add(clusters.StartTimeout), func() {}, func(ctx context.Context) (err error) {
		client, err = target.Connect(ctx, hsmclient.Config{Failover: xkskeys.Failover, Instance: []byte("xks-proxy"), Log: log})
		return err
	})
	if errors.Is(err, hsmclient.ErrCertificateRefused) {
		err = cli.Hinted(err, "keyward cloudhsm-cli configure-cli --client-cert-hsm-tls-file FILE --client-key-hsm-tls-file FILE")
	}
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", terminal.Visible(c.ID), err)
	}
	_, err = client.Login(ctx, hsmclient.Credentials{User: c.User, Role: hsmproto.RoleCryptoUser, Password: c.Password.Bytes})
	if hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials) || hsmproto.IsCode(err, hsmproto.CodeLocked) {
		err = cli.Hinted(fmt.Errorf("%w of %s: %w", cli.ErrPasswordRefused, terminal.Visible(c.User), err),
			"correct the user or the password; after init, they are in "+terminal.Visible(f.Data.Path(xksproxy.SettingsFile)))
	}
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return xkskeys.NewCluster(client, c.User), nil
}

// tryKeys logs in. In a device it creates the key for health checks, if that is missing, and tries it.
func (c *xksInit) tryKeys(ctx context.Context, env cli.Env, s *xksproxy.Settings) error {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	keys, err := c.openKeys(ctx, s, errorsOnly(env))
	if err != nil {
		return err
	}
	defer keys.Close()
	d, ok := keys.(*xkskeys.Device)
	if !ok {
		return nil
	}
	if err = d.Check(ctx); device.CauseOf(err) == device.NoKey {
		if err = d.Generate(ctx, s.HealthKey()); err == nil {
			_, _ = fmt.Fprintf(env.Stderr, "created the key %s, for health checks\n", terminal.Visible(s.HealthKey()))
			err = d.Check(ctx)
		}
	}
	return err
}

// checkProxyDevice refuses a URI that works only in this directory.
func checkProxyDevice(text string) error {
	uri, err := device.ParseURI(text)
	if err == nil && !filepath.IsAbs(uri.PINFile) {
		err = errors.New("the URI's pin-source must be an absolute path, because the proxy may run in another directory")
	}
	return err
}

// cluster returns the settings for --cluster-id.
func (c *xksInit) cluster(ctx context.Context, env cli.Env) (*xksproxy.Cluster, error) {
	if strings.EqualFold(c.User, "kmsuser") { // HSMs ignore the case
		return nil, cli.Hinted(errors.New("kmsuser is reserved for KMS: the proxy would expose all of its keys"),
			"keyward cloudhsm-cli user create --role crypto-user --username xks")
	}
	where, err := clusters.FindPlaces(env.Getenv)
	if err != nil {
		return nil, err
	}
	for n := range where {
		if where[n], err = filepath.Abs(where[n]); err != nil {
			return nil, err
		}
	}
	password, err := c.password(ctx, env)
	return &xksproxy.Cluster{ID: c.ClusterID, User: c.User, Password: xksproxy.Secret{Bytes: password}, Configurations: where}, err
}

// password does not try the CLOUDHSM_PIN of another user.
func (c *xksInit) password(ctx context.Context, env cli.Env) (password secret.Bytes, err error) {
	user, ofVariable, unset := cloudhsmcli.ReadPin(env.Getenv)
	switch {
	case c.PasswordFile != "":
		password, err = hsmadmin.ReadPasswordFile(c.PasswordFile)
	case unset == nil && user == c.User:
		return ofVariable, nil
	case cli.IsTerminal(env.Stdin):
		password, err = env.Dialog().Password(ctx, "Password of the crypto user "+terminal.Visible(c.User)+": ")
	}
	if err != nil {
		return password, fmt.Errorf("reading the crypto user's password: %w", err)
	}
	if password.Empty() {
		err = cli.Hinted(errors.New("the crypto user's password is missing"), "add --password-file FILE, or: export "+hsmadmin.PinVariable+"=USER:PASSWORD")
	}
	return password, err
}
