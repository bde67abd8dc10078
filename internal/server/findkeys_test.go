package server

import (
	"database/sql"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// A search omits a corrupted alias. It must not cache that result for a policy that denies by alias.
func TestSearchDoesNotHideCorruptedAliasFromPolicies(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	_, app := s.createUser(admin, "app")
	s.putUserPolicy(admin, "app", `{"Effect":"Allow","Action":"kms:Encrypt","Resource":"*"},
		{"Effect":"Deny","Action":"kms:Encrypt","Resource":"*",
			"Condition":{"ForAnyValue:StringEquals":{"kms:ResourceAliases":"alias/frozen"}}}`)

	key := s.createKey(admin, statement("Allow", arn.Root(installation.DefaultAccount), "kms:*"))
	must.Value(s.admin.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: new("alias/frozen"), TargetKeyId: &key}))(t)

	db := must.Value(sql.Open("sqlite", "file:"+s.data.Dir.DatabasePath()+"?_pragma=busy_timeout(10000)"))(t)
	must.Value(db.ExecContext(t.Context(), `UPDATE kms_alias SET name = 'alias/thawed' WHERE name = 'alias/frozen'`))(t)
	must.Do(t, db.Close())

	var found operator.FindKeysOutput
	in := &operator.FindKeysInput{Text: &key}
	must.Do(t, operatorclient.New(admin).Call(t.Context(), "FindKeys", in, &found))

	if len(found.Keys) != 1 || len(found.Keys[0].Aliases) > 0 {
		t.Errorf("found %+v", found.Keys)
	}
	if s.encrypt(app, key) == nil {
		t.Error("the key encrypts")
	}
}
