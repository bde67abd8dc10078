package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// adminCommand is `keyward admin …`.
type adminCommand struct {
	CreateStore createKeyStore  `cmd:"" group:"hsms" name:"create-key-store" help:"Create a CloudHSM key store and its HSM cluster."`
	Machines    machinesCommand `cmd:"" group:"hsms" help:"List the HSM hosts of a multi-node installation."`
	Copies      copiesCommand   `cmd:"" group:"hsms" help:"List cluster backups and checkpoints, with key counts."`

	Ready             readyCommand      `cmd:"" group:"repair" help:"Exit with status 0 if keyward is ready for requests."`
	ForgetMachine     forgetMachine     `cmd:"" group:"repair" help:"Remove a lost HSM host and recreate its HSMs elsewhere."`
	AcceptLoss        acceptLoss        `cmd:"" group:"repair" help:"Allow an HSM to start despite unrecoverable data loss."`
	AcceptExternalKey acceptExternalKey `cmd:"" group:"repair" help:"Resume encryption after an external key was replaced."`
	RestoreKeys       restoreKeys       `cmd:"" group:"repair" help:"Restore lost or corrupted keys from backups."`
	Records           recordsCommand    `cmd:"" group:"repair" help:"Find and fix records that fail their integrity check."`
	LostChanges       lostChanges       `cmd:"" group:"repair" help:"List or acknowledge changes lost in a database failover."`

	CreateAccount createAccount  `cmd:"" group:"accounts" help:"Create an account with an IAM user named \"admin\"."`
	ListAccounts  listAccounts   `cmd:"" group:"accounts" help:"List the accounts."`
	SignIn        signInCommand  `cmd:"" group:"accounts" name:"sign-in" help:"Configure single sign-on with your identity provider."`
	IssuerCA      issuerCA       `cmd:"" group:"accounts" name:"issuer-ca" help:"Trust an identity provider's private CA."`
	EnclaveRoots  enclaveRoots   `cmd:"" group:"accounts" help:"Show or set the trusted root CAs for Nitro Enclaves."`
	Seed          seedCommand    `cmd:"" group:"accounts" help:"Create the keys, users and roles defined in a seed file."`
	SeedSchema    seedSchema     `cmd:"" group:"accounts" help:"Print the JSON Schema for seed files."`
	Explain       explainCommand `cmd:"" group:"accounts" help:"Explain why a request would be allowed or denied."`
	Key           keyCommand     `cmd:"" group:"accounts" help:"Show who can use a KMS key, and who has used it."`
	HandOver      handOver       `cmd:"" group:"accounts" name:"hand-over" help:"Replace the initial access key with your own admin user."`
	Recover       recoverCommand `cmd:"" group:"accounts" help:"Create a root user access key if you are locked out."`
	Env           envCommand     `cmd:"" group:"accounts" help:"Print the variables of an env file for a shell."`

	Backup    backupCommand   `cmd:"" group:"backup" help:"Back up a running installation to an encrypted file."`
	Restore   restoreCommand  `cmd:"" group:"backup" help:"Restore or verify a backup."`
	RootKey   restoreRootKey  `cmd:"" group:"backup" name:"restore-root-key" help:"Restore only a lost or outdated root key."`
	Reopen    reopenCommand   `cmd:"" group:"backup" help:"Accept requests again after \"admin backup --close\"."`
	Where     whereCommand    `cmd:"" group:"backup" help:"Show where copies of a key remain, and until when."`
	Elsewhere backupElsewhere `cmd:"" group:"backup" name:"backup-elsewhere" help:"Turn off warnings about missing backups."`

	Seal          sealCommand    `cmd:"" group:"seals" help:"Manage what unlocks the root key, such as a TPM."`
	RotateRootKey rotateRootKey  `cmd:"" group:"seals" help:"Rotate the root key, which encrypts all stored secrets."`
	Replace       replaceSecrets `cmd:"" group:"seals" name:"replace-secrets" help:"Replace TLS and audit log keys, and revoke all sessions."`

	Trail    trailCommand    `cmd:"" group:"trail" help:"Stream, verify, upload or repair the audit log."`
	HsmAudit hsmAuditCommand `cmd:"" group:"trail" help:"Print an HSM's audit log of management commands."`
}

