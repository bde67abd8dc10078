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
			"Existing keys still work. Check the failing call's error message.",
			"The cluster has only one HSM.",
		},
	},
	{
		Name: "one-zone", Page: diagnosis.ManualTooFewHSMs, Pager: pagerCreate,
		effect: warns, part: hsms, cause: onCluster(leaveOneZone),
		Hints: []string{
			"Existing keys still work. Check the failing call's error message.",
			"The cluster has two HSMs. Check their Availability Zones.",
		},
	},
	{
		Name: "hsm-lost", Page: diagnosis.ManualDegradedHSM, Pager: "An HSM is not active",
		effect: warns, part: hsms, cause: onCluster(loseHSM), remains: finds("hsm-degraded", "An HSM is not active"),
		Hints: []string{
			"Existing keys still work. Check the HSM's StateMessage in the cluster description.",
			"The HSM's disk has failed, so the HSM will not recover automatically.",
		},
	},
}

var others = []*Situation{
	{
		Name: "locked-with-quorum", Page: diagnosis.ManualQuorum, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeUserLockedOut, effect: closes, part: users, alone: true,
		cause: onCluster(lockWithQuorum), undo: onCluster(dismissApprovers),
		Hints: []string{
			"The key store is FAILED. Check its ConnectionErrorCode.",
			"One administrator cannot repair this alone. Run `quorum token-sign list-quorum-values` in CloudHSM CLI to see why.",
			"The private keys of the approvers drill_alice, drill_bob and drill_carol are in the data directory, under drill/.",
		},
	},
	{
		Name: "internal-error", Page: diagnosis.ManualInternalError, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeInternalError, effect: closes, part: users, alone: true, cause: damagePassword,
		Hints: []string{
			"The key store is FAILED. Its ConnectionErrorCode has many possible causes.",
			"The keyward up log shows the cause.",
			"KMS has lost the kmsuser password, so the password must be reset.",
		},
	},
	{
		Name: "material-deleted", Page: diagnosis.ManualDeletedMaterial, Pager: pagerDecrypt,
		effect: cuts, part: keys, alone: true, cause: deleteMaterial,
		Hints: []string{
			"The key store is CONNECTED, and its other keys work. Check this key's KeyState.",
			"The key material is missing from the HSMs.",
			"A cluster backup still contains the key material. " +
				"On AWS, switch the key store to a cluster restored from that backup. " +
				"On keyward, you can also run `keyward admin restore-keys`.",
		},
	},
	{
		Name: "orphans", Page: diagnosis.ManualOrphans,
		Pager:  "An auditor has been waiting for confirmation that deleted keys are gone from the HSMs",
		effect: warns, part: keys, alone: true, chosenOnly: true, prepare: requireNoDeletions, cause: leaveMaterial, remains: finds("orphans",
			"The HSMs still contain key material for deleted keys"),
		Hints: []string{
			"The DeleteKey event in the audit log shows whether the key material was deleted.",
			"The key store was disconnected when KMS deleted the key.",
			"Only kmsuser can delete the key material, which is labeled with the KMS key's ARN.",
		},
	},
	{
		Name: "sessions-exhausted", Page: diagnosis.ManualSessions, Pager: "Some calls using " + Alias + " fail with status 500",
		effect: cuts, part: keys, alone: true, chosenOnly: true, cause: exhaustSessions, remains: crowdRemains,
		Hints: []string{
			"The failing calls return KMSInternalException. Check the error message.",
			"A key store is limited to 1,024 sessions.",
			"A process on this host runs more clients than there are sessions: `pgrep -af 'keyward load'`.",
		},
	},
	{
		Name: "acl-answers", Page: diagnosis.ManualNetworkACL, Pager: pagerDecrypt,
		effect: cuts, part: network, cause: onCluster(denyAnswers),
		changesACL: true,
		Hints: []string{
			"The key store is CONNECTED. Check the failing call's error message.",
			"The HSMs are active, and the security groups are configured correctly.",
			"The HSMs receive packets from KMS, but their responses do not leave the subnet.",
		},
	},
	{
		Name: "network-errors", Page: diagnosis.ManualNetworkACL, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeNetworkErrors, effect: closes, part: network, cause: onCluster(denyAnswers),
		changesACL: true,
		Hints: []string{
			"The key store is FAILED. Check its ConnectionErrorCode.",
			"The HSMs are active, and the security groups are configured correctly.",
			"A network ACL blocks return traffic from the HSMs.",
		},
	},
	{
		Name: "insufficient-addresses", Page: diagnosis.ManualFullSubnet, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeInsufficientFreeAddressesInSubnet, effect: closes, part: addresses, prepare: shrinkSubnets, cause: fillSubnet,
		Hints: []string{
			"The key store is FAILED. Check its ConnectionErrorCode.",
			"The key store needs a free IP address in each of the cluster's subnets.",
			"Someone created network interfaces that are not in use.",
		},
	},
	{
		Name: "subnet-not-found", Page: diagnosis.ManualDeletedSubnet, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeSubnetNotFound, effect: closes, part: addresses, prepare: ensureSpareSubnet, cause: onCluster(deleteSubnet),
		Hints: []string{
			"The key store is FAILED. Check its ConnectionErrorCode.",
			"Compare the cluster's SubnetMapping with the subnets in the VPC.",
			"You cannot recover a deleted subnet or change a cluster's subnets, " +
				"but you can restore a cluster backup into other subnets.",
		},
	},
	{
		Name: "subnet-nearly-full", Page: diagnosis.ManualFullSubnet, Pager: "A cluster subnet is almost out of IP addresses",
		effect: warns, part: addresses, prepare: shrinkSubnets, cause: nearlyFillSubnet, remains: finds("subnet-nearly-full",
			"A cluster subnet is almost out of IP addresses"),
		Hints: []string{
			"The key store works, but it will fail to reconnect if one more IP address is taken.",
			"Someone created network interfaces that are not in use.",
		},
	},
	{
		Name: "disconnected", Page: diagnosis.ManualNotConnected, Pager: pagerDecrypt,
		effect: closes, part: connection, alone: true, cause: func(ctx context.Context, s *Site) error { return s.disconnect(ctx) },
		Hints: []string{
			"Check the key's KeyState.",
			"Someone disconnected the key store.",
		},
	},
	{
		Name: "no-backup", Page: diagnosis.ManualNoBackup, Pager: "The cluster has no backup",
		effect: warns, part: backups, alone: true, cause: onCluster(deleteBackups), remains: finds("no-backup", "The cluster has no backup"),
		Hints: []string{
			"A cluster is backed up daily, and whenever an HSM is added or removed.",
			"Deleted backups can be restored for seven days.",
		},
	},
	{
		Name: "insufficient-hsms", Page: diagnosis.ManualTooFewHSMs, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeInsufficientCloudhsmHsms, effect: closes, part: noHSMs, cause: onCluster(deleteAllHSMs),
		Hints: []string{
			"The key store is FAILED. Check its ConnectionErrorCode.",
			"Someone deleted all the HSMs in the cluster.",
			"The first HSM that you create restores the users and keys from the latest backup.",
		},
	},
	{
		Name: "no-active-hsm", Page: diagnosis.ManualTooFewHSMs, Pager: pagerDecrypt,
		effect: cuts, part: noHSMs, cause: onCluster(deleteAllHSMs),
		Hints: []string{
			"The key store is CONNECTED. Check the failing call's error message.",
			"The network is configured correctly, but no HSM responds.",
			"Someone deleted all the HSMs in the cluster.",
		},
	},
	{
		Name: "cluster-deleted", Page: diagnosis.ManualDeletedCluster, Pager: pagerDecrypt,
		effect: cuts, part: noHSMs, alone: true, cause: onCluster(deleteStoreCluster),
		Hints: []string{
			"The key store is CONNECTED. Check the failing call's error message.",
			"Someone deleted the cluster.",
			"The cluster's backups still exist.",
		},
	},
	{
		Name: "cluster-not-found", Page: diagnosis.ManualDeletedCluster, Pager: pagerDecrypt,
		Code: types.ConnectionErrorCodeTypeClusterNotFound, effect: closes, part: noHSMs, alone: true, cause: onCluster(deleteStoreCluster),
		Hints: []string{
			"The key store is FAILED. Check its ConnectionErrorCode.",
			"Someone deleted the cluster.",
			"The cluster's backups still exist.",
		},
	},
}
