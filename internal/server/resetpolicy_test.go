package server

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
	"keyward/internal/services/kms/keys"
)

// lockSite is an installation in which tests lock keys.
type lockSite struct {
	*gate
	sealer *installation.RequestSealer
}

func newLockSite(t *testing.T) *lockSite {
	config := testConfig(t)
	g := newGateWith(t, config)

	sealer := must.Value(installation.NewRequestSealer(t.Context(), installation.Config{Data: config.Data}))(t)
	return &lockSite{gate: g, sealer: sealer}
}

func policyOf(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func statement(effect, principal, action string) string {
	const format = `{"Effect":%q,"Principal":{"AWS":%q},"Action":%q,"Resource":"*"}`
	return fmt.Sprintf(format, effect, principal, action)
}

// createUser returns the ARN and the configuration of a new user without IAM policies.
func (s *lockSite) createUser(as aws.Config, name string) (string, aws.Config) {
	client := iam.NewFromConfig(as)
	user := must.Value(client.CreateUser(s.Context(), &iam.CreateUserInput{UserName: &name}))(s).User
	key := must.Value(client.CreateAccessKey(s.Context(), &iam.CreateAccessKeyInput{UserName: &name}))(s).AccessKey

	config := s.config(*key.AccessKeyId, *key.SecretAccessKey, "")
	config.Region = as.Region
	return *user.Arn, config
}

func (s *lockSite) putUserPolicy(as aws.Config, name, statements string) {
	in := &iam.PutUserPolicyInput{UserName: &name, PolicyName: new("own"), PolicyDocument: new(policyOf(statements))}
	must.Value(iam.NewFromConfig(as).PutUserPolicy(s.Context(), in))(s)
}

func (s *lockSite) deleteUser(as aws.Config, name string) {
	client := iam.NewFromConfig(as)
	listed := must.Value(client.ListAccessKeys(s.Context(), &iam.ListAccessKeysInput{UserName: &name}))(s)

	for _, key := range listed.AccessKeyMetadata {
		in := &iam.DeleteAccessKeyInput{UserName: &name, AccessKeyId: key.AccessKeyId}
		must.Value(client.DeleteAccessKey(s.Context(), in))(s)
	}
	must.Value(client.DeleteUser(s.Context(), &iam.DeleteUserInput{UserName: &name}))(s)
}

func (s *lockSite) createKey(as aws.Config, statements ...string) string {
	in := &kms.CreateKeyInput{Policy: new(policyOf(statements...)), BypassPolicyLockoutSafetyCheck: true}
	return *must.Value(kms.NewFromConfig(as).CreateKey(s.Context(), in))(s).KeyMetadata.Arn
}

// lockKey returns a key whose only user is deleted.
func (s *lockSite) lockKey(as aws.Config, more ...string) string {
	user, _ := s.createUser(as, "platform")
	key := s.createKey(as, append(more, statement("Allow", user, "kms:*"))...)
	s.deleteUser(as, "platform")
	return key
}

func (s *lockSite) send(as aws.Config, sealed []byte) (out operator.ResetKeyPolicyOutput, err error) {
	in := operator.ResetKeyPolicyInput{Request: sealed}
	err = operatorclient.New(as).Call(s.Context(), "ResetKeyPolicy", &in, &out)
	return out, err
}

// prepare returns the request that follows a dry run.
func (s *lockSite) prepare(request operator.PolicyReset) []byte {
	request.DryRun = true
	plan := must.Value(s.send(s.adminConfig(), must.Get(s.sealer.SealReset(request))))(s)

	request.DryRun = false
	request.Version = plan.Version
	return must.Get(s.sealer.SealReset(request))
}

func (s *lockSite) reset(request operator.PolicyReset) operator.ResetKeyPolicyOutput {
	return must.Value(s.send(s.adminConfig(), s.prepare(request)))(s)
}

func (s *lockSite) storedPolicy(key string) string {
	parsed := must.Get(arn.Parse(key))
	id := strings.TrimPrefix(parsed.Resource, keys.KeyPrefix)
	return must.Value(s.data.DB.KMS().Key(s.Context(), parsed.Scope(), id))(s).Policy
}

func (s *lockSite) putPolicy(as aws.Config, key, document string) error {
	_, err := kms.NewFromConfig(as).PutKeyPolicy(s.Context(), &kms.PutKeyPolicyInput{KeyId: &key, Policy: &document})
	return err
}

func (s *lockSite) encrypt(as aws.Config, key string) error {
	_, err := kms.NewFromConfig(as).Encrypt(s.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("a")})
	return err
}

