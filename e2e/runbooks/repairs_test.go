//go:build long

package runbooks

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

func TestKmsuserRepairs(t *testing.T) {
	t.Parallel()
	s := newSite(t, typist.Bash)

	const (
		page          = "kmsuser.md"
		wrongPassword = page + "#kmsuser-is-locked-or-its-password-is-wrong"
	)

	// This comes first, because kmsuser cannot be deleted once it owns keys.
	s.run(t, "user-not-found", func(in *incident) {
		in.trainer.Env = append(in.trainer.Env, "NO_KEY=1")
		in.cause("user-not-found")
		in.wantLink(page + "#kmsuser-does-not-exist")
		in.follow(page, "reset")
	})

	s.run(t, "invalid-credentials", func(in *incident) {
		in.cause("invalid-credentials")
		in.wantLink(wrongPassword)
		in.follow("key-stores.md", "list")

		in.fill("KEY-STORE-ID", "KEY-STORE-ID") // the operator forgets to replace it
		in.wantNoDisconnect("does not exist", page, "reset")

		in.fill("KEY-STORE-ID", in.storeID)
		in.mistype(page, "reset")
		in.follow(page, "reset")
		in.wantNoDisconnect("CONNECTED", page, "reset")
	})

	s.run(t, "known password", func(in *incident) {
		in.cause("invalid-credentials")
		in.operator.Passwords["kmsuser"] = "changedByHand1"
		in.mistype(page, "known")
		in.follow(page, "known")
		in.wantNoDisconnect("CONNECTED", page, "known")
	})

	for _, drill := range []string{"user-locked-out", "locked-while-connected"} {
		s.run(t, drill, func(in *incident) {
			in.cause(drill)
			in.wantLink(wrongPassword)
			in.follow(page, "reset")
		})
	}

	s.run(t, "user-logged-in", func(in *incident) {
		in.cause("user-logged-in")
		in.wantLink(page + "#kmsuser-is-logged-in")
		in.trainer.Follow(in.t, docs+"troubleshooting/"+page, "log-out")
		in.follow("key-stores.md", "connect")
	})

	s.run(t, "internal-error", func(in *incident) {
		in.drill("internal-error", "FAILED INTERNAL_ERROR")
		in.wantLink("key-stores.md#the-connection-fails-with-internal_error")
		keywardtest.WantTexts(in.t, in.Log(), "code=INTERNAL_ERROR", "not sealed under this root key")
		in.follow(page, "reset")
		in.sh("keyward drill check")
	})

	s.run(t, "user-mfa", func(in *incident) {
		in.drill("user-mfa", "FAILED INVALID_CREDENTIALS")
		keywardtest.WantTexts(in.t, in.asAdmin("user list | grep -A6 kmsuser"), `"strategy": "token-sign"`)
		in.wantLink(page + "#kmsuser-has-mfa")
		in.follow(page, "reset")
		in.sh("keyward drill check")
	})

	s.run(t, "locked-with-quorum", func(in *incident) {
		in.drill("locked-with-quorum", "FAILED USER_LOCKED_OUT")
		unapproved := in.asAdmin("user change-password --username kmsuser --role crypto-user --password unlocked1")
		keywardtest.WantTexts(in.t, unapproved, "Quorum approval is required for this operation")
		in.wantLink(page + "#the-password-reset-requires-a-quorum")

		output := in.Shell(in.operator.Dir, `{
			echo # uses the stored password
			until test -s user.token; do sleep 0.1; done
			for name in drill_alice drill_bob; do
				keyward key-store sign user.token --admin $name --private-key "$KEYWARD_DATA/drill/$name.key" >&2
			done
			echo
		} | keyward key-store reset-password 2>&1 `+in.storeID, "")

		shown := keywardtest.Blocks(in.t, docs+"troubleshooting/"+page, "approvals", "text")[0].Text
		keywardtest.WantTexts(in.t, output, strings.TrimSpace(shown))
		in.sh("keyward drill check")
	})
}

