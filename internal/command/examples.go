package command

// examples holds the shell examples that end the help of the most common commands.
var examples = map[string]string{
	"dev": `
# Run tests against a new KMS
keyward dev -- make test

# Keep a server running, with the credentials test/test
keyward dev

# Pick a free port, and create the keys in a seed file
keyward dev --listen 127.0.0.1:0 --seed seed.yaml

# Use the address and account of LocalStack
keyward dev --listen 127.0.0.1:4566 --account 000000000000
`,

	"up": `
# Start a local installation in ./keyward-data
keyward up

# Start an installation for drills
keyward up --dev --data rehearsal

# Accept remote clients over TLS
keyward up --listen 0.0.0.0:4766 --tls-self-signed --tls-name kms.example.com
`,

	"serve": `
# Start a node on a local PostgreSQL database
keyward serve --database postgres:///keyward --seal-key seal.key

# Validate a configuration file without starting the node
keyward serve --config node.yaml --check
`,

	"setup": `
# As root, configure the service and create your administrator
keyward setup --name kms.example.com --admin alice

# As root, restore the service from its latest backup
keyward setup --restore /var/backups/keyward

# As root, replace a lost or exposed recovery passphrase
keyward setup --change-passphrase
`,

	"console": `
# Print a sign-in link
keyward console

# Open the console in your browser
keyward console --open
`,

	"admin key list": `
# Export the keys of all accounts for an audit
keyward admin key list --all --access --csv

# Find keys that may no longer be needed
keyward admin key list --unused-days 90
`,

	"admin key set-format": `
# Show which keys would be switched
keyward admin key set-format aws --all --dry-run

# Switch one key back to shorter ciphertexts
keyward admin key set-format compact alias/billing
`,

	"doctor": `
# Check the installation and all key stores
keyward doctor

# Find out why requests for a key fail
keyward doctor --key alias/billing

# Repair a key store, confirming each step
keyward doctor --key-store Payments --fix

# Check production readiness
keyward doctor --production
`,

	"key-store": `
# Connect a key store after fixing its network
keyward key-store connect Payments

# See how a locked kmsuser would be repaired
keyward key-store reset-password Payments --dry-run

# List the keys in the HSMs as kmsuser
keyward key-store exec Payments -- key list
`,

	"login": `
# Sign in with your browser
keyward login https://kms.example.com

# Sign in from a host that has no browser
keyward login https://kms.example.com --remote
`,

	"admin backup": `
# As root, back up the installed service and verify the file
keyward admin backup

# Back up to a directory, and keep the latest 14 backups
keyward admin backup --to /mnt/backups --passphrase-file passphrase --keep 14
`,

	"admin restore": `
# Verify the latest backup in a directory
keyward admin restore /mnt/backups --check

# Restore a backup to a new data directory
keyward admin restore backup.kwb --data restored --passphrase-file passphrase
`,

	"admin create-key-store": `
# Create a key store with three HSMs, and save its credentials in ./payments
keyward admin create-key-store Payments --hsms 3 --to payments
`,

	"admin explain": `
# Check whether a role can decrypt with a key
keyward admin explain --action kms:Decrypt --key alias/billing \
  --principal arn:aws:iam::111122223333:role/app
`,
}
