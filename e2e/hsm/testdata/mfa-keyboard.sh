# Starts the interactive shell, and defines what a person does at it and in a second terminal.
rm -f keys prompts
mkfifo keys prompts
keyward cloudhsm-cli --cluster-id "$CLUSTER" interactive <keys 2>prompts &
exec 3>keys 4<prompts

enter() { printf '%s\n' "$@" >&3; }
leave() { exec 3>&-; cat <&4 >/dev/null; wait; }

# sign NAME waits for the token file, and signs its tokens with NAME.key.
sign() {
	until [[ ${prompt-} = *'Enter signed token file path'* ]]; do read -r -t 120 prompt <&4 || exit 1; done
	prompt=
	for token in $(grep '"unsigned"' unsigned-tokens.json | cut -d'"' -f4); do
		echo "$token" >token1.b64
		base64 -d token1.b64 >token1.bin
		openssl pkeyutl -sign -inkey "$1.key" -pkeyopt digest:sha256 -keyform PEM -in token1.bin -out token1.sig.bin
		base64 -w0 token1.sig.bin >token1.sig.b64
		sed -i "0,/\"signed\": \"\"/s||\"signed\": \"$(cat token1.sig.b64)\"|" unsigned-tokens.json
	done
}
