//go:build long

package nodes

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestNodesShareTheirCA lets three nodes race for the creation of the CA, and for its replacement.
func TestNodesShareTheirCA(t *testing.T) {
	t.Parallel()
	plain := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]

	plain.Shell(t.TempDir(), `
		trap 'kill $(jobs -p); wait' EXIT
		await() { timeout 60 bash -c "until $1; do sleep 0.1; done"; }
		for node in a b c; do
			keyward serve --database "$DATABASE" --seal-key "$SEAL_KEY" --listen 127.0.0.1:0 --drain 0s \
				--tls-self-signed --tls-name kms.example.com --endpoint-dir $node >$node.log &
		done

		call_all() {
			for node in a b c; do
				await "grep -q ready $node.log"
				(source $node/node.env; AWS_CA_BUNDLE=a/endpoint.crt keyward admin list-accounts)
			done
		}
		call_all

		cp a/endpoint.crt old.crt
		for node in b c; do cmp old.crt $node/endpoint.crt; done
		keyward admin rotate-root-key --database "$DATABASE" --seal-key "$SEAL_KEY"
		keyward admin replace-secrets
		for node in a b c; do await "cmp -s old.crt $node/endpoint.crt; test \$? = 1"; done
		call_all

		# A former data directory with the same endpoint must not override the shell's CA.
		mkdir old; sed "s,AWS_CA_BUNDLE=.*,AWS_CA_BUNDLE=$PWD/old.crt," a/node.env >old/env
		(source a/node.env; KEYWARD_DATA=old keyward admin list-accounts)

		unset KEYWARD_DATA ${!AWS_ENDPOINT_@}
		back_up() { KEYWARD_ENDPOINT_DIR=b keyward admin backup --database "$DATABASE" --seal-key "$SEAL_KEY" "$@"; }
		back_up --to .

		# Not even root can create files in /proc.
		fails back_up --close --to /proc/move.kwb
		call_all

		cp old.crt b/endpoint.crt
		fails back_up --to . 2>said
		grep x509 said`, "")
}
