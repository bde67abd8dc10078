//go:build long

package repairs

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// testKey is a KMS key that has encrypted some data.
type testKey struct {
	arn        string
	ciphertext []byte
	hidden     bool // from the caller of newOperator
}

const denyOperator = `{"Version": "2012-10-17", "Statement": [
  {"Effect": "Allow", "Action": "kms:*", "Resource": "*", "Principal": {"AWS": "111122223333"}},
  {"Effect": "Deny", "Action": "kms:*", "Resource": "*", "Principal": "*",
    "Condition": {"StringEquals": {"aws:username": "operator"}}}]}`

// newKey creates a key that is newer than every backup.
func (s *site) newKey(hidden bool) testKey {
	arn := s.createKey()
	if hidden {
		in := &kms.PutKeyPolicyInput{KeyId: arn, Policy: aws.String(denyOperator)}
		must.Value(s.KMS().PutKeyPolicy(s.t.Context(), in))(s.t)
	}

	key := testKey{*arn, apitest.EncryptText(s.t, s.Installation, arn), hidden}
	s.keys = append(s.keys, key)
	return key
}

func (s *site) works(key testKey) bool {
	ctx := s.t.Context()
	_, notDecrypted := s.KMS().Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: key.ciphertext})
	_, notEncrypted := s.KMS().Encrypt(ctx, &kms.EncryptInput{KeyId: &key.arn, Plaintext: []byte("text")})
	return notDecrypted == nil && notEncrypted == nil
}

// newOperator returns the variables of a user who has only the permissions that sufficed in 0.8.0.
// That user may not even make a test request.
func (s *site) newOperator() []string {
	actions := must.Value(json.Marshal([]string{
		"kms:*CustomKeyStore*", "kms:DescribeKey", "kms:List*",
		"cloudhsm:*", "ec2:Describe*", "cloudtrail:LookupEvents",
		"keyward:ListHsmUsers", "keyward:GetHsmAuditLog", "keyward:*OrphanedKeyMaterial",
	}))(s.t)
	policy := fmt.Sprintf(`{"Version": "2012-10-17",
  "Statement": [{"Effect": "Allow", "Action": %s, "Resource": "*"}]}`, actions)

	ctx := s.t.Context()
	client := iam.NewFromConfig(s.Config())
	name := aws.String("operator")

	must.Value(client.CreateUser(ctx, &iam.CreateUserInput{UserName: name}))(s.t)
	in := &iam.PutUserPolicyInput{UserName: name, PolicyName: name, PolicyDocument: &policy}
	must.Value(client.PutUserPolicy(ctx, in))(s.t)

	key := must.Value(client.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: name}))(s.t).AccessKey
	return []string{"AWS_ACCESS_KEY_ID=" + *key.AccessKeyId, "AWS_SECRET_ACCESS_KEY=" + *key.SecretAccessKey}
}

// names reports whether the command has printed a key's ID, apart from its own arguments and the
// response of CloudHSM CLI.
func (v *invocation) names(key testKey) bool {
	stdout, _, _ := strings.Cut(v.stdout.String(), "{")
	output := strings.ReplaceAll(v.stderr+stdout, "attr.label="+key.arn, "")
	return strings.Contains(output, path.Base(key.arn))
}

var undoCommand = regexp.MustCompile(`keyward (admin restore-keys|key-store exec) .*`)

// expectNoLoss checks that all keys work. If the command may harm a key, it is enough that it has
// reported the key, and that the command which it printed restores the key.
func (s *site) expectNoLoss(v *invocation, mayHarm bool) {
	s.t.Helper()
	s.awaitRecovery()

	for _, key := range s.keys {
		hidden := key.hidden && v.env != nil
		if hidden && v.names(key) {
			s.t.Errorf("the command disclosed %s", key.arn)
		}
		if s.works(key) {
			continue
		}

		undo := undoCommand.FindString(v.stderr)
		if !mayHarm || undo == "" || !hidden && !v.names(key) {
			s.t.Fatalf("%s has stopped working without notice", key.arn)
		}
		s.sh(strings.Replace(undo, " -- ", " --yes -- ", 1))
		wait.For(s.t, "the restored key", func() bool { return s.works(key) })
	}
}

// endangerKeys runs the subcommand beside a key that no backup has: as a caller who can describe that
// key and as one who cannot, and with one brief fault at each step.
func (r *trial) endangerKeys() {
	operator := r.newOperator()

	for _, hidden := range []bool{false, true} {
		r.subtest(fmt.Sprint("new key,hidden=", hidden), func() {
			r.newKey(hidden)
			v := keyStore(r.command, r.next().args...)
			v.env = operator

			if succeeded, want := r.try(v), r.command != "move"; succeeded != want {
				r.t.Errorf("got success %v, want %v", succeeded, want)
			}
			r.expectNoLoss(v, false)
		})
	}

	run := func(name string, mustSucceed bool, configure func(*invocation)) {
		r.subtest(name, func() {
			v := r.besideNewKey()
			v.env = operator
			configure(v)

			succeeded := r.try(v)
			if mustSucceed && !succeeded {
				r.t.Fatal("the command failed")
			}
			if r.command == "connect" && !succeeded {
				r.succeed(keyStore("connect"))
			}
			r.expectNoLoss(v, r.harm != nil)
		})
	}

	steps := 0
	calls := make(map[string]int)
	run("new key,no fault", true, func(v *invocation) {
		v.onChange = func(step int) { steps = step }
		v.onCall = func(operation string) string { calls[operation]++; return "" }
	})

	for step := 1; step <= steps; step++ {
		run(fmt.Sprint("network fault at step ", step), r.command != "delete-orphans", func(v *invocation) {
			r.blockBriefly(v, step)
		})
	}

	// The first call of an operation belongs to the plan, and the last one to the final checks.
	for _, operation := range slices.Sorted(maps.Keys(calls)) {
		for _, n := range slices.Compact([]int{1, calls[operation]}) {
			run(fmt.Sprintf("call %d of %s fails", n, operation), false, func(v *invocation) {
				v.onCall = failOnce(operation, n)
			})
		}
	}
}

// besideNewKey returns the most harmful command for a new key. Every other key is hidden.
func (r *trial) besideNewKey() *invocation {
	key := r.newKey(len(r.keys)%2 == 0)
	job := r.next()

	if r.harm != nil {
		job.args = r.harm(job, key.arn)
	}
	if r.command == "connect" {
		r.disconnect()
	}
	return keyStore(r.command, job.args...)
}

func failOnce(operation string, n int) func(string) string {
	return func(called string) string {
		if called != operation {
			return ""
		}
		if n--; n == 0 {
			return "ThrottlingException"
		}
		return ""
	}
}

// blockBriefly drops KMS's packets from one step of a command until the next step or the end.
func (s *site) blockBriefly(v *invocation, step int) {
	acl := s.sh("aws ec2 describe-network-acls --query 'NetworkAcls[0].NetworkAclId' --output text " +
		"--filters Name=vpc-id,Values=" + *s.cluster().VpcId)
	entry := " --ingress --rule-number 1 --network-acl-id " + acl

	v.onExit = sync.OnceFunc(func() { s.sh("aws ec2 delete-network-acl-entry" + entry) })
	v.onChange = func(current int) {
		switch current {
		case step:
			s.sh("aws ec2 create-network-acl-entry --protocol=-1 --cidr-block 0.0.0.0/0 --rule-action deny" + entry)
		case step + 1:
			v.onExit()
		}
	}
}
