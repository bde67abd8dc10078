package server

import (
	"database/sql"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

func (s *lockSite) setFormat(as aws.Config, key, format string) error {
	in := operator.SetCiphertextFormatInput{KeyId: key, Format: format}
	return operatorclient.New(as).Call(s.Context(), "SetCiphertextFormat", &in, nil)
}

// wantFormat takes "" for a key without a format.
func (s *lockSite) wantFormat(keyARN, want string) {
	s.Helper()
	all := s.inventory(s.adminConfig(), allKeys, operator.ListKeyInventoryInput{}).keys

	at := slices.IndexFunc(all, func(k operator.InventoryKey) bool { return k.KeyArn == keyARN })
	if got := aws.ToString(all[at].CiphertextFormat); got != want {
		s.Errorf("%s has the format %q, want %q", keyARN, got, want)
	}
}

func TestWhoMaySetAFormat(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()
	open := s.createKey(admin, statement("Allow", installation.DefaultAccount, "kms:*"), statement("Allow", "*", "kms:*"))
	ofTeam, locked := s.teamKey("eu-west-1"), s.lockKey(s.strangers)

	for _, name := range []string{open, path.Base(open)} {
		s.refusedWith("NotFoundException", s.setFormat(s.strangers, name, "compact"))
	}
	s.refusedWith("AccessDeniedException", s.setFormat(s.strangers, locked, "compact"))

	_, developer := s.createUser(s.strangers, "developer")
	for _, actions := range []string{`"kms:*"`, `["keyward:SetCiphertextFormat","kms:DescribeKey"]`} {
		s.putUserPolicy(s.strangers, "developer", `{"Effect":"Allow","Resource":"*","Action":`+actions+`}`)
		s.refusedWith("AccessDeniedException", s.setFormat(developer, ofTeam, "compact"))
	}

	_, powerUser := s.createUser(admin, "power-user")
	s.putUserPolicy(admin, "power-user", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)
	s.refusedWith("NotFoundException", s.setFormat(powerUser, ofTeam, "compact"))

	for _, key := range []string{open, ofTeam, locked} {
		s.wantFormat(key, "aws")
	}

	s.putUserPolicy(s.strangers, "developer",
		`{"Effect":"Allow","Resource":"*","Action":["keyward:SetCiphertextFormat","kms:UpdateKeyDescription"]}`)
	must.Do(t, s.setFormat(developer, ofTeam, "compact"))
	s.wantFormat(ofTeam, "compact")

	must.Do(t, s.setFormat(admin, locked, "compact"))
	s.wantFormat(locked, "compact")
}

func TestPrimaryKeyDecidesWhoMaySetAFormat(t *testing.T) {
	s := newLockSite(t)
	ctx := t.Context()

	policy := policyOf(statement("Allow", strangerAccount, "kms:*"), statement("Deny", "*", "kms:UpdateKeyDescription"))
	primary := must.Value(s.stranger.CreateKey(ctx, &kms.CreateKeyInput{MultiRegion: new(true), Policy: &policy}))(t)
	in := &kms.ReplicateKeyInput{KeyId: primary.KeyMetadata.Arn, ReplicaRegion: new("eu-west-1")}
	replica := *must.Value(s.stranger.ReplicateKey(ctx, in))(t).ReplicaKeyMetadata.Arn

	s.refusedWith("AccessDeniedException", s.setFormat(inRegion(s.strangers, "eu-west-1"), replica, "compact"))

	must.Do(t, s.setFormat(s.adminConfig(), path.Base(replica), "compact"))
	s.wantFormat(replica, "compact")
	s.wantFormat(*primary.KeyMetadata.Arn, "compact")
}

func TestFormatOfCorruptedKey(t *testing.T) {
	s := newLockSite(t)
	key := s.createKey(s.adminConfig(), statement("Allow", installation.DefaultAccount, "kms:*"))

	db := must.Value(sql.Open("sqlite", "file:"+s.data.Dir.DatabasePath()+"?_pragma=busy_timeout(10000)"))(t)
	must.Value(db.ExecContext(t.Context(), `UPDATE kms_key SET ciphertext_format = 0`))(t)
	must.Do(t, db.Close())

	s.refusedWith("KMSInvalidStateException", s.setFormat(s.adminConfig(), key, "aws"))
	s.refusedWith("NotFoundException", s.setFormat(s.strangers, key, "aws"))
}

func TestKeysAccountSeesTheSwitch(t *testing.T) {
	s := newLockSite(t)
	key := s.teamKey("eu-west-1")
	must.Do(t, s.setFormat(s.adminConfig(), key, "compact"))

	trail := cloudtrail.NewFromConfig(inRegion(s.strangers, "eu-west-1"))
	in := &cloudtrail.LookupEventsInput{LookupAttributes: []trailtypes.LookupAttribute{
		{AttributeKey: trailtypes.LookupAttributeKeyResourceName, AttributeValue: &key},
	}}
	wait.For(t, "the event", func() bool {
		out, err := trail.LookupEvents(t.Context(), in)
		return err == nil && slices.ContainsFunc(out.Events, func(e trailtypes.Event) bool {
			return *e.EventName == "SetCiphertextFormat" && strings.Contains(*e.CloudTrailEvent, `"previousFormat":"aws"`)
		})
	})
}

func TestDoctorRecommendsTheAWSFormat(t *testing.T) {
	s := newLockSite(t)
	ctx := t.Context()
	admin := s.adminConfig()

	recommended := func() bool {
		var out operator.CheckInstallationOutput
		must.Do(t, operatorclient.New(admin).Call(ctx, "CheckInstallation", &operator.CheckInstallationInput{}, &out))
		return slices.ContainsFunc(out.Checks, func(c diagnosis.Check) bool {
			return c.Name == diagnosis.CheckFormat && c.Optional
		})
	}

	managed := must.Value(s.stranger.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: new("alias/aws/s3")}))(t)
	mac := must.Value(s.stranger.CreateKey(ctx, &kms.CreateKeyInput{KeySpec: "HMAC_256", KeyUsage: "GENERATE_VERIFY_MAC"}))(t)
	for _, key := range []string{*managed.KeyMetadata.Arn, *mac.KeyMetadata.Arn} {
		s.refusedWith("ValidationException", s.setFormat(admin, key, "aws"))
		s.wantFormat(key, "")
	}

	in := &kms.CreateKeyInput{Description: new(`"managed":true`)}
	key := *must.Value(s.stranger.CreateKey(ctx, in))(t).KeyMetadata.Arn
	if recommended() {
		t.Error("the doctor recommends a switch, although no key can be switched")
	}

	must.Do(t, s.setFormat(admin, key, "compact"))
	if !recommended() {
		t.Error("the doctor does not recommend a switch")
	}
}
