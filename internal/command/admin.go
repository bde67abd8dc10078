package command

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