func TestKeyRepairs(t *testing.T) {
	t.Parallel()
	s := newSite(t, typist.Zsh)

	s.run(t, "disconnected", func(in *incident) {
		in.cause("disconnected")
		in.wantLink("key-stores.md#the-key-store-is-not-connected")
		in.follow("key-stores.md", "connect")
		in.wantNoDisconnect("CONNECTED", "key-stores.md", "connect")
	})

	s.run(t, "log in as kmsuser", func(in *incident) {
		in.fill("HSM-COMMAND", "key list")
		in.followRepeatedly("kmsuser.md", "log-in")

		// This fails after the password has changed.
		in.fill("HSM-COMMAND", "key delete --filter attr.label=missing")
		keywardtest.WantTexts(in.t, in.try("kmsuser.md", "log-in"), `"error_code": 1`, "is CONNECTED")
	})

	s.run(t, "modified key material", func(in *incident) {
		in.cause("disconnected") // creates a key
		key := in.keyARN()
		in.sh("echo | keyward key-store exec " + in.storeID + " -- key set-attribute --name decrypt --value false --filter attr.label=" + key)
		in.follow("key-stores.md", "connect")

		in.fill("KEY-ARN", key)
		in.follow("key-material.md", "attribute")
	})

	s.run(t, "mistaken deletion", func(in *incident) {
		in.cause("disconnected")
		in.follow("key-stores.md", "connect")

		in.fill("KEY-ARN", strings.TrimSpace(in.sh("aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id "+
			in.storeID+" --query KeyMetadata.Arn --output text")))
		in.follow("kmsuser.md", "mistake")
		in.follow("key-material.md", "restore")
	})

	s.run(t, "key-disabled", func(in *incident) {
		in.cause("key-disabled")
		in.wantLink("request-errors.md#disabledexception")
		in.fill("KEY-ID", in.keyID())
		in.follow("request-errors.md", "enable")
	})

	s.run(t, "key-pending-deletion", func(in *incident) {
		in.cause("key-pending-deletion")
		in.wantLink("request-errors.md#kmsinvalidstateexception")
		in.fill("KEY-ID", in.keyID())
		in.follow("request-errors.md", "cancel-deletion")
	})

	s.run(t, "key-denied", func(in *incident) {
		in.cause("key-denied")
		in.wantLink("request-errors.md#accessdeniedexception")

		in.fill("KEY-ID", in.keyID())
		in.fill("CALLER-ARN", in.sh("aws sts get-caller-identity --query Arn --output text"))
		in.follow("request-errors.md", "explain")
		in.Shell(in.operator.Dir, "jq 'del(.Statement[-1])' policy.json > edited; mv edited policy.json", "")
		in.follow("request-errors.md", "put-policy")
	})

	s.run(t, "material-deleted", func(in *incident) {
		in.cause("material-deleted")
		in.wantLink("key-material.md#key-material-was-deleted")
		in.follow("key-material.md", "restore")
	})

	s.run(t, "material-deleted as on AWS", func(in *incident) {
		in.cause("material-deleted")
		in.moveByHand()
	})

	s.run(t, "orphans as on AWS", func(in *incident) {
		in.cause("orphans")
		in.wantLink("key-material.md#orphaned-key-material")

		in.follow(byHand, "select")
		in.fill("KEY-ARN", strings.TrimSpace(in.try(byHand, "find-orphans")))
		in.follow(byHand, "disconnect", "reset", "delete-orphan", "connect")
	})

	s.run(t, "orphans", func(in *incident) {
		const page = "key-material.md"
		in.cause("orphans")
		in.wantLink(page + "#orphaned-key-material")

		in.follow(page, "delete-orphans")
		in.wantNoDisconnect("Nothing to delete", page, "delete-orphans")
	})
}

func TestHSMRepairs(t *testing.T) {
	t.Parallel()
	s := newSite(t, typist.Zsh)

	const (
		page   = "hsms.md"
		tooFew = page + "#the-cluster-has-too-few-hsms"
	)
	addHSMs := func(in *incident, zones ...string) {
		in.wantLink(tooFew)
		in.follow(page, "list")
		for _, zone := range zones {
			in.fill("ZONE-NAME", zone)
			in.follow(page, "add")
		}
	}

	s.run(t, "one-hsm", func(in *incident) {
		in.cause("one-hsm")
		addHSMs(in, "us-east-1c")
	})

	s.run(t, "no-active-hsm", func(in *incident) {
		in.cause("no-active-hsm")
		addHSMs(in, "us-east-1a", "us-east-1b")
	})

	s.run(t, "insufficient-hsms", func(in *incident) {
		in.cause("no-active-hsm", "insufficient-hsms")
		addHSMs(in, "us-east-1a", "us-east-1b")
		in.follow("key-stores.md", "connect")
	})

	s.run(t, "hsm-lost", func(in *incident) {
		in.drill("hsm-lost", "CONNECTED -")
		keywardtest.WantTexts(in.t, in.cluster("Hsms[].State"), "DEGRADED")
		in.wantLink(page + "#an-hsm-is-degraded")
		in.fill("ZONE-NAME", in.cluster("Hsms[?State=='DEGRADED'].AvailabilityZone"))

		in.fill("HSM-ID", in.cluster("Hsms[?State=='ACTIVE'].HsmId"))
		in.wantNoDisconnect("Nothing was changed", page, "list", "replace")

		in.fill("HSM-ID", in.cluster("Hsms[?State=='DEGRADED'].HsmId"))
		in.follow(page, "replace")
		in.sh("keyward drill check")
	})

	s.run(t, "no-backup", func(in *incident) {
		in.cause("no-backup")
		in.wantLink("key-material.md#the-cluster-has-no-recent-backup")
		in.selectNewestBackup()
		in.follow("key-material.md", "undelete")
	})

	s.run(t, "cluster-deleted", func(in *incident) {
		in.cause("no-active-hsm", "cluster-deleted")
		in.wantLink("key-material.md#the-cluster-was-deleted")
		keywardtest.WantTexts(in.t, in.try(page, "list"), "DELETED")
		in.moveToRestoredCluster()
	})
}

