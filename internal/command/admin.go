package command

// adminCommand is `keyward admin …`.
type adminCommand struct {
	CreateStore CreateKeyStore  `cmd:"" group:"hsms" name:"create-key-store" help:"Create a CloudHSM key store and its HSM cluster."`
	Machines    MachinesCommand `cmd:"" group:"hsms" help:"List the HSM hosts of a multi-node installation."`
	Copies      CopiesCommand   `cmd:"" group:"hsms" help:"List cluster backups and checkpoints, with key counts."`

	Ready             ReadyCommand      `cmd:"" group:"repair" help:"Exit with status 0 if keyward is ready for requests."`
	ForgetMachine     ForgetMachine     `cmd:"" group:"repair" help:"Remove a lost HSM host and recreate its HSMs elsewhere."`
	AcceptLoss        AcceptLoss        `cmd:"" group:"repair" help:"Allow an HSM to start despite unrecoverable data loss."`
	AcceptExternalKey AcceptExternalKey `cmd:"" group:"repair" help:"Resume encryption after an external key was replaced."`
	RestoreKeys       RestoreKeys       `cmd:"" group:"repair" help:"Restore lost or corrupted keys from backups."`
	Records           RecordsCommand    `cmd:"" group:"repair" help:"Find and fix records that fail their integrity check."`
	LostChanges       LostChanges       `cmd:"" group:"repair" help:"List or acknowledge changes lost in a database failover."`

	CreateAccount CreateAccount  `cmd:"" group:"accounts" help:"Create an account with an IAM user named \"admin\"."`
	ListAccounts  ListAccounts   `cmd:"" group:"accounts" help:"List the accounts."`
	SignIn        SignInCommand  `cmd:"" group:"accounts" name:"sign-in" help:"Configure single sign-on with your identity provider."`
	IssuerCA      IssuerCA       `cmd:"" group:"accounts" name:"issuer-ca" help:"Trust an identity provider's private CA."`
	EnclaveRoots  EnclaveRoots   `cmd:"" group:"accounts" help:"Show or set the trusted root CAs for Nitro Enclaves."`
	Seed          SeedCommand    `cmd:"" group:"accounts" help:"Create the keys, users and roles defined in a seed file."`
	SeedSchema    SeedSchema     `cmd:"" group:"accounts" help:"Print the JSON Schema for seed files."`
	Explain       ExplainCommand `cmd:"" group:"accounts" help:"Explain why a request would be allowed or denied."`
	Key           KeyCommand     `cmd:"" group:"accounts" help:"Show who can use a KMS key, and who has used it."`
	HandOver      HandOver       `cmd:"" group:"accounts" name:"hand-over" help:"Replace the initial access key with your own admin user."`
	Recover       RecoverCommand `cmd:"" group:"accounts" help:"Create a root user access key if you are locked out."`
	Env           EnvCommand     `cmd:"" group:"accounts" help:"Print the variables of an env file for a shell."`

	Backup    BackupCommand   `cmd:"" group:"backup" help:"Back up a running installation to an encrypted file."`
	Restore   RestoreCommand  `cmd:"" group:"backup" help:"Restore or verify a backup."`
	RootKey   RestoreRootKey  `cmd:"" group:"backup" name:"restore-root-key" help:"Restore only a lost or outdated root key."`
	Reopen    ReopenCommand   `cmd:"" group:"backup" help:"Accept requests again after \"admin backup --close\"."`
	Where     WhereCommand    `cmd:"" group:"backup" help:"Show where copies of a key remain, and until when."`
	Elsewhere BackupElsewhere `cmd:"" group:"backup" name:"backup-elsewhere" help:"Turn off warnings about missing backups."`

	Seal          SealCommand    `cmd:"" group:"seals" help:"Manage what unlocks the root key, such as a TPM."`
	RotateRootKey RotateRootKey  `cmd:"" group:"seals" help:"Rotate the root key, which encrypts all stored secrets."`
	Replace       ReplaceSecrets `cmd:"" group:"seals" name:"replace-secrets" help:"Replace TLS and audit log keys, and revoke all sessions."`

	Trail    TrailCommand    `cmd:"" group:"trail" help:"Stream, verify, upload or repair the audit log."`
	HsmAudit HSMAuditCommand `cmd:"" group:"trail" help:"Print an HSM's audit log of management commands."`
}
