package drill

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
)

const (
	pagerDecrypt = "Decrypt fails for " + Alias
	pagerCreate  = "CreateKey fails in the key store"
)

// Situations are those of a key store with a cluster, in the order in which combined ones are caused. Those that leave no HSM come last,
// because the others need one. Those that remove some come first, because an HSM takes its lock-outs and addresses with it.
var Situations = slices.Concat(fewerHSMs, troubles(), others)

var fewerHSMs = []*Situation{
	{
		Name: "one-hsm", Page: diagnosis.ManualTooFewHSMs, Pager: pagerCreate,
		effect: warns, part: hsms, cause: onCluster(leaveOneHSM),
		Hints: []string{
			"Keys can be used. The message of the failing call says more.",
			"The cluster has only one HSM.",
		},
	},
	{
		Name: "one-zone", Page: diagnosis.ManualTooFewHSMs, Pager: pagerCreate,
		effect: warns, part: hsms, cause: onCluster(leaveOneZone),
		Hints: []string{
			"Keys can be used. The message of the failing call says more.",
			"The cluster has two HSMs. Look where they are.",
		},
	},
	{
		Name: "hsm-lost", Page: diagnosis.ManualDegradedHSM, Pager: "An HSM is not active",
		effect: warns, part: hsms, cause: onCluster(loseHSM), remains: finds("hsm-degraded", "An HSM is not active"),
		Hints: []string{
			"Keys can be used. The cluster shows the StateMessage of the HSM.",
			"The disk of the HSM has failed, so it will not return by itself.",
		},
	},
}

