// Package setup prepares the packaged keyward.service for production, or restores it from a backup.
//
// Planning examines the host, asks the operator and changes nothing. Each step then compares the
// host with the plan before it acts, so an interrupted run can simply be repeated.
// Settings with which the service cannot start are reverted, even if planning finds the problem.
package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/hardening"
	"keyward/internal/base/secret"
	"keyward/internal/base/settings"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// Options are the input of Run.
type Options struct {
	Names          []string // by which clients reach the host
	Admin          string   // the IAM user who replaces the initial access key
	Config         string   // a file with further settings of "keyward up"
	PassphraseFile string
	Restore        string    // a backup file or a directory of backups
	AsOf           time.Time // see backup.Storage.AsOf
	WithoutEvents  bool      // as in backup.Restoration
	BackupTo       string    // a new destination: a directory or an S3 URL
	S3Config       string    // a file with the bucket's endpoint and credentials
	LocalBackups   bool      // accept backups on the data's file system
	Yes            bool      // do not ask for confirmation
	Node           bool      // set up keyward-node.service
	Check          bool      // with Node: stop after the checks
	Release        string    // as in backup.Request

	ChangePassphrase bool // only replace the recovery passphrase

	Out      io.Writer
	Terminal Terminal // nil in scripts
	Progress func(step string, usual time.Duration)

	Schema settings.Schema
	Redact Redactor
	// ChooseBackup replaces a directory in Restoration.File with one of its backups.
	ChooseBackup func(*backup.Restoration) error
	// OfferWithoutEvents announces a slow restore, and may set Restoration.WithoutEvents.
	OfferWithoutEvents func(*backup.Restoration) error
	// ApproveRevocations returns nil if the restore may bring back revoked access. Yes does not imply that.
	ApproveRevocations func(backup.Undone) error
}

// Redactor returns a setting's values without their secrets.
type Redactor func(settings.Setting) []string

// Result is the output of Run.
type Result struct {
	Brief    bool   // the host was already set up, so only changes were reported
	Restored string // the outcome of a restore, which the caller prints last
}

// Terminal asks the operator questions.
type Terminal interface {
	Line(ctx context.Context, question string) (string, error)
	Confirm(ctx context.Context, question string) (bool, error)
	Passphrase(ctx context.Context, question string) (secret.Bytes, error)
	// Reveal shows a secret until the operator presses Enter.
	Reveal(ctx context.Context, instructions string, value secret.Bytes) error
}

