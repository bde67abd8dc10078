package command

import (
	"keyward/internal/command/access"
	"keyward/internal/command/backups"
	"keyward/internal/command/doctor"
	"keyward/internal/command/hsms"
	"keyward/internal/command/seals"
	"keyward/internal/command/servers"
	"keyward/internal/command/trail"
	"keyward/internal/command/xks"
)

// adminCommand is `keyward admin …`.
type adminCommand struct {
	CreateStore   hsms.CreateKeyStore `cmd:"" group:"hsms" name:"create-key-store" help:"Create a CloudHSM key store and its HSM cluster."`
	HSMHosts      hsms.HSMHosts       `cmd:"" group:"hsms" name:"hsm-hosts" help:"List the HSM hosts of a multi-node installation."`
	ClusterCopies hsms.ClusterCopies  `cmd:"" group:"hsms" help:"List cluster backups and checkpoints, with key counts."`

	Ready             doctor.ReadyCommand   `cmd:"" group:"repair" help:"Exit with status 0 if keyward is ready for requests."`
	RemoveHSMHost     hsms.RemoveHSMHost    `cmd:"" group:"repair" name:"remove-hsm-host" help:"Remove a lost HSM host and recreate its HSMs elsewhere."`
	AcceptLoss        hsms.AcceptLoss       `cmd:"" group:"repair" help:"Allow an HSM to start despite unrecoverable data loss."`
	AcceptExternalKey xks.AcceptExternalKey `cmd:"" group:"repair" help:"Resume encryption after an external key was replaced."`
	RestoreKeys       backups.RestoreKeys   `cmd:"" group:"repair" help:"Restore lost or corrupted keys from backups."`
	Records           seals.RecordsCommand  `cmd:"" group:"repair" help:"Find and fix records that fail their integrity check."`
	LostChanges       doctor.LostChanges    `cmd:"" group:"repair" help:"List or acknowledge changes lost in a database failover."`

	CreateAccount access.CreateAccount  `cmd:"" group:"accounts" help:"Create an account with an IAM user named \"admin\"."`
	ListAccounts  access.ListAccounts   `cmd:"" group:"accounts" help:"List the accounts."`
	ReopenAccount access.ReopenAccount  `cmd:"" group:"accounts" help:"Reopen a closed account."`
	SignIn        access.SignInCommand  `cmd:"" group:"accounts" name:"sign-in" help:"Configure single sign-on with your identity provider."`
	IssuerCA      access.IssuerCA       `cmd:"" group:"accounts" name:"issuer-ca" help:"Trust an identity provider's private CA."`
	EnclaveRoots  access.EnclaveRoots   `cmd:"" group:"accounts" help:"Show or set the trusted root CAs for Nitro Enclaves."`
	Seed          access.SeedCommand    `cmd:"" group:"accounts" help:"Create the keys, users and roles defined in a seed file."`
	MarkAsTest    servers.MarkAsTest    `cmd:"" group:"accounts" help:"Permanently mark an installation as a test installation."`
	SeedSchema    access.SeedSchema     `cmd:"" group:"accounts" help:"Print the JSON Schema for seed files."`
	Explain       access.ExplainCommand `cmd:"" group:"accounts" help:"Explain why a request would be allowed or denied."`
	Key           access.KeyCommand     `cmd:"" group:"accounts" help:"List KMS keys, show their users, or change policy or format."`
	TransferAdmin access.TransferAdmin  `cmd:"" group:"accounts" help:"Replace the initial access key with your own admin user."`
	OpenSession   access.OpenSession    `cmd:"" group:"accounts" help:"Use a seal to work in another account for an hour."`
	Recover       access.RecoverCommand `cmd:"" group:"accounts" help:"Create a root user access key if you are locked out."`
	Env           access.EnvCommand     `cmd:"" group:"accounts" help:"Print the variables of an env file for a shell."`

	Backup             backups.BackupCommand      `cmd:"" group:"backup" help:"Back up a running installation to an encrypted file."`
	Restore            backups.RestoreCommand     `cmd:"" group:"backup" help:"Restore or verify a backup."`
	RootKey            seals.RestoreRootKey       `cmd:"" group:"backup" name:"restore-root-key" help:"Restore only a lost or outdated root key."`
	Reopen             backups.ReopenCommand      `cmd:"" group:"backup" help:"Accept requests again after \"admin backup --close\"."`
	LocateKey          backups.LocateKey          `cmd:"" group:"backup" help:"Show where copies of a key remain, and until when."`
	MuteBackupWarnings backups.MuteBackupWarnings `cmd:"" group:"backup" help:"Turn off warnings about missing backups."`

	Seal          seals.SealCommand    `cmd:"" group:"seals" help:"Manage what unlocks the root key, such as a TPM."`
	RotateRootKey seals.RotateRootKey  `cmd:"" group:"seals" help:"Rotate the root key, which encrypts all stored secrets."`
	Replace       seals.ReplaceSecrets `cmd:"" group:"seals" name:"replace-secrets" help:"Replace TLS and audit log keys, and revoke all sessions."`

	Trail    trail.Command         `cmd:"" group:"trail" help:"Stream, verify, upload or repair the audit log."`
	HsmAudit trail.HSMAuditCommand `cmd:"" group:"trail" help:"Print an HSM's audit log of management commands."`
}