var others = []*Situation{
	{
		Name: "locked-with-quorum", Page: diagnosis.ManualQuorum, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeUserLockedOut, effect: closes, part: users, alone: true, chosenOnly: true,
		cause: onCluster(lockWithQuorum), undo: onCluster(dismissApprovers),
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode says more.",
			"One administrator cannot repair this alone. In the operator's shell, `quorum token-sign list-quorum-values` shows why.",
			"The private keys of the approvers drill_alice, drill_bob and drill_carol are in the folder drill of the data directory.",
		},
	},
	{
		Name: "internal-error", Page: diagnosis.ManualInternalError, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeInternalError, effect: closes, part: users, alone: true, cause: damagePassword,
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode covers many causes.",
			"The log of keyward up names the cause.",
			"KMS has lost the password of kmsuser, so it needs a new one.",
		},
	},
	{
		Name: "material-deleted", Page: diagnosis.ManualDeletedMaterial, Pager: pagerDecrypt,
		effect: cuts, part: keys, alone: true, cause: deleteMaterial,
		Hints: []string{
			"The key store is CONNECTED, and other keys in it work. The KeyState of this key says more.",
			"The HSMs no longer have the key's material.",
			"A backup of the cluster still has it. On AWS, move the key store to a cluster from that backup. keyward also has `admin restore-keys`.",
		},
	},
	{
		Name: "orphans", Page: diagnosis.ManualOrphans, Pager: "An auditor asks whether the material of deleted keys is destroyed",
		effect: warns, part: keys, alone: true, chosenOnly: true, prepare: requireNoDeletions, cause: leaveMaterial, remains: finds("orphans", "The HSMs have the material of deleted keys"),
		Hints: []string{
			"The audit trail has an event DeleteKey with the outcome.",
			"The key store was disconnected when KMS deleted the key.",
			"Only kmsuser can delete the material. Its label is the ARN of the KMS key.",
		},
	},
	{
		Name: "sessions-exhausted", Page: diagnosis.ManualSessions, Pager: "Some calls with " + Alias + " fail with status 500",
		effect: cuts, part: keys, alone: true, chosenOnly: true, cause: exhaustSessions, remains: crowdRemains,
		Hints: []string{
			"The failing calls return KMSInternalException. The message says more.",
			"A key store has 1,024 sessions.",
			"A program on this machine has more clients than that: `pgrep -af 'keyward load'`.",
		},
	},
	{
		Name: "acl-answers", Page: diagnosis.ManualNetworkACL, Pager: pagerDecrypt,
		effect: cuts, part: network, cause: onCluster(denyAnswers),
		Hints: []string{
			"The key store is CONNECTED. The message of the failing call says more.",
			"The HSMs are active, and the security groups are in order.",
			"The HSMs receive the packets of KMS, but their answers do not leave the subnet.",
		},
	},
	{
		Name: "network-errors", Page: diagnosis.ManualNetworkACL, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeNetworkErrors, effect: closes, part: network, cause: onCluster(denyAnswers),
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode says more.",
			"The HSMs are active, and the security groups are in order.",
			"A network ACL drops the answers of the HSMs.",
		},
	},
	{
		Name: "insufficient-addresses", Page: diagnosis.ManualFullSubnet, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeInsufficientFreeAddressesInSubnet, effect: closes, part: addresses, prepare: shrinkSubnets, cause: fillSubnet,
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode says more.",
			"The key store needs an address in every subnet of the cluster.",
			"Somebody has created network interfaces, and nothing uses them.",
		},
	},
	{
		Name: "subnet-not-found", Page: diagnosis.ManualDeletedSubnet, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeSubnetNotFound, effect: closes, part: addresses, prepare: ensureSpareSubnet, cause: onCluster(deleteSubnet),
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode says more.",
			"Compare the SubnetMapping of the cluster with the subnets of the VPC.",
			"Neither the subnet nor the cluster can be changed back. A backup of the cluster fits into other subnets.",
		},
	},
	{
		Name: "subnet-nearly-full", Page: diagnosis.ManualFullSubnet, Pager: "A subnet of the cluster has hardly any free addresses",
		effect: warns, part: addresses, prepare: shrinkSubnets, cause: nearlyFillSubnet, remains: finds("subnet-nearly-full", "A subnet of the cluster has hardly any free addresses"),
		Hints: []string{
			"The key store works, but it could not connect again if one more address was taken.",
			"Somebody has created network interfaces, and nothing uses them.",
		},
	},
	{
		Name: "disconnected", Page: diagnosis.ManualNotConnected, Pager: pagerDecrypt,
		effect: closes, part: connection, alone: true, cause: func(ctx context.Context, s *Site) error { return s.disconnect(ctx) },
		Hints: []string{
			"The KeyState of the key says more.",
			"Somebody has disconnected the key store.",
		},
	},
	{
		Name: "no-backup", Page: diagnosis.ManualNoBackup, Pager: "The cluster has no backup",
		effect: warns, part: backups, alone: true, cause: onCluster(deleteBackups), remains: finds("no-backup", "The cluster has no backup"),
		Hints: []string{
			"The cluster makes the next backup when an HSM is added or removed, or when a day is over.",
			"Backups can be restored for seven days after somebody has deleted them.",
		},
	},
	{
		Name: "insufficient-hsms", Page: diagnosis.ManualTooFewHSMs, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeInsufficientCloudhsmHsms, effect: closes, part: noHSMs, cause: onCluster(deleteAllHSMs),
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode says more.",
			"Somebody has deleted all HSMs of the cluster.",
			"The first HSM that you create gets users and keys from the newest backup.",
		},
	},
	{
		Name: "no-active-hsm", Page: diagnosis.ManualTooFewHSMs, Pager: pagerDecrypt,
		effect: cuts, part: noHSMs, cause: onCluster(deleteAllHSMs),
		Hints: []string{
			"The key store is CONNECTED. The message of the failing call says more.",
			"The network is in order, but nobody is there to answer.",
			"Somebody has deleted all HSMs of the cluster.",
		},
	},
	{
		Name: "cluster-deleted", Page: diagnosis.ManualDeletedCluster, Pager: pagerDecrypt,
		effect: cuts, part: noHSMs, alone: true, cause: onCluster(deleteStoreCluster),
		Hints: []string{
			"The key store is CONNECTED. The message of the failing call says more.",
			"Somebody has deleted the cluster.",
			"The backups of the cluster are still there.",
		},
	},
	{
		Name: "cluster-not-found", Page: diagnosis.ManualDeletedCluster, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeClusterNotFound, effect: closes, part: noHSMs, alone: true, cause: onCluster(deleteStoreCluster),
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode says more.",
			"Somebody has deleted the cluster.",
			"The backups of the cluster are still there.",
		},
	},
}