func TestNetworkRepairs(t *testing.T) {
	t.Parallel()
	s := newSite(t, typist.Bash)

	const page = "network.md"

	s.run(t, "network-cut", func(in *incident) {
		in.cause("network-cut")
		in.wantLink(page + "#a-security-group-rule-is-missing")
		in.follow(page, "group")
	})

	s.run(t, "network-errors", func(in *incident) {
		in.cause("network-errors")
		in.wantLink(page + "#a-network-acl-blocks-the-hsms")

		in.fill("ACL-ID", in.firstID("acl", in.try(page, "acl")))
		in.fill("RULE-NUMBER", "10")
		in.fill("CIDR-BLOCK", in.sh("aws ec2 describe-vpcs --query 'Vpcs[?IsDefault].CidrBlock' --output text"))
		in.follow(page, "allow")
		in.follow("key-stores.md", "connect")
	})

	s.run(t, "subnet-not-found", func(in *incident) {
		in.cause("subnet-not-found")
		in.wantLink("key-material.md#a-subnet-was-deleted")
		oldCluster := in.cluster("ClusterId")
		oldHSMs := in.cluster("Hsms[].HsmId")

		in.fill("ZONE-NAME", "us-east-1a")
		in.follow("key-material.md", "list", "back-up")
		in.moveToRestoredCluster()

		// The next drill needs the HSM quota.
		for hsm := range strings.FieldsSeq(oldHSMs) {
			in.sh("aws cloudhsmv2 delete-hsm --cluster-id " + oldCluster + " --hsm-id " + hsm)
		}
		in.sh("keyward wait hsms " + oldCluster)
	})

	s.run(t, "insufficient-addresses", func(in *incident) {
		in.drill("insufficient-addresses", "FAILED INSUFFICIENT_FREE_ADDRESSES_IN_SUBNET")
		in.wantLink(page + "#a-subnet-is-full")

		in.follow(page, "subnets")
		for range 3 {
			in.fill("INTERFACE-ID", in.firstID("eni", in.try(page, "interfaces")))
			in.follow(page, "free")
		}
		in.follow("key-stores.md", "connect")
		in.sh("keyward drill check")
	})
}

func (in *incident) selectNewestBackup() {
	in.t.Helper()
	in.fill("BACKUP-ID", in.firstID("backup", in.try("key-material.md", "list")))
}

func (in *incident) keyARN() string {
	return in.sh("aws kms describe-key --query KeyMetadata.Arn --output text --key-id " + in.keyID())
}

func (in *incident) moveToRestoredCluster() {
	in.t.Helper()

	in.selectNewestBackup()
	in.mistype("key-material.md", "move")
	in.follow("key-material.md", "move")
	in.wantNoDisconnect("CONNECTED", "key-material.md", "move")
}

const byHand = "../testing/drills.md"

func (in *incident) moveByHand() {
	in.t.Helper()

	in.selectNewestBackup()
	for position, zone := range map[string]string{"FIRST": "us-east-1a", "SECOND": "us-east-1b"} {
		in.fill(position+"-ZONE", zone)
		in.fill(position+"-SUBNET", in.sh("aws ec2 describe-subnets --query 'Subnets[].SubnetId' --output text "+
			"--filters Name=default-for-az,Values=true Name=availability-zone,Values="+zone))
	}

	in.follow(byHand, "select", "restore", "disconnect", "move", "reset", "connect")
}

// firstID returns the first resource ID with a prefix in the output of a command.
func (in *incident) firstID(prefix, output string) string {
	in.t.Helper()

	for word := range strings.FieldsSeq(output) {
		if strings.HasPrefix(word, prefix+"-") {
			return word
		}
	}

	in.t.Fatalf("no %s ID in:\n%s", prefix, output)
	return ""
}
