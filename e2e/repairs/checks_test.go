//go:build long

package repairs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/p11test"
)

const denied = "AccessDeniedException"

func failAlways(operations, code string) func(string) string {
	return func(called string) string {
		if slices.Contains(strings.Fields(operations), called) {
			return code
		}
		return ""
	}
}

func (v *invocation) as(caller []string) *invocation {
	v.env = caller
	return v
}

func (v *invocation) without(operations, code string) *invocation {
	v.onCall = failAlways(operations, code)
	return v
}

// TestUnknownIsNotFine takes away one source of knowledge at a time.
func TestUnknownIsNotFine(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})
	operator := s.newOperator()
	hidden := s.newKey(true)

	s.subtest("no test request", func() {
		for _, command := range []string{"connect", "reset-password"} {
			s.changeNothing(keyStore(command).as(operator))
			s.refuse(keyStore(command).as(operator).without("TestKeyStore", denied))
		}
	})

	s.subtest("only the server can see that requests fail", func() {
		s.sh(cutNetwork)
		s.refuse(keyStore("connect").as(operator))
		s.sh(fixNetwork)
		s.awaitRecovery()
	})

	s.subtest("the permission check fails", func() {
		s.refuse(listKeys().without("UpdateCustomKeyStore", "ThrottlingException"))
	})

	s.subtest("a hidden key is not a deleted key", func() {
		s.refuse(keyStore("delete-orphans", "--key", hidden.arn).as(operator))
	})

	s.subtest("move", func() {
		original := *s.cluster().ClusterId
		backup := s.backUp()
		s.refuse(keyStore("move", "--backup", backup).without("CompareKeyMaterial", "ConflictException"))

		s.expectNoLoss(s.succeed(keyStore("move", "--backup", backup).as(operator)), false)
		restored := *s.cluster().ClusterId

		// From now on, the restored cluster has the key's label, but cannot decrypt with it.
		s.succeed(asKmsuser("key set-attribute --name decrypt --value false --filter attr.label=" + hidden.arn))
		s.expectNoLoss(s.succeed(keyStore("move", "--cluster", original).as(operator)), false)
		s.refuse(keyStore("move", "--cluster", restored).as(operator))
	})
}

func TestDoctorVerifiesItsRepair(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})
	operator := s.newOperator()
	s.sh(`aws iam put-user-policy --user-name operator --policy-name network --policy-document '{
  "Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "ec2:*", "Resource": "*"},
    {"Effect": "Deny", "Action": "kms:ConnectCustomKeyStore", "Resource": "*"}]}'`)

	s.sh(cutNetwork)
	fix := "echo y | " + strings.Join(operator, " ") + " keyward doctor --fix --key-store $STORE >&2 || echo $?"
	if status := s.sh(fix); status != "4" {
		t.Errorf("got the exit status %q without a test request, want 4", status)
	}
	s.awaitRecovery()
}

// TestDoctorMovesHiddenKey deletes a subnet after a key was created that is newer than both the
// connection and the last backup.
func TestDoctorMovesHiddenKey(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{Args: []string{"--quota", "hsms=8"}})

	subnets := strings.Fields(s.sh("aws ec2 describe-subnets --output text " +
		"--query 'sort_by(Subnets, &AvailabilityZone)[].SubnetId'"))
	s.succeed(keyStore("move", "--backup", s.backUp(), "--subnet", strings.Join(subnets, ",")))
	before := *s.cluster().ClusterId

	s.backUp()
	key := s.newKey(true)
	s.disconnect() // releases its network interfaces
	s.sh("aws ec2 delete-subnet --subnet-id " + subnets[2])

	s.sh(strings.Join(s.newOperator(), " ") + " keyward doctor --fix --key-store $STORE < <(yes)")
	if *s.cluster().ClusterId == before || !s.works(key) {
		t.Error("the key store was not moved with its hidden key")
	}
}

func TestOrphanByBackingKeyID(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})
	orphans := s.createOrphans(2)

	idOf := func(key string) string {
		events := s.sh("aws cloudtrail lookup-events --lookup-attributes AttributeKey=ResourceName,AttributeValue=" + key)
		return regexp.MustCompile(`backingKeyId\W+([0-9a-f]{64})`).FindStringSubmatch(events)[1]
	}

	id := idOf(orphans[0])
	s.refuse(keyStore("delete-orphans", "--key", id, "--key", idOf(*s.createKey())))
	s.succeed(keyStore("delete-orphans", "--key", "0x"+strings.ToUpper(id)))
	s.changeNothing(keyStore("delete-orphans", "--key", id))

	if s.hasMaterial(orphans[0]) || !s.hasMaterial(orphans[1]) {
		t.Error("the wrong key material was deleted")
	}
}

// TestRetryCannotLockKmsuser has a network fault conceal that KMS's password is wrong.
func TestRetryCannotLockKmsuser(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})

	s.disconnect()
	s.sh("aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password notThePassword")
	s.sh("for n in {1..4}; do " + wrongLogin + " || true; done")

	v := keyStore("connect")
	s.blockBriefly(v, 1)
	if s.try(v) || len(v.changes) != 1 || s.lockState() != "false" {
		t.Errorf("got the calls %v and locked %q, want one failed attempt", v.changes, s.lockState())
	}
}

func TestExternalStoreIsTested(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)

	proxy := keywardtest.NewProxy(t)
	proxy.InitDevice()
	proxy.Up()
	i := keywardtest.Start(t, keywardtest.Options{Args: append(proxy.Flags(), "--xks-timeout", "30s", "--empty")})
	store := *proxy.CreateStoreWithKey(i, "payroll").CustomKeyStoreId

	s := &site{Installation: i, t: t, dir: t.TempDir()}
	operator := s.newOperator()
	connect := func() *invocation { return &invocation{args: []string{"key-store", "connect", store}, env: operator} }

	s.changeNothing(connect())
	s.refuse(connect().without("TestKeyStore", denied))

	proxy.Stop()
	s.refuse(connect())

	proxy.PKCS11Tool("--delete-object", "--type", "secrkey", "--label", "payroll")
	proxy.Up()
	s.refuse(connect())
}

// TestEarlierServer runs this version's commands against the last release, as during a rolling upgrade.
func TestEarlierServer(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{Binary: keywardtest.LastReleaseBinary(t)})

	s.expectNoLoss(s.succeed(asKmsuser("key delete --filter "+s.referenceFilter(s.newKey(false)))), true)

	outdated := s.backUp()
	s.newKey(true)
	s.refuse(keyStore("move", "--backup", outdated))
	s.refuse(keyStore("move", "--backup", outdated).as(s.newOperator()))
	s.expectNoLoss(s.succeed(keyStore("move", "--backup", s.backUp())), false)
}