func TestResetInAnotherAccountAndRegion(t *testing.T) {
	s := newLockSite(t)
	team := s.strangers.Copy()
	team.Region = "eu-west-1"

	// The policy is larger than an event's additional data may be.
	large := strings.Replace(statement("Allow", strangerAccount, "kms:ListGrants"),
		"{", `{"Sid":"`+strings.Repeat("x", 30_000)+`",`, 1)
	key := s.lockKey(team, large)
	old := s.storedPolicy(key)

	_, successor := s.createUser(team, "platform")
	s.refusedWith("AccessDeniedException", s.encrypt(successor, key)) // this also caches the key

	id := key[strings.LastIndexByte(key, '/')+1:]
	result := s.reset(operator.PolicyReset{Key: id})
	s.refusedWith("AccessDeniedException", s.encrypt(successor, key))
	s.refusedWith("AccessDeniedException", s.encrypt(team, key))

	if again := s.reset(operator.PolicyReset{Key: key}); again.Changes || again.Obstacle != "" {
		t.Errorf("the second reset has changes = %t and the obstacle %q", again.Changes, again.Obstacle)
	}

	must.Do(t, s.putPolicy(team, key, result.Next.Document))
	must.Do(t, s.encrypt(successor, key))

	var events []trailtypes.Event
	wait.For(t, "the event", func() bool {
		in := &cloudtrail.LookupEventsInput{LookupAttributes: []trailtypes.LookupAttribute{
			{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: new("ResetKeyPolicy")},
		}}
		if out, err := cloudtrail.NewFromConfig(team).LookupEvents(t.Context(), in); err == nil {
			events = out.Events
		}
		return len(events) > 0
	})

	var record struct {
		ResponseElements struct{ PreviousPolicy string }
	}
	must.Do(t, json.Unmarshal([]byte(*events[0].CloudTrailEvent), &record))
	if len(events) != 1 || record.ResponseElements.PreviousPolicy != old {
		t.Errorf("the key's account has %d events; the newest is %.2000s", len(events), *events[0].CloudTrailEvent)
	}
}

func TestResetNeedsSealAndPermission(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()
	key := s.lockKey(s.strangers)
	old := s.storedPolicy(key)

	valid := s.prepare(operator.PolicyReset{Key: key})
	plain := fmt.Appendf(nil, `{"Expires": "2999-01-01T00:00:00Z", "Key": %q, "Version": 1}`, key)
	foreign := must.Get(newLockSite(t).sealer.SealReset(operator.PolicyReset{Key: key, Version: 1}))
	otherPurpose := must.Get(s.data.Root.Seal("returning keys to ", plain))
	expired := must.Get(s.data.Root.Seal("resetting a key policy in ",
		[]byte(strings.Replace(string(plain), "2999", "2020", 1))))

	_, powerUser := s.createUser(admin, "power")
	s.putUserPolicy(admin, "power", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)

	for name, c := range map[string]struct {
		as      aws.Config
		request []byte
		code    string
	}{
		"unencrypted":      {admin, plain, "ValidationException"},
		"another root key": {admin, foreign, "ValidationException"},
		"another purpose":  {admin, otherPurpose, "ValidationException"},
		"expired":          {admin, expired, "ValidationException"},
		"another account":  {s.strangers, valid, "AccessDeniedException"},
		"power user":       {powerUser, valid, "AccessDeniedException"},
	} {
		_, err := s.send(c.as, c.request)
		if err == nil || !strings.Contains(err.Error(), c.code) || s.storedPolicy(key) != old {
			t.Fatalf("%s: got %v, want %s and the old policy", name, err, c.code)
		}
	}

	if !must.Value(s.send(admin, valid))(t).Changes || s.storedPolicy(key) == old {
		t.Error("the valid request changed nothing")
	}
}

func TestResetDoesNotOverwriteNewerPolicy(t *testing.T) {
	s := newLockSite(t)
	key := s.lockKey(s.adminConfig())

	replacement := keys.DefaultPolicy(installation.DefaultAccount)
	request := s.prepare(operator.PolicyReset{Key: key, Policy: &replacement, Force: true})
	must.Value(s.send(s.adminConfig(), request))(t)

	newer := policyOf(statement("Allow", arn.Root(installation.DefaultAccount), "kms:PutKeyPolicy"))
	must.Do(t, s.putPolicy(s.adminConfig(), key, newer))

	_, err := s.send(s.adminConfig(), request)
	s.refusedWith("ConflictException", err)
	if got := s.storedPolicy(key); got != newer {
		t.Errorf("the replayed request has set %s", got)
	}
}

