# Shell functions and variables for the drills in docs/testing/failure-scenarios.md. Source this file in bash or zsh.
# It is for test installations only. In a real outage, see docs/troubleshooting/key-stores.md.
#
#   KEY_STORE  the name or ID of the key store to use; required if there are several CloudHSM key stores
#   NO_KEY=1   do not create a test key


# await WHAT COMMAND ... repeats a command as long as its exit status is 1. It shows WHAT and the elapsed time. It gives up after
# two minutes, or when the command fails with another status.
await() {
  local what=$1 began=$SECONDS outcome=1 waited
  shift
  while :; do
    "$@"
    outcome=$?
    waited=$((SECONDS - began))
    if [ $outcome != 1 ]; then
      break
    elif [ $waited -ge 120 ]; then
      printf '\r\033[Kgave up after %s s: %s\n' $waited "$what" >&2
      return 1
    fi
    printf '\r\033[K... %s: %s s' "$what" $waited >&2
    sleep 0.5
  done
  printf '\r\033[K' >&2
  return $outcome
}

# connection prints the state of the key store, and the error code of a failed connection or "-".
connection() {
  aws kms describe-custom-key-stores --custom-key-store-id "$STORE" --output text \
    --query 'CustomKeyStores[0].join(`" "`, [ConnectionState, ConnectionErrorCode || `"-"`])'
}

# settled waits until the key store is neither connecting nor disconnecting, then prints what connection prints.
settled() {
  case $(connection) in
  CONNECTING*) keyward wait key-store "$STORE" --timeout 2m > /dev/null 2>&1 || true ;; # drills expect FAILED
  DISCONNECTING*) keyward wait key-store "$STORE" --timeout 2m --state DISCONNECTED > /dev/null || return ;;
  esac
  CONNECTION=$(connection) && echo "$CONNECTION" && [[ $CONNECTION != *CONNECTING* ]]
}

connect() { aws kms connect-custom-key-store --custom-key-store-id "${STORE:?}" && settled; }
disconnect() { aws kms disconnect-custom-key-store --custom-key-store-id "${STORE:?}" && settled; }

# cluster QUERY prints part of the cluster's description.
cluster() { aws cloudhsmv2 describe-clusters --filters "clusterIds=${CLUSTER:?}" --query "Clusters[0].$1" --output text; }

# hsms COUNT waits until no HSM is being created or deleted, and at least COUNT are active.
hsms() { keyward wait hsms "${CLUSTER:?}" --active "$1" --timeout 2m > /dev/null; }

# as_admin COMMAND ... and as_kmsuser PASSWORD COMMAND ... run CloudHSM CLI with that login.
as_admin() {
  CLOUDHSM_ROLE=admin CLOUDHSM_PIN="admin:${ADMIN:?set it to the HSM admin password}" \
    keyward cloudhsm-cli --cluster-id "${CLUSTER:?}" "$@"
}
as_kmsuser() {
  CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN="kmsuser:$1" keyward cloudhsm-cli --cluster-id "${CLUSTER:?}" "${@:2}"
}

# decrypts decrypts cipher.bin.
decrypts() {
  local plaintext
  plaintext=$(aws kms decrypt --ciphertext-blob fileb://cipher.bin --query Plaintext --output text) || return
  echo "$plaintext" | base64 -d
}

# recovers waits until cipher.bin can be decrypted again. If that takes too long, it shows the error.
recovers() {
  if await 'cipher.bin cannot be decrypted yet' is_decrypted; then
    echo "$PLAINTEXT"
  else
    decrypts
  fi
}
is_decrypted() { PLAINTEXT=$(decrypts 2> /dev/null) || return 1; }

# select_store sets STORE and CLUSTER. Drills are destructive, so it never chooses between key stores.
select_store() {
  local stores id cluster name matches=0
  stores=$(aws kms describe-custom-key-stores --output text \
    --query 'CustomKeyStores[?CloudHsmClusterId].[CustomKeyStoreId, CloudHsmClusterId, CustomKeyStoreName]') || return
  if [ -z "$stores" ]; then
    echo 'There is no CloudHSM key store in this account and Region.' >&2
    return 1
  fi

  while read -r id cluster name; do
    case ${KEY_STORE-} in
    '' | "$id" | "$name")
      STORE=$id
      CLUSTER=$cluster
      matches=$((matches + 1))
      ;;
    esac
  done <<< "$stores"

  if [ $matches != 1 ]; then
    unset STORE CLUSTER
    printf 'Set KEY_STORE to the name or ID of the key store to break, and load this file again:\n%s\n' "$stores" >&2
    return 1
  fi
}

# find_admin_password sets ADMIN from the directory with the key store's CA certificate, which survives renames and
# cluster restores.
find_admin_password() {
  local anchor file
  anchor=$(aws kms describe-custom-key-stores --custom-key-store-id "$STORE" --output text \
    --query 'CustomKeyStores[0].TrustAnchorCertificate') || return

  while read -r file; do
    if [ -n "$file" ] && [ "$(cat "${file%/*}/customerCA.crt")" = "$anchor" ]; then
      ADMIN=$(cat "$file")
      return
    fi
  done <<< "$(find "$KEYWARD_DATA/" -maxdepth 3 -name admin-password)"

  echo "The data directory does not contain the admin password of $CLUSTER. Set ADMIN to it." >&2
}

# prepare sets the variables, and encrypts cipher.bin under a new key unless an earlier call has.
prepare() {
  unset STORE CLUSTER ADMIN KEY
  if [ -z "${KEYWARD_DATA-}" ]; then
    echo "First load the installation's environment: source rehearsal/env" >&2
    return 1
  elif ! command -v keyward > /dev/null; then
    echo 'keyward is not on your PATH. In the directory that contains it, run: export PATH="$PWD:$PATH"' >&2
    return 1
  fi

  export AWS_PAGER= # print long responses instead of opening a pager
  local state
  select_store && find_admin_password && state=$(connection) || return

  if [ -e cipher.bin ] && grep -qs "^$STORE " key.txt; then
    KEY=$(cut -d ' ' -f 2 key.txt)
  fi

  if [ "$state" != 'CONNECTED -' ]; then
    echo "The key store is ${state% -}. Before the next drill, repair it and load this file again." >&2
  elif [ -z "${KEY-}" ] && [ -z "${NO_KEY-}" ]; then
    make_key
  fi
}

make_key() {
  KEY=$(aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id "$STORE" --query KeyMetadata.KeyId --output text) || return
  echo 'attack at dawn' > plain.txt
  aws kms encrypt --key-id "$KEY" --plaintext fileb://plain.txt --query CiphertextBlob --output text > cipher.txt || return
  base64 -d < cipher.txt > cipher.bin
  echo "$STORE $KEY" > key.txt
}
prepare
