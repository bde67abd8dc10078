# Functions for a cluster that requires client certificates. Each archive has its own copy of this file, beside the files that it names.

stranger() { keyward cloudhsm-cli --cluster-id "$(cat cluster)" --hsm-ca-cert customerCA.crt "$@"; }
cli() { stranger --client-cert-hsm-tls-file client.crt --client-key-hsm-tls-file client.key "$@"; }

# login ROLE USER chooses the user of later commands.
login() { export CLOUDHSM_ROLE=$1 CLOUDHSM_PIN=$2:password1; }

# prove USER FILE signs the tokens of a registration or a login.
prove() {
	for n in $(jq '.tokens | keys[]' "$2"); do
		signature=$(jq -r ".tokens[$n].unsigned" "$2" | base64 -d | openssl pkeyutl -sign -inkey "$1.key" -pkeyopt digest:sha256 | base64 -w0)
		jq --arg s "$signature" ".tokens[$n].signed = \$s" "$2" >signed
		mv signed "$2"
	done
}

# approve USER adds a signature to the quorum token in the file "token".
approve() {
	signature=$(jq -r .approval_data token | base64 -d | openssl dgst -sha256 -sign "$1.key" | base64 -w0)
	jq --arg u "$1" --arg r "$CLOUDHSM_ROLE" --arg s "$signature" '.signatures += [{username: $u, role: $r, signature: $s}]' token >signed
	mv signed token
}

# with_mfa USER BEFORE AFTER types BEFORE into the interactive shell, signs the file "tokens" when the shell asks for it, and types AFTER.
with_mfa() {
	mkfifo keys prompts
	(unset CLOUDHSM_ROLE CLOUDHSM_PIN; cli interactive <keys 2>prompts) &
	exec 3>keys 4<prompts
	echo "$2" >&3
	until [[ ${prompt-} = *'Enter signed token file path'* ]]; do read -r -t 120 prompt <&4; done
	prove "$1" tokens
	printf '\n%s\n' "$3" >&3
	exec 3>&-
	cat <&4 >&2
	wait $!
	rm keys prompts tokens
}