func TestResetObstacles(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()
	root := arn.Root(installation.DefaultAccount)

	deny := statement("Deny", "*", "kms:Put*")
	managed := statement("Allow", s.grantee, "kms:PutKeyPolicy")
	nearlyFull := strings.Replace(statement("Allow", root, "kms:ListGrants"),
		"{", `{"Sid":"`+strings.Repeat("x", 32_450)+`",`, 1)
	open := new(policyOf(statement("Allow", root, "kms:*")))

	for name, c := range map[string]struct {
		statement string
		request   operator.PolicyReset
		want      operator.ResetObstacle
	}{
		"deny":           {deny, operator.PolicyReset{Force: true}, operator.ObstacleStillLocked},
		"deny, replaced": {deny, operator.PolicyReset{Policy: open}, ""},
		"full":           {nearlyFull, operator.PolicyReset{}, operator.ObstacleUnusablePolicy},
		"full, replaced": {nearlyFull, operator.PolicyReset{Policy: open}, ""},

		"manageable":           {managed, operator.PolicyReset{}, operator.ObstacleManageable},
		"manageable, replaced": {managed, operator.PolicyReset{Policy: open}, operator.ObstacleManageable},
		"manageable, forced":   {managed, operator.PolicyReset{Force: true}, ""},

		"locking file": {deny, operator.PolicyReset{Policy: new(policyOf(deny))}, operator.ObstacleStillLocked},
		"invalid file": {deny, operator.PolicyReset{Policy: new("{}")}, operator.ObstacleUnusablePolicy},
		"absent principal in file": {
			deny, operator.PolicyReset{Policy: new(policyOf(statement("Allow", s.grantee+"2", "kms:*")))},
			operator.ObstacleUnusablePolicy,
		},
	} {
		c.request.Key = s.lockKey(admin, c.statement)
		old := s.storedPolicy(c.request.Key)

		got := s.reset(c.request)
		if changed := s.storedPolicy(c.request.Key) != old; got.Obstacle != c.want || changed != (c.want == "") {
			t.Errorf("%s: got %q (%s) and changed = %t, want %q", name, got.Obstacle, got.Reason, changed, c.want)
		}
		if c.statement == managed && !slices.Equal(got.OldAdministrators, []string{s.grantee}) {
			t.Errorf("%s: the administrators are %q", name, got.OldAdministrators)
		}
	}
}

func TestPolicyAfterResetIsAccepted(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	recreated, _ := s.createUser(admin, "recreated")
	deleted, _ := s.createUser(admin, "deleted")
	renamed, user := s.createUser(admin, "before")

	key := s.createKey(admin,
		statement("Allow", recreated, "kms:*"), statement("Allow", deleted, "kms:*"),
		statement("Allow", renamed, "kms:Encrypt"),
		fmt.Sprintf(`{"Effect":"Deny","NotPrincipal":{"AWS":%q},"Action":"kms:DisableKey","Resource":"*"}`, deleted))

	s.deleteUser(admin, "recreated")
	s.deleteUser(admin, "deleted")
	_, successor := s.createUser(admin, "recreated")

	rename := &iam.UpdateUserInput{UserName: new("before"), NewUserName: new("after")}
	must.Value(iam.NewFromConfig(admin).UpdateUser(t.Context(), rename))(t)
	_, namesake := s.createUser(admin, "before")

	next := s.reset(operator.PolicyReset{Key: key}).Next
	if !slices.Equal(next.Recreated, []string{recreated}) || !slices.Equal(next.Removed, []string{deleted}) {
		t.Errorf("got %+v", next)
	}

	must.Do(t, s.putPolicy(admin, key, next.Document))
	must.Do(t, s.encrypt(successor, key))
	must.Do(t, s.encrypt(user, key))
	s.refusedWith("AccessDeniedException", s.encrypt(namesake, key))

	_, err := kms.NewFromConfig(successor).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &key})
	s.refusedWith("AccessDeniedException", err)
}

func TestKeysThatCannotBeReset(t *testing.T) {
	s := newLockSite(t)
	ctx := t.Context()

	must.Value(s.admin.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: new("alias/aws/s3")}))(t)
	must.Value(s.admin.ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: s.mr.id, ReplicaRegion: new("eu-north-1")}))(t)

	edited := s.lockKey(s.adminConfig())
	db := must.Value(sql.Open("sqlite", "file:"+s.data.Dir.DatabasePath()+"?_pragma=busy_timeout(10000)"))(t)
	must.Value(db.ExecContext(ctx, `UPDATE kms_key SET description = 'edited' WHERE ? LIKE '%' || id`, edited))(t)
	must.Do(t, db.Close())

	for name, code := range map[string]string{
		"alias/aws/s3": "ValidationException",
		*s.mr.id:       "ValidationException",
		"alias/absent": "NotFoundException",
		"absent":       "NotFoundException",
		edited:         "KMSInvalidStateException",
	} {
		request := operator.PolicyReset{Key: name, Force: true, Version: 1}
		_, err := s.send(s.adminConfig(), must.Get(s.sealer.SealReset(request)))
		s.refusedWith(code, err)
	}
}
