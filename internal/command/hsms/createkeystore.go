package hsms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/clusters"
	"keyward/internal/command/target"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/provision"
	"keyward/internal/services/network/ec2client"
)

// CreateKeyStore is `keyward admin create-key-store`.
type CreateKeyStore struct {
	Name string `arg:"" help:"The key store's name."`
	Hsms int    `help:"The number of HSMs, 2 or 3, each in its own Availability Zone." default:"2" placeholder:"N"`
	To   string `help:"Save the cluster's CA certificate and admin password in this directory. Required, except in a pod of the Helm chart." absent:"print the password" placeholder:"DIR"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*CreateKeyStore) Needs() target.Needs { return target.Needs{} }

// Run does what a customer would do, in the default VPC, and prints what the new store can be used with.
func (c *CreateKeyStore) Run(ctx context.Context, env target.Env) error {
	if c.To == "" && env.Target.KeepsFiles() {
		return env.MissingFlag("admin create-key-store", "--to=DIR")
	}
	if c.Hsms < 2 || c.Hsms > 3 {
		return fmt.Errorf("--hsms is %d: a key store requires 2 or 3 HSMs, one per Availability Zone", c.Hsms)
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	log, progress := cli.LogFlags{}.Reporting(env.Stderr)
	err = c.build(ctx, env, provision.Config{
		Name: c.Name, Count: c.Hsms,
		KMS: kms.NewFromConfig(i.Config), CloudHSM: cloudhsmv2.NewFromConfig(i.Config), Endpoint: *i.Config.BaseEndpoint,
		Subnets: func(ctx context.Context) ([]string, error) { return defaultSubnets(ctx, i.Config) },
		HSMs:    &remoteHSMs{config: i.Config}, Remote: true, Progress: progress.Begin, Log: log,
	})
	if err != nil {
		return cli.Hinted(fmt.Errorf("creating key store %s: %w", c.Name, err), c.resumeHint(err))
	}
	store, err := kms.NewFromConfig(i.Config).DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: &c.Name})
	if err != nil {
		return err
	}
	if store.CustomKeyStores[0].XksProxyConfiguration != nil { // Build leaves an existing store as it is
		return cli.Hinted(fmt.Errorf("an external key store named %s already exists", c.Name), "choose another name")
	}
	if state := store.CustomKeyStores[0].ConnectionState; state != kmstypes.ConnectionStateTypeConnected {
		return cli.Hinted(fmt.Errorf("key store %s exists, but is %s", c.Name, state), terminal.Command("keyward", "doctor", "--key-store", c.Name))
	}
	_, err = fmt.Fprintf(env.Stdout, "%s is connected. To create a key in it:\n%s\n", terminal.Visible(c.Name),
		terminal.Command("aws", "kms", "create-key", "--origin", "AWS_CLOUDHSM", "--custom-key-store-id", aws.ToString(store.CustomKeyStores[0].CustomKeyStoreId)))
	c.remindOfPassword(env)
	return err
}

func (c *CreateKeyStore) resumeHint(err error) string {
	if errors.Is(err, provision.ErrOutOfReach) && c.To != "" {
		return "copy the directory " + terminal.Visible(c.To) +
			" to a host that runs HSMs, and rerun the command there with the same credentials"
	}
	return "rerun the command to resume"
}

func (c *CreateKeyStore) remindOfPassword(env target.Env) {
	path := filepath.Join(c.To, provision.PasswordFile)
	if _, err := os.Stat(path); c.To == "" || err != nil { // somebody else may have created the store
		return
	}

	_, _ = fmt.Fprintf(env.Stderr, "Copy %s to your password manager, because some repairs require it.\n",
		terminal.Visible(path))
}

// build decides where the secrets and the progress go.
func (c *CreateKeyStore) build(ctx context.Context, env target.Env, config provision.Config) error {
	if c.To == "" {
		return buildKeyStore(ctx, env, config)
	}

	where, err := clusters.FindPlaces(env.Getenv)
	if err != nil {
		return err
	}
	const progressName = "progress.json"
	err = servicedir.Change(c.To, func() error {
		if err := durable.Mkdir(c.To); err != nil {
			return err
		}
		return gitignore.Directory(c.To, progressName, provision.PasswordFile, provision.CAFile)
	})
	if err := errors.Join(err, durable.Adopt(c.To)); err != nil {
		return fmt.Errorf("creating the --to directory: %w", err)
	}

	state := progressFile(filepath.Join(c.To, progressName))
	config.Dir = c.To
	config.Configure = where.SaveOwn
	config.Settings = state
	config.Sealer = state
	return provision.Build(ctx, config)
}

func defaultSubnets(ctx context.Context, c aws.Config) (ids []string, err error) {
	var found ec2client.Subnets
	err = ec2client.New(c).Call(ctx, "DescribeSubnets", ec2client.Parameters{"Filter.1.Name": "default-for-az", "Filter.1.Value.1": "true"}, &found)
	for _, s := range found.Items {
		ids = append(ids, s.ID)
	}
	return ids, err
}

// remoteHSMs implements provision.HSMs with what the installation says about its HSMs.
type remoteHSMs struct {
	config aws.Config
	last   atomic.Pointer[[]addressbook.Entry]
}

// DialIn implements provision.HSMs.
func (r *remoteHSMs) DialIn(ctx context.Context, clusterID, address string) (net.Conn, error) {
	entries, _, err := clusters.Listeners(ctx, r.config)
	if err != nil {
		return nil, err
	}
	r.last.Store(&entries)
	return addressbook.Dial(ctx, entries, clusterID, address)
}

// SupervisorAt implements provision.HSMs.
func (r *remoteHSMs) SupervisorAt(clusterID, address string) string {
	return addressbook.SupervisorAt(*r.last.Load(), clusterID, address)
}

// progressFile implements provision.Settings for the only key store of a folder.
type progressFile string

// Setting implements provision.Settings.
func (path progressFile) Setting(context.Context, string) ([]byte, error) {
	text, err := servicedir.ReadFile(string(path))
	if errors.Is(err, os.ErrNotExist) {
		err = fault.ErrNotFound
	}
	return text, err
}

// PutSetting implements provision.Settings.
func (path progressFile) PutSetting(_ context.Context, _ string, value []byte) error {
	return servicedir.Change(string(path), func() error { return durable.WriteFile(string(path), value) })
}

// Seal implements provision.Sealer. The folder has the administrator's password anyway, for its owner only.
func (progressFile) Seal(_ string, plaintext []byte) ([]byte, error) {
	return bytes.Clone(plaintext), nil
}

// Open implements provision.Sealer.
func (progressFile) Open(_ string, sealed []byte) ([]byte, error) { return bytes.Clone(sealed), nil }
