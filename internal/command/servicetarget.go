package command

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/alecthomas/kong"

	"keyward/internal/base/runas"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
	"keyward/internal/setup"
	"keyward/internal/systemd"
)

// serviceTarget is the installed service as the target of one command.
type serviceTarget struct {
	*systemd.Service
	given   selection
	user    installation.HostUser
	ownSeal *sealFlags // set if the operator has chosen a seal in place of the service's
	region  string     // the shell's AWS_REGION

	asOwner bool // an owner session signs requests, because the operator has no credentials
	// connect is nil if the command finds its endpoint and credentials as it would without a service.
	connect func() (*connection, error)
}

// installed returns the installed service if the command runs against it, and otherwise nil.
func (e Env) installed() *systemd.Service {
	if e.service == nil {
		return nil
	}
	return e.service.Service
}

// hostUser returns who runs a command against the installed service, or in a pod.
func (e Env) hostUser() installation.HostUser {
	switch {
	case e.service != nil:
		return e.service.user
	case e.pod != nil:
		return e.pod.installation.User
	default:
		return installation.HostUser{}
	}
}

// signsAsOwner reports whether the command uses the server's seal in place of credentials.
func (e Env) signsAsOwner() bool {
	return e.service != nil && e.service.asOwner || e.pod != nil && e.pod.owner != nil
}

// runCommand runs the parsed command, against the pod's installation or the installed service if
// that is its target.
func runCommand(ctx context.Context, parsed *kong.Context, env Env) error {
	line := commandLine{parsed}
	pod, err := choosePod(line, env)
	if err != nil {
		return err
	}
	if pod != nil {
		return pod.run(ctx, line, env)
	}

	if !systemd.Installed() && env.Getenv(serviceVariable) == "" {
		return parsed.Run(env)
	}

	target, err := chooseService(ctx, line, env, line.findService)
	if doctor, ok := line.command().(*doctorCommand); ok {
		doctor.serviceErr = err // the doctor has its own exit status and JSON for failures
	} else if err != nil {
		return err
	}
	if target == nil {
		return parsed.Run(env)
	}

	if err := target.announce(ctx, line, env); err != nil {
		return err
	}
	return target.explain(target.run(ctx, line, env), env)
}

func (c commandLine) findService(ctx context.Context, unit string) (*systemd.Service, error) {
	service, err := systemd.Find(ctx, schemaOf(c.Kong), unit)

	// The doctor reports an unreadable configuration file as a finding.
	if unreadable, ok := errors.AsType[*systemd.ConfigError](err); ok && c.needs().Diagnoses {
		if started, err := setup.AsLastStarted(unreadable.Service); err == nil {
			return started, nil
		}
	}
	return service, err
}

func (t *serviceTarget) run(ctx context.Context, line commandLine, env Env) (err error) {
	t.user = installation.HostUser{Name: runas.LoginName(), Command: "keyward " + line.path()}
	t.region = env.Getenv("AWS_REGION")
	t.chooseCredentials(ctx, line, env)
	if err := t.supplyFlags(line); err != nil {
		return err
	}
	env.service = t

	if !t.dropsRoot(line) {
		return line.Run(env)
	}

	files := operatorFiles{account: t.Account, stderr: env.Stderr}
	defer func() { err = files.close(err) }()
	if err := files.prepare(line); errors.Is(err, errClosedDirectory) && t.given.data != "" {
		return line.Run(env) // root has always been able to verify its own copy of the audit log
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
		return line.Run(env)
	})
}

// supplyFlags fills in the service's data directory or database, its seal and its backup options.
func (t *serviceTarget) supplyFlags(line commandLine) error {
	if c, ok := line.command().(BackupWriter); ok && t.Backup.Err == nil {
		c.Inherit(line, t.backupOptions())
	}

	line.supply("s3-config", t.Backup.Flag("s3-config"))
	if t.connect != nil {
		line.supply("data", t.Data())
	}
	if t.IsNode() {
		line.supply("trail", t.Flag("trail"))
	}
	if asOwner := flagNamed(line.Flags(), "as-owner"); asOwner != nil {
		asOwner.Target.SetBool(false) // chooseCredentials has taken care of it
	} else if t.IsNode() {
		line.supply("database", t.Flag("database"))
	}

	if c, ok := line.command().(interface{ seal() *sealFlags }); ok {
		if c.seal().config().NamesSeal() {
			t.ownSeal = c.seal()
		} else {
			*c.seal() = sealFlags(t.Seal())
		}
	}
	return nil
}

func (t *serviceTarget) backupOptions() BackupOptions {
	options := BackupOptions{To: t.Backup.Flag("to"), Check: t.Backup.Bool("check")}
	if file := t.Backup.Flag("passphrase-file"); exists(file) {
		options.PassphraseFile = file
	}
	return options
}

func (f *sealFlags) seal() *sealFlags { return f }

// dropsRoot reports whether the whole command runs as the service's user.
func (t *serviceTarget) dropsRoot(line commandLine) bool {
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
func (t *serviceTarget) recordUser(ctx context.Context, line commandLine) error {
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
		return hinted{err, fmt.Sprintf("systemctl stop %s; %s; systemctl start %[1]s", t.ShortName(), repeatCommand(env))}
	case errors.Is(err, os.ErrPermission), errors.Is(err, installation.ErrNotOwner):
		return hinted{err, fmt.Sprintf("user %s (UID %d) needs access to that file and its directory",
			t.Account.Name, t.Account.UID)}
	default:
		return err
	}
}

// asDiscoveredService runs f as the user of a service whose directory the operator did not specify.
func (e Env) asDiscoveredService(f func() error) error {
	if e.service == nil || e.service.given.data != "" {
		return f()
	}
	return e.service.Account.Run(f)
}