// Error is a problem that the operator can fix.
type Error struct {
	Err  error
	Hint string
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// host is one run of setup.
type host struct {
	Options
	service *systemd.Service
	data    installation.Dir

	existing bool // the installation in the data directory stays
	repeated bool // an earlier run has marked the data directory
	brief    bool // an earlier run has finished, so this one reports only changes
	warnings []string

	backupEnvironment map[string]string // all variables of the nightly backup

	restore     restorePlan
	destination destinationPlan
	settings    settingsPlan
	seal        sealPlan
	passphrase  passphrasePlan
}

// step returns a description of what it changed, or "" if its result already exists.
type step struct {
	name string
	run  func(context.Context) (string, error)
}

// skipped is returned by a step that deliberately does not produce its result. It is the reason.
type skipped string

func (s skipped) Error() string { return string(s) }

// Run sets up the service.
func Run(ctx context.Context, options Options) (result Result, err error) {
	lock, err := lockHost()
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()

	if err := hardening.Process(); err != nil {
		return result, err
	}

	h := &host{Options: options}
	defer func() { err = errors.Join(err, h.restore.close(), h.destination.close()) }()
	defer func() { h.passphrase.text.Wipe() }()
	if h.ChangePassphrase {
		return result, h.changePassphrase(ctx)
	}
	if h.Node {
		return result, h.runNode(ctx)
	}

	if err := h.plan(ctx); err != nil {
		return result, h.rejectPlan(ctx, err, "Nothing was changed")
	}

	defer func() {
		if err != nil { // a repetition would not restore again
			h.printf("%s", h.restore.describeNotes())
		}
	}()
	if err := h.noteNewInstallation(); err != nil {
		return result, err
	}
	for _, step := range h.steps() {
		if err := h.apply(ctx, step); err != nil {
			return result, err
		}
	}

	if h.brief {
		h.printNewAdvice()
		return Result{Brief: true}, nil
	}
	if err := h.printNextSteps(); err != nil || h.Restore == "" {
		return result, err
	}

	result.Restored, err = h.restoreResult()
	return result, err
}

func (h *host) plan(ctx context.Context) error {
	for _, stage := range []func(context.Context) error{
		h.checkHost, h.planDestination, h.checkDestination, h.planRestore, h.checkFormerNodes,
		h.checkKind, h.askNames, h.planSettings, h.planSeal,
		h.checkSettings, h.checkPort, h.checkDatabase, h.checkDatabaseChange,
		h.planPassphrase, h.confirm, h.askPassphrase,
	} {
		if err := stage(ctx); err != nil {
			return err
		}
	}
	return nil
}

// steps returns the steps in a safe order: the backup contains the administrator's new access key,
// and no seal is removed before that backup is verified.
func (h *host) steps() []step {
	var steps []step
	if h.Restore != "" {
		steps = append(steps, step{"old data", h.setDataAside})
	}

	steps = append(steps, step{"seal", h.configureSeal}, step{"settings", h.writeSettings})
	if h.Restore != "" {
		steps = append(steps, step{"restore", h.restoreData})
	}

	steps = append(steps, step{"service", h.startService}, step{"passphrase", h.addPassphrase})
	if h.Admin != "" {
		steps = append(steps, step{"administrator", h.handOver})
	}

	if h.limitsBackups() {
		steps = append(steps, step{"retention", h.limitBackups})
	}

	if h.destination.unusable != nil {
		return append(steps, step{"backup", skipBackups})
	}

	steps = append(steps, step{"backup", h.backUp}, step{"backup timer", h.startTimer})
	if h.seal.exposed != "" {
		steps = append(steps, step{"old seal", h.retireSeal})
	}
	return append(steps, step{"continuous", h.startContinuous})
}

func (h *host) apply(ctx context.Context, s step) error {
	if err := h.reload(ctx); err != nil {
		return err
	}

	change, err := s.run(ctx)
	h.Progress("", 0)
	if reason, ok := errors.AsType[skipped](err); ok {
		h.printf("· %-14s skipped: %s\n", s.name, reason)
		return nil
	}
	if err != nil {
		if _, ok := errors.AsType[*Error](err); !ok {
			err = &Error{err, "fix the cause and repeat the command; it continues at this step"}
		}
		return fmt.Errorf("setup step %q: %w", s.name, err)
	}

	if change != "" {
		h.printf("✓ %-14s %s\n", s.name, change)
	} else if !h.brief {
		h.printf("· %-14s done already\n", s.name)
	}
	return nil
}

// reload reads the service's current state and configuration.
func (h *host) reload(ctx context.Context) (err error) {
	unit := systemd.SingleHost
	if h.Node {
		unit = systemd.Node
	}

	h.service, err = systemd.Find(ctx, h.Schema, unit)
	if err == nil && h.backupEnvironment == nil {
		h.backupEnvironment, err = h.service.Backup.FullEnvironment(ctx)
	}
	return err
}

// printf ignores errors, because a closed terminal is no reason to leave the host half configured.
func (h *host) printf(format string, args ...any) {
	_, _ = io.WriteString(h.Out, terminal.VisibleLines(fmt.Sprintf(format, args...)))
}

// warn adds a warning to the plan.
func (h *host) warn(format string, args ...any) {
	h.warnings = append(h.warnings, fmt.Sprintf(format, args...))
}
