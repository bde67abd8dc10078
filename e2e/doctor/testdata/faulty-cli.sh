#!/bin/bash
# Wraps CloudHSM CLI. The words in the file "faults" beside it select what goes wrong. They stand
# for conditions that a test cannot bring about while KMS is logged in, or not at the right moment.
faults=$(dirname "$0")/faults
has() { grep -qw "$1" "$faults"; }
fail() { echo '{"error_code": 1, "data": "Connection lost"}'; exit 1; }
user() { echo "(.data.users[] | select(.username == \"$1\"))"; }

filter=.
case "$1 $2 $3" in
'user list '*)
  has locked && filter="$(user kmsuser).locked = \"inconsistent\""
  has mfa && filter="$filter | $(user admin).mfa = [{}]"
  ;;
'quorum token-sign list-quorum-values')
  has quorum && filter='.data.user = 2'
  ;;
'user change-password '*)
  if has change-fails; then fail; fi
  response=$(keyward cloudhsm-cli "$@") || { echo "$response"; exit 1; }
  sed -i 's/locked//' "$faults"
  has interrupt && kill -INT $PPID && exit 130
  if has response-lost; then fail; fi
  exec echo "$response"
  ;;
esac

[ "$filter" = . ] && exec keyward cloudhsm-cli "$@"
keyward cloudhsm-cli "$@" | jq "$filter"
