package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/secret"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/provision"
	"keyward/internal/seed"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/network"
)

// Run serves an installation until ctx ends, then finishes the requests in progress. It calls ready once the
// endpoint is open and, on the first start, the example store is connected.
func Run(ctx context.Context, c Config, ready func(Endpoint)) (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	seeds, err := c.readSeeds() // before anything is changed
	if err != nil {
		return err
	}
	if err := c.checkTestFeatures(ctx, seeds); err != nil {
		return err
	}
	if c.PlainHTTP {
		c.Log.Warn("--plain-http: keys and plaintexts cross the network unencrypted; use this installation only for tests", "listen", c.Listen)
	}
	if c.isDevCommand() && !loopback(c.Listen) {
		c.Log.Warn("the address is not loopback: anyone who can reach it can use all keys with the dummy credentials",
			"listen", c.Listen)
	}
	if !c.SkipHardening {
		if err := hardening.Process(); err != nil {
			return fmt.Errorf("hardening the process: %w", err)
		}
	}
	defer c.Progress("", 0)
	c.Progress("opening "+c.Data, 0)
	i, err := open(ctx, c)
	if err != nil {
		return err
	}
	defer func() {
		c.Progress("stopping", 0)
		err = errors.Join(err, i.close())
	}()
	if c.MarkSeeded {
		if err := i.data.Dir.MarkSeeded(); err != nil { // a full disk must not prevent the startup
			c.Log.Warn("marking the data directory as seeded failed", "error", err)
		}
	}
	i.unseeded.Store(seeds != nil)
	i.provisioning.Store(true)
	if err := i.listen(ctx); err != nil {
		return err
	}
	if err := i.fill(ctx, seeds); err != nil {
		return err
	}
	i.unseeded.Store(false)
	i.provisioning.Store(false)
	i.startACME(ctx)
	c.Progress("", 0)
	ready(i.started(ctx))
	select {
	case <-ctx.Done():
		return nil
	case err := <-i.failed:
		return err
	}
}

// standalone is the server of `keyward up`: the services on a data directory, with HSMs as processes of their own.
type standalone struct {
	*core
	config Config

	accessKeyID string // the administrator's; empty if it is no longer active
	secretKey   secret.Bytes
	ownTLS      *tls.Config // with which this process verifies the endpoint's certificate; nil for plain HTTP
}

// No other process has the database, so standalone implements kind without waiting for any.

func (i *standalone) alone(_ string, run func(context.Context))           { i.background(run) }
func (i *standalone) requireNoSilentNode(context.Context, string) error   { return nil }
func (i *standalone) awaitClosed(ctx context.Context, _ string) error     { return i.closeHere(ctx) }
func (i *standalone) awaitJournal(context.Context) error                  { return nil }
func (i *standalone) abandonedJournals(context.Context) ([]string, error) { return nil, nil }

func (i *standalone) orderAlone(ctx context.Context, order func(context.Context) error) error {
	return order(ctx)
}

// open opens the data directory and starts all services, but not the listener.
func open(ctx context.Context, c Config) (_ *standalone, err error) {
	i := &standalone{config: c}
	if i.core, err = newCore(&i.config.Common, i); err != nil {
		return nil, err
	}
	i.servedFile = c.path(installation.ServedFile)
	i.files = operator.Files{
		Tool: terminal.Command(c.Executable[0], "cloudhsm-cli"),
		Environment: func(region string) string {
			command := servicedir.LoadCommand("source", c.path(installation.EnvFile))
			if region != i.data.Home.Region {
				command += terminal.Commandf(" && export AWS_REGION=%s AWS_DEFAULT_REGION=%[1]s", region)
			}
			return command
		},
		AdminPassword: func(trustAnchor string) string { return provision.AdminPasswordFile(c.Data, trustAnchor) },
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, i.close())
		}
	}()
	for _, part := range []func(context.Context) error{
		i.openData, i.requireOpen, i.openClock, i.openDisk, i.openFiles, i.openIdentity, i.openHome,
		i.openNetwork, i.openClusters, i.openKeyStores, i.openKeys, i.openACME, i.openSelfCheck, i.openRootKey, i.openReplacer,
		i.openExposure, i.openHandler, i.checkSettings,
	} {
		if err := part(ctx); err != nil {
			return nil, err
		}
	}
	i.metrics.AddDirectory(i.data.Dir)
	i.metrics.AddTrail(i.trail)
	return i, nil
}

