# Boots systemd in a container with the files of this machine, below a writable layer in DIR/changes.
# Usage, in a mount namespace of its own: boot.sh DIR PACKAGE NETWORK-NAMESPACE. The same DIR boots the same machine again.
set -euo pipefail
dir=$1 package=$2 network=$3
root=$dir/root

if [[ -e $dir/changes ]]; then new=; else new=yes; fi
mkdir --parents "$dir"/{changes,work,root}
mount -t overlay -o "lowerdir=/,upperdir=$dir/changes,workdir=$dir/work" overlay "$root"

prepare() {
	cp "$package" "$root/root/"

	# No other service of this machine starts there, and no policy prevents the package's scripts from starting this one.
	rm -rf "$root"/etc/systemd/system/*.{wants,requires} "$root/usr/sbin/policy-rc.d"
	ln -s /dev/null "$root/etc/systemd/system/getty.target"
	cat >"$root/etc/systemd/system/booted.service" <<-'END'
		[Service]
		Type=oneshot
		ExecStart=echo the machine is running
		StandardOutput=tty
	END
	mkdir "$root/etc/systemd/system/multi-user.target.wants"
	ln -s ../booted.service "$root/etc/systemd/system/multi-user.target.wants/"

	# Installing a package updates the index of manual pages, which takes seconds.
	rm -f "$root/var/lib/man-db/auto-update"

	# Each run of apt would parse the lists of mirrors that the machine cannot reach.
	rm -f "$root"/var/lib/apt/lists/*_dists_*

	# The test sees the log.
	echo 'ForwardToConsole=yes' >>"$root/etc/systemd/journald.conf"
}
if [[ $new ]]; then prepare; fi

# systemd needs cgroups of version 2.
if [[ $(stat --file-system --format=%T /sys/fs/cgroup) != cgroup2fs ]]; then
	mount -t cgroup2 cgroup2 /sys/fs/cgroup
fi

# Machines that shared a cgroup would confuse each other's units. It is removed after the shutdown.
cgroup=$(mktemp --directory "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/keyward.XXXXXX")
({ tail --pid=$$ --sleep-interval=0.2 --follow /dev/null; find "$cgroup" -depth -type d -delete; } &)
echo $$ >"$cgroup/cgroup.procs"

exec systemd-nspawn --directory="$root" --network-namespace-path="$network" --keep-unit --register=no --link-journal=no \
	--boot -- --show-status=no --unit=multi-user.target
