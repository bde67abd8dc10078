package target

import (
	"context"
	"errors"
	"fmt"
	"os"

	"keyward/internal/base/runas"
	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
	"keyward/internal/setup"
	"keyward/internal/systemd"
)

// serviceTarget is the installed service as the target of one command.
type serviceTarget struct {
	shellTarget
	*systemd.Service
	given   selection
	user    installation.HostUser
	ownSeal *SealFlags // set if the operator has chosen a seal in place of the service's
	region  string     // the shell's AWS_REGION

	asOwner bool // an owner session signs requests, because the operator has no credentials
	// chosen is nil if the command finds its endpoint and credentials as it would without a service.
	chosen func() (*Connection, error)

	// facts are gathered once, so that --watch and --fix never repeat a wrong PIN.
	facts *diagnosis.ServiceFacts
}

func (c CommandLine) findService(ctx context.Context, schema settings.Schema, unit string) (*systemd.Service, error) {
	service, err := systemd.Find(ctx, schema, unit)

	// The doctor reports an unreadable configuration file as a finding.
	if unreadable, ok := errors.AsType[*systemd.ConfigError](err); ok && c.needs().Diagnoses {
		if started, err := setup.AsLastStarted(unreadable.Service); err == nil {
			return started, nil
		}
	}
	return service, err
}

func (t *serviceTarget) run(ctx context.Context, line CommandLine, env Env) (err error) {
	t.user = installation.HostUser{Name: runas.LoginName(), Command: "keyward " + line.path()}
	t.region = env.Getenv("AWS_REGION")
	t.chooseCredentials(ctx, line, env)
	if err := t.supplyFlags(line); err != nil {
		return err
	}
	env.Target = t

	if !t.dropsRoot(line) {
		return line.run(env)
	}

	files := operatorFiles{account: t.Account, stderr: env.Stderr}
	defer func() { err = files.close(err) }()
	if err := files.prepare(line); errors.Is(err, errClosedDirectory) && t.given.data != "" {
		return line.run(env) // root has always been able to verify its own copy of the audit log
	} else if err != nil {
		return err
	}

	if !t.Account.CanRead(".") { // otherwise even os.Getwd fails
		if err := os.Chdir("/"); err != nil {
			return err
		}
	}

	return t.asService(func() error {
		if err := t.recordUser(ctx, line); err != nil {
			return err
		}
		return line.run(env)
	})
}

// supplyFlags fills in the service's data directory or database, its seal and its backup options.
func (t *serviceTarget) supplyFlags(line CommandLine) error {
	if c, ok := line.command().(BackupWriter); ok && t.Backup.Err == nil {
		c.Inherit(line, t.backupOptions())
	}

	line.Supply("s3-config", t.Backup.Flag("s3-config"))
	if t.chosen != nil {
		line.Supply("data", t.Data())
	}
	if t.IsNode() {
		line.Supply("trail", t.Flag("trail"))
	}
	if asOwner := cli.FlagNamed(line.Flags(), "as-owner"); asOwner != nil {
		asOwner.Target.SetBool(false) // chooseCredentials has taken care of it
	} else if t.IsNode() {
		line.Supply("database", t.Flag("database"))
	}

	if c, ok := line.command().(interface{ seal() *SealFlags }); ok {
		if c.seal().SealConfig().NamesSeal() {
			t.ownSeal = c.seal()
		} else {
			*c.seal() = SealFlags(t.Seal())
		}
	}
	return nil
}

func (t *serviceTarget) backupOptions() BackupOptions {
	options := BackupOptions{To: t.Backup.Flag("to")}
	if file := t.Backup.Flag("passphrase-file"); cli.Exists(file) {
		options.PassphraseFile = file
	}
	return options
}

// dropsRoot reports whether the whole command runs as the service's user.
func (t *serviceTarget) dropsRoot(line CommandLine) bool {
	switch needs := line.needs(); {
	case needs.WritesBesideData:
		return !t.IsNode()
	case needs.Diagnoses:
		return t.asOwner && !needs.UsesRootFiles
	default:
		return needs.OpensData
	}
}

func (t *serviceTarget) asService(f func() error) error {
	if t.ownSeal != nil {
		return t.RunWithShellSeal(f)
	}
	return t.Run(f)
}

// recordUser opens an owner session for the sake of its audit event. Repairs must also work while
// the service is down or its seal is broken, so only a rejected PIN, which must not be repeated,
// stops the command.
func (t *serviceTarget) recordUser(ctx context.Context, line CommandLine) error {
	if needs := line.needs(); !needs.ChangesData || needs.LacksSeal {
		return nil
	}

	if _, err := t.ownerSession(ctx); device.CauseOf(err) == device.LoginRefused {
		return err
	}
	return nil
}

// explain replaces hints that assume a server in the foreground.
func (t *serviceTarget) explain(err error, env Env) error {
	switch {
	case errors.Is(err, installation.ErrInUse):
		return cli.Hinted(err, fmt.Sprintf("systemctl stop %s; %s; systemctl start %[1]s", t.ShortName(), env.RepeatCommand()))
	case errors.Is(err, os.ErrPermission), errors.Is(err, installation.ErrNotOwner):
		return cli.Hinted(err, fmt.Sprintf("user %s (UID %d) needs access to that file and its directory",
			t.Account.Name, t.Account.UID))
	default:
		return err
	}
}

// Config implements Target.
func (t *serviceTarget) Config() installation.Config {
	config := t.Installation()
	config.User = t.user
	if t.ownSeal != nil {
		config.SealConfig = t.ownSeal.SealConfig()
	}
	return config
}

// BackupDestination implements Target.
func (t *serviceTarget) BackupDestination() string {
	if t.Backup.Err != nil {
		return ""
	}
	return t.backupOptions().To
}

// SignsAsOwner implements Target.
func (t *serviceTarget) SignsAsOwner() bool { return t.asOwner }

// MayUseSeal implements Target.
func (t *serviceTarget) MayUseSeal(i *Connection) bool { return !i.isPersonal() }

// AsFileOwner implements Target.
func (t *serviceTarget) AsFileOwner(f func() error) error {
	if t.given.data != "" {
		return f()
	}
	return t.Account.Run(f)
}
