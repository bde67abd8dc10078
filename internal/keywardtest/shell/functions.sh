fails() {
	local _want= _status=0
	if [[ $1 =~ ^[1-9][0-9]*$ ]]; then _want=$1; shift; fi
	"$@" || _status=$?

	if [[ $_want ]]; then
		if ((_status == _want)); then return 0; fi
	elif ((_status == 1 || _status > 2 && _status < 124 || _status == 128 || _status > 192)); then
		return 0
	fi

	# The caller may have redirected either stream to a file.
	echo "fails: unexpected status $_status: $*"
	echo "fails: unexpected status $_status: $*" >&2
	exit 1
}
