# PID 1 of a Kubernetes cluster with $1 workers, which has no route to the outside. Once the cluster
# is ready, the script prints its PID on the host. Everything ends when standard input closes.
set -euo pipefail
(($$ == 1)) # never mount over the directories of the real host

workers=$1
controllers=$(cut -d: -f2 /proc/self/cgroup)
read -r host_pid _ </proc/self/stat
exec 3>&1 >&2

# Makes the kernel's settings read-only, except for those of this network namespace.
protect_host() {
	mount -t proc proc /proc
	mount -t sysfs -o ro sysfs /sys
	mount -t tmpfs tmpfs /sys/fs/cgroup
	for controller in $controllers; do
		mount --mkdir -t cgroup -o "${controller/name=/none,name=}" cgroup \
			"/sys/fs/cgroup/${controller#name=}"
	done

	mount --bind /proc/sys/net /proc/sys/net
	mount --rbind /proc/sys /proc/sys
	mount -o remount,bind,ro /proc/sys

	# The kubelet insists on these values. It reads them from files, so the kernel keeps its own.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		cover "/proc/sys/${setting%=*}" <<<"${setting#*=}"
	done

	for directory in /run /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done
}

# Replaces a file with standard input, in this mount namespace only.
cover() {
	cat >"state/${1//\//_}"
	mount --bind "state/${1//\//_}" "$1"
}

start_network() {
	ip link add hosts type veth peer name unused
	for link in lo hosts unused; do ip link set $link up; done
	ip address add $HOST_IP/24 dev hosts
	ip route add 198.51.100.0/24 dev hosts
	echo 1 >/proc/sys/net/ipv4/ip_forward
}

start_control_plane() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=CA \
		-days 365 -keyout ca.key -out ca.crt
	certificate host IP:$HOST_IP

	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >state/tokens
	kubectl config set-cluster test --server https://$HOST_IP:6443 --certificate-authority "$PWD/ca.crt"
	kubectl config set-credentials admin --token "$token"
	kubectl config set-context test --cluster test --user admin
	kubectl config use-context test

	daemon etcd etcd --data-dir /run/etcd --unsafe-no-fsync
	daemon api kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $HOST_IP \
		--tls-cert-file host.crt --tls-private-key-file host.key \
		--authorization-mode RBAC --token-auth-file state/tokens \
		--service-cluster-ip-range 198.51.100.0/24 --kubelet-preferred-address-types InternalIP \
		--service-account-issuer test \
		--service-account-key-file host.crt --service-account-signing-key-file host.key
	await kubectl get --raw /readyz

	client=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
	daemon controllers kube-controller-manager "${client[@]}" --flex-volume-plugin-dir /run/plugins
	daemon scheduler kube-scheduler "${client[@]}"
}

start_dns() {
	cat >state/Corefile <<-END
		. {
		  bind $HOST_IP
		  rewrite name kms.example.com keyward.default.svc.cluster.local
		  kubernetes cluster.local . {
		    kubeconfig $KUBECONFIG test
		  }
		}
	END
	daemon dns coredns -conf state/Corefile
	cover /etc/resolv.conf <<<"nameserver $HOST_IP"
}

# Workers share the network, and have their own kubelet, containerd, cgroup and directories.
start_worker() {
	local name=worker$1 address=192.0.2.1$1 home=$PWD/state/worker$1
	mkdir -p "$home"/{run,lib,log,cni}
	ip address add "$address/24" dev hosts
	for controller in $controllers; do new_cgroup "/sys/fs/cgroup/${controller#name=}/$name"; done

	cat >"$home/cni/pods.conflist" <<-END
		{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam":
		  {"type": "host-local", "subnet": "10.244.$1.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
	END
	cat >"$home/containerd.toml" <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		grpc.address = "$home/containerd.sock"
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni = { bin_dir = "/usr/lib/cni", conf_dir = "$home/cni" }
	END
	cat >"$home/kubelet.yaml" <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		address: $address
		healthzPort: 0
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		containerRuntimeEndpoint: unix://$home/containerd.sock
		cgroupRoot: /$name
		clusterDNS: [$HOST_IP]
		clusterDomain: cluster.local
		resolvConf: ""
		protectKernelDefaults: true
		oomScoreAdj: 0
		failSwapOn: false
		evictionHard: {memory.available: 1Mi}
		imageGCHighThresholdPercent: 100
		volumePluginDir: /run/plugins
		syncFrequency: 10s
	END

	daemon "$name" unshare --mount bash -ec "
		mount --bind $home/run /run; mount --bind $home/lib /var/lib; mount --bind $home/log /var/log
		daemon $name-containerd containerd --config $home/containerd.toml
		await test -S $home/containerd.sock
		exec kubelet --config $home/kubelet.yaml --kubeconfig $KUBECONFIG --node-ip $address \
			--hostname-override $name --housekeeping-interval 60s"
}

mkdir logs state
mount -t tmpfs tmpfs state # unmounting a container's overlay would wait for the whole disk
trap '(($? == 0)) || tail -n 5 logs/*' EXIT
protect_host
start_network
start_control_plane
start_dns

for n in $(seq "$workers"); do start_worker "$n"; done
daemon proxy kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override worker1 --oom-score-adj 0 \
	--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 \
	--conntrack-tcp-timeout-close-wait 0
for n in $(seq "$workers"); do
	await kubectl wait --for condition=Ready "node/worker$n"
	add_volume "hsms$n" 10Gi ReadWriteOnce "worker$n"
done

add_volume events 1Gi ReadWriteOnce
make_image localhost/pause:1 "$(type -P catatonit)" -P
await kubectl get serviceaccount default
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted

echo "$host_pid" >&3
read -r _ || true