// trailCommand is `keyward admin trail …`.
type trailCommand struct {
	Follow  trailFollow  `cmd:"" help:"Stream audit events as JSON lines, for example to a SIEM."`
	Verify  trailVerify  `cmd:"" help:"Verify that no log file or event was removed, modified, reordered or added."`
	Deliver trailDeliver `cmd:"" help:"Write pending audit events to the log files immediately."`
	Repair  trailRepair  `cmd:"" help:"Remove corrupted audit events from the database so that log delivery can resume."`
	Remove  trailRemove  `cmd:"" help:"Delete old audit events and log files to free disk space."`
	Keys    trailKeys    `cmd:"" help:"Print the public keys for verifying audit log digests."`
	Upload  trailUpload  `cmd:"" help:"Upload new audit log files to S3 or S3-compatible storage."`
}

type trailVerify struct {
	trailDatabase
	Trail string `help:"The audit log directory, as passed to \"serve --trail\"." absent:"trail in the data directory" placeholder:"DIR"`
	From  string `help:"Verify only digests that end at or after this time, such as 2026-01-02T15:04:05Z." placeholder:"TIME"`
	To    string `help:"Verify only digests that begin at or before this time." placeholder:"TIME"`
	Keys  string `help:"Verify with the public keys in this file, exported earlier with \"admin trail keys\"." placeholder:"FILE"`
	jsonFlag
	sealFlags
}

// trailDatabase says which installation has delivered the files.
type trailDatabase struct {
	Data     string `help:"The data directory." default:"./keyward-data" env:"KEYWARD_DATA" placeholder:"DIR"`
	Database string `help:"Use this PostgreSQL database instead of a data directory, for a multi-node installation." placeholder:"URL"`
	databaseFromEnv
}

// sealFlags name what unlocks the root key. They have the fields of installation.SealConfig.
type sealFlags struct {
	SealKey            string `group:"seals" help:"The key file that unlocks the root key. Keep it on a different disk than the data." absent:"seal.key in a single host's data directory; none on nodes" placeholder:"FILE" setting:"seal secret-file unportable"`
	SealPassphraseFile string `group:"seals" help:"Unlock the root key with the passphrase in this file. Alternatively, set KEYWARD_SEAL_PASSPHRASE." placeholder:"FILE" setting:"seal secret-file unportable"`
	Seal               string `group:"seals" help:"The hardware or KMS key that unlocks the root key. For the host's TPM, specify tpm or tpm:PATH. For a PKCS #11 device, specify a pkcs11: URI. For a KMS key in AWS or another keyward installation, specify aws-kms:ARN." placeholder:"URI" setting:"seal unportable"`
}

func (f sealFlags) config() installation.SealConfig { return installation.SealConfig(f) }

// commandFor returns a command of keyward with this seal, for a data directory or, if data is "", a database.
func (f sealFlags) commandFor(data string, words ...string) string {
	words = append([]string{"keyward"}, words...)
	for _, flag := range [][]string{{"--data", data}, {"--seal-key", f.SealKey}, {"--seal-passphrase-file", f.SealPassphraseFile}, {"--seal", f.Seal}} {
		if flag[1] != "" {
			words = append(words, flag...)
		}
	}
	if data == "" {
		return terminal.Command(words...) + " --database URL" // which may contain a password
	}
	return terminal.Command(words...)
}

type trailDeliver struct{ installationFlags }

type trailKeys struct {
	trailDatabase
	sealFlags
}

// sealHint follows errors about the root key.
const sealHint = "to unlock the root key, specify the seal that keyward starts with: " +
	"use --seal-key FILE, --seal-passphrase-file FILE or --seal URI"

// Needs implements Command.
func (*trailVerify) Needs() Needs { return Needs{OpensData: true} }