func (i *standalone) openData(ctx context.Context) error {
	i.tidying = append(i.tidying, func(context.Context) error { return i.data.Dir.RemoveAbandonedCopy() })
	return i.core.openData(ctx, installation.Config{Data: i.config.Data}, installation.Options{
		OwnDatabase: i.config.Database, AcceptLoss: i.config.AcceptLoss, Changed: i.noteChange, Lost: i.fail,
		Temporary: i.config.Temporary,
	})
}

// openNetwork creates default VPCs in which HSMs can have the addresses of their interfaces.
func (i *standalone) openNetwork(context.Context) error {
	i.core.openNetwork(network.Config{DefaultBlock: network.LoopbackBlock})
	return nil
}

// openFiles starts the audit trail and its files.
func (i *standalone) openFiles(ctx context.Context) error {
	return i.openTrail(ctx, i.config.path(installation.TrailDir), false, i.config.Temporary)
}

func (i *standalone) openRootKey(ctx context.Context) error { return i.keepRootKey(ctx, i.data.Dir) }

// buildStore builds a key store unless an earlier start has.
func (i *standalone) buildStore(ctx context.Context, name string, hsms int) error {
	if err := provision.Build(ctx, i.storeConfig(name, hsms)); err != nil {
		return fmt.Errorf("building %s: %w", name, err)
	}
	return nil
}

// buildExample builds the example store, unless this start or the first one has Config.Empty.
func (i *standalone) buildExample(ctx context.Context) error {
	if i.config.Empty {
		return provision.SkipExample(ctx, i.data.DB)
	}
	if skipped, err := provision.ExampleSkipped(ctx, i.data.DB); skipped || err != nil {
		return err
	}
	return i.buildStore(ctx, provision.ExampleName, exampleHSMs)
}

// fill creates the example and the resources of the seed file.
func (i *standalone) fill(ctx context.Context, seeds *seed.File) error {
	if err := i.buildExample(ctx); err != nil {
		return err
	}
	if err := i.applySeeds(ctx, seeds); err != nil {
		return err
	}
	return knownSecrets{i.core}.warn(ctx)
}

// openIdentity creates the administrator on the first start. If that start is interrupted before it stores the access key,
// the next one creates another key.
func (i *standalone) openIdentity(ctx context.Context) (err error) {
	i.core.openIdentity()
	i.accessKeyID, i.secretKey, err = i.data.ActiveAdministratorKey(ctx, i.identity)
	if errors.Is(err, fault.ErrNotFound) {
		return i.makeAdministrator(ctx)
	}
	if err != nil {
		return err
	}
	return i.data.ReadFirstAccount(ctx, i.identity)
}

func (i *standalone) makeAdministrator(ctx context.Context) error {
	if err := i.data.ClaimFirstAccount(ctx); err != nil {
		return err
	}
	key, secretKey, err := i.identity.CreateAdministrator(ctx, i.data.Home.Account)
	if err != nil {
		return err
	}
	i.accessKeyID, i.secretKey = key.AccessKeyID, secretKey
	return i.data.SetAdministratorKey(ctx, key.AccessKeyID, secretKey)
}

func (i *standalone) openClusters(ctx context.Context) error {
	authority, err := cloudhsm.OpenAuthority(ctx, i.data.DB, i.data.Root, time.Now)
	if err != nil {
		return err
	}
	if err := i.importBackups(ctx); err != nil {
		return err
	}
	hsms, err := i.openFleet(fleet.Config{Dir: i.config.Data, Executable: i.config.Executable, Authority: authority, SingleAddress: i.config.SingleAddress})
	if err != nil {
		return err
	}
	i.hsms = hsms
	i.core.openClusters(authority)
	return nil
}

// importBackups moves the backups of clusters from files of earlier releases into the database.
func (i *standalone) importBackups(ctx context.Context) error {
	dir := i.config.path("backups")
	if there, err := installation.Exists(dir); !there || err != nil {
		return err
	}
	i.config.Progress("moving cluster backups into the database", 0)
	return cloudhsm.ImportBackups(ctx, i.data.DB.CloudHSM(), dir, i.config.Log)
}
