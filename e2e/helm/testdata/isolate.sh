# Runs cluster.sh in namespaces and cgroups of its own, and removes the cgroups afterwards.
set -euo pipefail

groups=()
trap 'for group in "${groups[@]}"; do find "$group" -depth -type d -delete; done' EXIT

# The new cgroups are below the current ones, whose limits therefore still apply.
while IFS=: read -r _ controller path; do
	[[ $controller ]] || continue
	group=/sys/fs/cgroup/${controller#name=}$path/keyward-test-$$
	new_cgroup "$group"
	groups+=("$group")
done </proc/self/cgroup

(
	for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
	exec unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child \
		bash "$(dirname "$0")/cluster.sh" "$@"
)