// Run prints every finding, a line each, and a summary. Findings and signatures that prove nothing make the exit status 1.
func (c *trailVerify) Run(ctx context.Context, env TargetEnv) error {
	from, err := parseInstant(c.From)
	if err != nil {
		return err
	}
	to, err := parseInstant(c.To)
	if err != nil {
		return err
	}
	if c.Database != "" && c.Trail == "" {
		return hinted{errors.New("--database requires --trail to specify the audit log directory"), "keyward admin trail verify --database URL --trail DIR"}
	}
	files := installation.TrailFiles{
		Config: installation.Config{Data: c.Data, Database: c.Database, SealConfig: c.config(), Progress: commandProgress(env.Stderr).begin},
		Trail:  c.Trail, Keys: c.Keys, From: from, To: to,
	}
	report, err := installation.VerifyTrail(ctx, files)
	if errors.Is(err, os.ErrNotExist) {
		return hinted{err, "keyward admin trail verify --data DIR"}
	}
	if err != nil {
		return err
	}
	env.record(object{
		"verdict": verdict(report), "findings": report.Findings, "repairs": report.Repairs,
		"digests": report.Digests, "logFiles": report.Logs, "undigestedLogFiles": report.Undigested, "events": report.Records,
		"removedBefore": report.RemovedBefore, "removedDigests": report.Removed.Digests, "removedLogFiles": report.Removed.Logs,
	})
	var text strings.Builder
	for _, f := range report.Findings {
		fmt.Fprintf(&text, "%s: %s\n", filepath.Join(files.Dir(), f.Path), f.What)
	}
	for _, r := range report.Repairs {
		cause := "corrupted events removed"
		if strings.HasPrefix(r.Missing[0], backup.NotBackedUp) { // corruption would be listed first
			cause = "restored"
		}
		fmt.Fprintf(&text, "%s at %s: %s\n", cause, r.Time, terminal.Visible(strings.Join(r.Missing, "; ")))
	}
	if before := report.RemovedBefore; !before.IsZero() {
		fmt.Fprintf(&text, "removed by admin trail remove: the events before %s\n", before.Format(time.RFC3339))
	}
	if r := report.Removed; r.Digests > 0 {
		cause := "removed by --trail-days"
		if r.Restored {
			cause = "not in the restored backup, or " + cause
		}
		fmt.Fprintf(&text, "%s: %d digests and %d log files, with events from %s to %s\n",
			cause, r.Digests, r.Logs, r.Oldest.Format(time.RFC3339), r.Newest.Format(time.RFC3339))
	}
	fmt.Fprintf(&text, "%d digests, %d log files (%d not in a digest yet), %d events: %s\n",
		report.Digests, report.Logs, report.Undigested, report.Records, verdict(report))
	_, err = fmt.Fprint(env.Stdout, text.String())
	switch {
	case err != nil:
		return err
	case report.Unproven != nil:
		return hinted{report.Unproven, sealHint + "; or pass previously exported public keys with --keys FILE"}
	case len(report.Findings) > 0:
		return exitStatus(1)
	default:
		return nil
	}
}

func verdict(r installation.TrailReport) string {
	switch findings := len(r.Findings); {
	case findings == 1:
		return "1 finding"
	case findings > 1:
		return fmt.Sprintf("%d findings", findings)
	case r.Unproven != nil:
		return "no findings, signatures unproven"
	case r.Digests == 0:
		return "no findings, but no signature to verify"
	case len(r.Repairs) > 0 || !r.RemovedBefore.IsZero():
		return "valid, but incomplete"
	default:
		return "valid"
	}
}

// parseInstant reads an optional time.
func parseInstant(s string) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return t, fmt.Errorf("invalid time %q: use the format 2026-01-02T15:04:05Z", s)
	}
	return t, nil
}

// Needs implements Command.
func (*trailDeliver) Needs() Needs { return Needs{} }

// Run delivers.
func (c *trailDeliver) Run(ctx context.Context, env TargetEnv) error {
	return c.callOnce(ctx, env, "delivering the audit log", "DeliverTrail", &operator.DeliverTrailInput{}, nil)
}

// Needs implements Command.
func (*trailKeys) Needs() Needs { return Needs{OpensData: true} }

// Run prints the keys.
func (c *trailKeys) Run(ctx context.Context, env TargetEnv) error {
	text, err := installation.TrailKeys(ctx, installation.TrailFiles{
		Config: installation.Config{Data: c.Data, Database: c.Database, SealConfig: c.config(), Progress: commandProgress(env.Stderr).begin},
	})
	if errors.Is(err, installation.ErrUnproven) {
		return hinted{err, sealHint}
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Stdout, "%s\n", text)
	return err
}
